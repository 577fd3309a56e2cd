//! Times the ledger's report by day against a hand-written query, and the grants on sled while reports run.
#![expect(clippy::print_stdout, reason = "the results are the output")]

mod month;

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use reward_ledger::{Access, Ledger, Rewards, Service, SledStore};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio_postgres::Client;

use self::month::{DAY, END, START, SetClock};
use crate::samples::{Samples, median, millis};
use crate::scratch::Scratch;
use crate::stopwatch::Stopwatch;
use crate::{Error, database, progress};

/// The limit of a report's time, as a multiple of the hand-written query's.
const REPORT_RATIO_MAX: f64 = 3.0;
/// The limit of the grants' p99 during reports, as a multiple of that without.
const P99_RATIO_MAX: f64 = 2.0;
/// The limit of a day's report, as a share of the month's.
const DAY_SHARE_MAX: f64 = 0.25;
const ROUNDS: usize = 7;
const GRANTS_TIME: Duration = Duration::from_secs(1);
const MONTH: &str = "report?from=2026-12&to=2026-12&by_day=true";
const FIRST_DAY: &str = "report?from=2026-12-01&to=2026-12-01";
/// The first page of the listing that `reconcile` reads.
const PURCHASES: &str = "report/purchases?moment=recorded&from_ms=0&to_ms=1798761599999";

/// Prints the results, and returns whether they are within their limits.
///
/// # Errors
/// A store fails, or the two stores' reports differ.
pub async fn run(dir: &Path, claims: u64) -> Result<bool, Error> {
    let (scratch, clock) = (Scratch::below(dir)?, SetClock::default());
    let server = database::start(dir).await?;
    let url = server.database_with_public_ledger().await;
    let client = database::connect(&url).await?;
    SledStore::create(scratch.child("ledger"))?;
    let store = SledStore::open_existing(scratch.child("ledger"))?;
    let ledger = Ledger::builder(store).clock(clock.clone()).open();
    ledger.keep_balances().await?;
    progress::say("playing the month on sled");
    month::play(&ledger, &clock, claims).await?;
    progress::say("copying it to PostgreSQL");
    month::copy(&ledger, &client).await?;

    let (sled, postgres) = (
        serve(ledger.clone()).await?,
        serve(Ledger::on_postgres(&url).await?).await?,
    );
    if report(sled, MONTH).await? != report(postgres, MONTH).await? {
        return Err("the stores' reports differ".into());
    }
    progress::say("measuring");
    println!("| Figure | Ratio | Range | Medians, in ms |\n|---|--:|---|---|");
    let mut holds = time_reports(&client, sled, postgres).await?;
    let players = Arc::new(AtomicU64::new(claims));
    for callers in [1, 64] {
        let (mut alone, mut beside, mut listing) = (Vec::new(), Vec::new(), Vec::new());
        for _ in 0..ROUNDS {
            alone.push(p99_of_grants(&ledger, &players, callers, None).await?);
            beside.push(p99_of_grants(&ledger, &players, callers, Some((sled, MONTH))).await?);
            listing.push(p99_of_grants(&ledger, &players, callers, Some((sled, PURCHASES))).await?);
        }
        let figure = format!("p99 of grants on sled during reports / without, callers: {callers}");
        holds &= compare(&figure, &beside, &alone) <= P99_RATIO_MAX;
        compare("The same while purchases are listed", &listing, &alone);
    }
    ledger.close().await?;
    Ok(holds)
}

async fn time_reports(client: &Client, sled: SocketAddr, postgres: SocketAddr) -> Result<bool, Error> {
    // It is a lower bound: it leaves out reversals, and takes the later items of a purchase for grants.
    let by_hand = format!(
        "SELECT recorded_at_ms / {DAY}, item, redeemed_source IS NOT NULL, sum(amount) FROM reward_claim \
         WHERE recorded_at_ms >= {START} AND recorded_at_ms < {END} GROUP BY 1, 2, 3"
    );
    let mut baseline = Vec::new();
    let mut stores = [("PostgreSQL", postgres), ("sled", sled)].map(|store| (store, Vec::new(), Vec::new()));
    for _ in 0..ROUNDS {
        baseline.push(timed(async { Ok(client.simple_query(&by_hand).await?) }).await?);
        for ((_, service), month, day) in &mut stores {
            month.push(timed(report(*service, MONTH)).await?);
            day.push(timed(report(*service, FIRST_DAY)).await?);
        }
    }
    let mut holds = true;
    for ((name, _), month, day) in &stores {
        holds &= compare(&format!("A month on {name} / GROUP BY"), month, &baseline) <= REPORT_RATIO_MAX;
        holds &= compare(&format!("A day / a month, on {name}"), day, month) <= DAY_SHARE_MAX;
    }
    let [(_, on_postgres, _), (_, on_sled, _)] = &stores;
    compare("A month on sled / on PostgreSQL", on_sled, on_postgres);
    Ok(holds)
}

/// Grants to new players for [`GRANTS_TIME`], while a service answers the request, if any, again and again.
async fn p99_of_grants(
    ledger: &Ledger,
    players: &Arc<AtomicU64>,
    callers: usize,
    request: Option<(SocketAddr, &str)>,
) -> Result<f64, Error> {
    let (start, has_ended) = (Stopwatch::start(), Arc::new(AtomicBool::new(false)));
    let caller = |_| {
        grant(
            Rewards::unfenced(ledger.clone()),
            Arc::clone(players),
            Arc::clone(&has_ended),
        )
    };
    let callers = JoinSet::from_iter((0..callers).map(caller));
    while start.elapsed() < GRANTS_TIME {
        match request {
            Some((service, route)) => drop(report(service, route).await?),
            None => tokio::time::sleep(GRANTS_TIME).await,
        }
    }
    has_ended.store(true, Ordering::Relaxed);
    let mut times = Samples::default();
    for of_caller in callers.join_all().await {
        times.append(of_caller?);
    }
    Ok(millis(times.exceeded_by_one_in(100)))
}

async fn grant(
    rewards: Rewards,
    players: Arc<AtomicU64>,
    has_ended: Arc<AtomicBool>,
) -> Result<Samples, Error> {
    let mut times = Samples::default();
    while !has_ended.load(Ordering::Relaxed) {
        let (player, start) = (players.fetch_add(1, Ordering::Relaxed), Stopwatch::start());
        rewards.grant(player, "quest-1", [("gold", 100)]).await?;
        times.push(start.elapsed());
    }
    Ok(times)
}

async fn serve(ledger: Ledger) -> Result<SocketAddr, Error> {
    let service = Service::bind(ledger, ([127, 0, 0, 1], 0).into(), Access::LoopbackOnly).await?;
    Ok(service.spawn())
}

/// The body of a report.
async fn report(service: SocketAddr, route: &str) -> Result<String, Error> {
    let (mut socket, mut response) = (TcpStream::connect(service).await?, String::new());
    let request = format!("GET /v1/{route} HTTP/1.1\r\nhost: {service}\r\nconnection: close\r\n\r\n");
    socket.write_all(request.as_bytes()).await?;
    socket.read_to_string(&mut response).await?;
    match response.split_once("\r\n\r\n") {
        Some((head, body)) if head.starts_with("HTTP/1.1 200") => Ok(body.to_owned()),
        Some(_) | None => Err(response.into()),
    }
}

async fn timed<T>(work: impl Future<Output = Result<T, Error>>) -> Result<f64, Error> {
    let start = Stopwatch::start();
    work.await?;
    Ok(millis(start.elapsed()))
}

/// Prints a row, and returns the median of the rounds' ratios.
fn compare(figure: &str, times: &[f64], references: &[f64]) -> f64 {
    let ratios = Vec::from_iter(
        times
            .iter()
            .zip(references)
            .map(|(time, reference)| time / reference),
    );
    let lowest = ratios.iter().copied().fold(f64::INFINITY, f64::min);
    let highest = ratios.iter().copied().fold(0.0, f64::max);
    let (ratio, time, reference) = (median(&ratios), median(times), median(references));
    println!("| {figure} | {ratio:.2} | {lowest:.2} to {highest:.2} | {time:.2} / {reference:.2} |");
    ratio
}
