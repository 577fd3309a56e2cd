//! Measures the embedded store and the ledger, and fails if a figure is beyond its regression limit.
//!
//! `cargo bench -p benches --bench ratios [-- --quick] [-- --only SECTION] [-- --dir DIR]`; the sections are `memory`,
//! `machine`, `store`, `ledger`, `postgres`, `publisher`, `scale`, `scale-postgres` and `stalls`. Figures go to stdout as Markdown, progress to stderr.
#![expect(clippy::print_stdout, reason = "the figures are what this program is for")]

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use benches::Error;
use benches::bare_disk::BareDisk;
use benches::claims::Claims;
use benches::database::Database;
use benches::deliveries;
use benches::embedded::{Embedded, Flavour};
use benches::findings::{Figure, Findings};
use benches::hand_written::HandWritten;
use benches::options::{Effort, Options};
use benches::population::{BATCH, LEASES};
use benches::progress::say;
use benches::samples::{median, micros, millis};
use benches::scale::{self, Scale};
use benches::scratch::Scratch;
use benches::stalls::{self, Stall};
use benches::{decoding, host, machine_times};
use clap::Parser as _;
use reward_ledger::{Ledger, PostgresStore, SledStore};

/// As in the server.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Callers at once, wherever many are measured.
const CALLERS: u32 = 256;
/// Leases that end at once, or are in a snapshot, in a quick run: filling a store with a million takes long.
const LEASES_QUICK: u64 = 200_000;

/// Callers of the claims in PostgreSQL, and connections of the transaction that they are compared with.
const CALLERS_OF_DATABASE: u32 = 64;
/// Claims that the limits of a large ledger speak of, and those of a quick run.
const CLAIMS: (u32, u32) = (1_000_000, 100_000);
/// Rows that a publisher delivers.
const DELIVERED: (u32, u32) = (40_000, 4_000);

fn main() -> Result<ExitCode, Error> {
    let options = Options::parse();
    if !options.bench {
        return Ok(ExitCode::SUCCESS);
    }
    let below = options
        .dir
        .clone()
        .unwrap_or_else(|| PathBuf::from(env!("CARGO_TARGET_TMPDIR")));
    let run = Run {
        effort: options.effort,
        scratch: Scratch::below(&below)?,
    };
    let mut findings = Findings::new(&options)?;
    println!("{}; files on {}\n", host::describe(), run.scratch.file_system());
    // First of all, while this process is small.
    if options.wants("memory") {
        run.memory(&mut findings)?;
    }
    if options.wants("machine") {
        run.machine(&mut findings)?;
    }
    if options.wants("store") {
        run.one_caller(&mut findings)?;
        run.many_callers(&mut findings)?;
    }
    if options.wants("ledger") {
        run.ledger(&mut findings)?;
    }
    if options.wants("scale") {
        run.scale_on_sled(&options, &mut findings)?;
    }
    if ["postgres", "publisher", "scale-postgres"]
        .iter()
        .any(|name| options.wants(name))
    {
        run.with_a_database(&options, &mut findings)?;
    }
    if options.wants("stalls") {
        run.stalls(&mut findings)?;
    }
    println!("## Regression limits\n\n{}", findings.table());
    println!("final load average: {}", host::load());
    Ok(if findings.all_hold() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

struct Run {
    effort: Effort,
    scratch: Scratch,
}

impl Run {
    /// Rounds in turns, and the time of one.
    fn rounds(&self) -> (usize, Duration) {
        self.effort
            .pick((9, Duration::from_millis(1_500)), (5, Duration::from_millis(300)))
    }

    fn memory(&self, findings: &mut Findings) -> Result<(), Error> {
        let each = machine_times::bytes_of_one_lease()?;
        println!("## Memory\n\n{each:.0} bytes per live lease (process growth).\n");
        findings.note(Figure::LeaseBytes, each);
        Ok(())
    }

    fn machine(&self, findings: &mut Findings) -> Result<(), Error> {
        let times = machine_times::measure(self.effort)?;
        println!(
            "## State machine, {LEASES} live leases, {BATCH} commands per entry\n\n{}",
            times.table
        );
        findings.note(Figure::ApplyAcquire, times.acquire_us);
        let [few, many] = benches::co_holders::renewal_us(self.effort.pick(20_000, 4_000))?;
        println!("Renewing a shared lease: {few:.3} us with 10 co-holders, {many:.3} us with 10,000.\n");
        findings.note(Figure::SharedRenewal, many / few);
        let decoded = decoding::one_set_us(self.effort.pick(100_000, 20_000))?;
        println!("Decoding one `SET` in a pipeline of 64: {decoded:.2} us.\n");
        findings.note(Figure::DecodeRequest, decoded);
        Ok(())
    }

    fn one_caller(&self, findings: &mut Findings) -> Result<(), Error> {
        println!("## Embedded in memory, one caller\n");
        println!("| runtime | acquire, median | p99 | release, median | p99 |\n|---|---|---|---|---|");
        let (rounds, time) = self.rounds();
        for flavour in Flavour::BOTH {
            say(format_args!("embedded in memory, one caller, {}", flavour.name()));
            let embedded = Embedded::in_memory(flavour)?;
            embedded.one_caller(time)?;
            let seen = embedded.one_caller(time * u32::try_from(rounds)? / 2)?;
            let (acquire, release) = (&seen.acquire, &seen.release);
            println!(
                "| {} | {:.1} us | {:.1} us | {:.1} us | {:.1} us |",
                flavour.name(),
                micros(acquire.median()),
                micros(acquire.exceeded_by_one_in(100)),
                micros(release.median()),
                micros(release.exceeded_by_one_in(100)),
            );
            if flavour == Flavour::CurrentThread {
                findings.note(Figure::MemoryAcquire, micros(acquire.median()));
                findings.note(Figure::MemoryRelease, micros(release.median()));
            }
            embedded.stop()?;
        }
        println!();
        Ok(())
    }

    fn many_callers(&self, findings: &mut Findings) -> Result<(), Error> {
        let (rounds, time) = self.rounds();
        let mut bare = BareDisk::create(&self.scratch.child("bare-beside-store"))?;
        let stores = [
            Embedded::in_directory(Flavour::CurrentThread, &self.scratch.child("store-current"))?,
            Embedded::in_directory(Flavour::MultiThread, &self.scratch.child("store-multi"))?,
        ];
        let [current, multi] = &stores;
        let (mut alone, mut one, mut on_current, mut on_multi) = (vec![], vec![], vec![], vec![]);
        for round in 1..=rounds {
            say(format_args!(
                "embedded on disk vs. fdatasync loop, round {round} of {rounds}"
            ));
            alone.push(bare.rate(time)?);
            on_current.push(current.rate(CALLERS, time)?);
            on_multi.push(multi.rate(CALLERS, time)?);
            one.push(current.rate(1, time)?);
        }
        println!("## Embedded on disk: commands per second, median of {rounds} interleaved rounds\n");
        println!("| | per second | median ratio to the fdatasync loop |\n|---|---|---|");
        println!(
            "| bare fdatasync loop, one record of 120 bytes | {:.0} | 1 |",
            median(&alone)
        );
        ratio_line("one caller, current_thread", &one, &alone);
        let ratio = ratio_line("256 callers, current_thread (the default)", &on_current, &alone);
        findings.note(Figure::DiskRate, ratio);
        ratio_line("256 callers, multi_thread, 2 workers", &on_multi, &alone);
        println!();
        stores.into_iter().try_for_each(Embedded::stop)
    }

    fn ledger(&self, findings: &mut Findings) -> Result<(), Error> {
        let (rounds, time) = self.rounds();
        let mut bare = BareDisk::create(&self.scratch.child("bare-beside-ledger"))?;
        let claims = Claims::on_sled(&self.scratch.child("ledger"))?;
        let (mut alone, mut one, mut many) = (vec![], vec![], vec![]);
        for round in 1..=rounds {
            say(format_args!(
                "ledger vs. fdatasync loop, round {round} of {rounds}"
            ));
            alone.push(bare.rate(time)?);
            many.push(claims.rate(CALLERS, time)?);
            one.push(claims.rate(1, time)?);
        }
        println!("## Ledger on sled: claims per second, median of {rounds} interleaved rounds\n");
        println!("| | per second | median ratio to the fdatasync loop |\n|---|---|---|");
        println!(
            "| bare fdatasync loop, one record of 120 bytes | {:.0} | 1 |",
            median(&alone)
        );
        ratio_line("one caller", &one, &alone);
        let ratio = ratio_line("256 callers", &many, &alone);
        findings.note(Figure::ClaimRate, ratio);
        let group = median_ratio(&many, &one);
        println!("\n256 callers / one caller: {group:.2}.\n");
        findings.note(Figure::ClaimGroup, group);
        claims.close()
    }

    fn with_a_database(&self, options: &Options, findings: &mut Findings) -> Result<(), Error> {
        let database = Database::start()?;
        println!("PostgreSQL's data on {}\n", database.file_system());
        if options.wants("postgres") {
            self.postgres(&database, findings)?;
            self.postgres_at_a_distance(&database, findings)?;
        }
        if options.wants("publisher") {
            self.publisher(&database, findings)?;
        }
        if options.wants("scale-postgres") {
            let url = database.create()?;
            let empty = Database::size(&url)?;
            let scale = self.scale(options, "in PostgreSQL", &url)?;
            let bytes = (Database::size(&url)? - empty) / f64::from(self.effort.pick(CLAIMS.0, CLAIMS.1));
            println!("{bytes:.0} bytes of disk per claim.\n");
            let filling = Duration::from_secs_f64(f64::from(CLAIMS.0) / scale.claims_per_second);
            self.note_at_full_size(
                findings,
                [
                    (Figure::ClaimBytesInPostgres, bytes),
                    (Figure::MemoryOfPostgres, mebibytes(scale.reading_bytes)),
                    (Figure::AuditOfPostgres, scale.audit.as_secs_f64()),
                    (Figure::ExportOfPostgres, scale.export.as_secs_f64()),
                    (Figure::AuditRateOfPostgres, filling.div_duration_f64(scale.audit)),
                    (
                        Figure::ExportRateOfPostgres,
                        filling.div_duration_f64(scale.export),
                    ),
                ],
            );
        }
        Ok(())
    }

    fn postgres(&self, database: &Database, findings: &mut Findings) -> Result<(), Error> {
        let (rounds, time) = self.rounds();
        let mut by_hand = HandWritten::open(&database.create()?, CALLERS_OF_DATABASE)?;
        let open = || Claims::on_postgres(&database.create()?);
        let (claims, single) = (open()?, open()?);
        let mut alone_by_hand = HandWritten::open(&database.create()?, 1)?;
        let (mut hand, mut alone, mut one, mut many) = (vec![], vec![], vec![], vec![]);
        for round in 1..=rounds {
            say(format_args!(
                "ledger in PostgreSQL vs. hand-written transaction, round {round} of {rounds}"
            ));
            hand.push(by_hand.rate(time)?);
            many.push(claims.rate(CALLERS_OF_DATABASE, time)?);
            alone.push(alone_by_hand.rate(time)?);
            one.push(single.rate(1, time)?);
        }
        println!("## Ledger in PostgreSQL: claims per second, median of {rounds} interleaved rounds\n");
        println!("| | per second | median ratio to the hand-written transaction |\n|---|---|---|");
        println!(
            "| hand-written transaction of six statements, 64 connections | {:.0} | 1 |",
            median(&hand)
        );
        findings.note(
            Figure::ClaimsInPostgres,
            ratio_line("the ledger, 64 callers", &many, &hand),
        );
        ratio_line("hand-written transaction, one connection", &alone, &alone);
        findings.note(
            Figure::OneClaimInPostgres,
            ratio_line("the ledger, one caller", &one, &alone),
        );
        println!();
        claims.close()
    }

    fn postgres_at_a_distance(&self, database: &Database, findings: &mut Findings) -> Result<(), Error> {
        let (rounds, time) = self.rounds();
        let mut by_hand = HandWritten::open(&database.create_at_a_distance()?, 1)?;
        let claims = Claims::on_postgres(&database.create_at_a_distance()?)?;
        let (mut hand, mut one) = (vec![], vec![]);
        for _ in 0..rounds {
            hand.push(by_hand.rate(time)?);
            one.push(claims.rate(1, time)?);
        }
        println!("## Ledger in PostgreSQL, 0.5 ms each way: claims per second\n");
        println!("| | per second | median ratio to the hand-written transaction |\n|---|---|---|");
        ratio_line("hand-written transaction, one connection", &hand, &hand);
        let ratio = ratio_line("the ledger, one caller", &one, &hand);
        findings.note(Figure::DistantClaimInPostgres, ratio);
        println!();
        claims.close()
    }

    fn publisher(&self, database: &Database, findings: &mut Findings) -> Result<(), Error> {
        let rows = self.effort.pick(DELIVERED.0, DELIVERED.1);
        println!("## Publisher: {rows} deliveries over HTTP to the example item server\n");
        println!("| ledger | deliveries per second |\n|---|---|");
        let places = [
            ("on sled", None, Figure::DeliveriesOfSled),
            (
                "in PostgreSQL",
                Some(database.create()?),
                Figure::DeliveriesOfPostgres,
            ),
        ];
        for (what, url, figure) in places {
            say(format_args!("publisher, ledger {what}"));
            let rate = Flavour::CurrentThread.runtime()?.block_on(async {
                let ledger = match url {
                    Some(url) => Ledger::open(PostgresStore::open(url).await?),
                    None => Ledger::open(SledStore::open(self.scratch.child("published"))?),
                };
                let rate = deliveries::rate(&ledger, rows).await?;
                ledger.close().await?;
                Ok::<_, Error>(rate)
            })?;
            println!("| {what} | {rate:.0} |");
            findings.note(figure, rate);
        }
        println!();
        Ok(())
    }

    fn scale_on_sled(&self, options: &Options, findings: &mut Findings) -> Result<(), Error> {
        let dir = self.scratch.child("scale");
        let scale = self.scale(options, "on sled", &format!("sled:{}", dir.display()))?;
        let [top, database, index] = ["", "sled", "index"].map(|name| std::fs::read_dir(dir.join(name)));
        let files = top?
            .chain(database?)
            .chain(index?)
            .map(|file| Ok(file?.metadata()?.len()));
        let bytes = files.sum::<Result<u64, Error>>()? / u64::from(self.effort.pick(CLAIMS.0, CLAIMS.1));
        println!("{bytes} bytes of disk per claim.\n");
        self.note_at_full_size(
            findings,
            [
                (Figure::BatchRate, scale.claims_per_second),
                (Figure::CpuGrowth, scale.cpu_us.1 / scale.cpu_us.0),
                (Figure::ClaimBytes, f64::from(u32::try_from(bytes)?)),
                (
                    Figure::MemoryOfSled,
                    mebibytes(scale.filling_bytes.max(scale.reading_bytes)),
                ),
                (Figure::AuditOfSled, scale.audit.as_secs_f64()),
                (Figure::ExportOfSled, scale.export.as_secs_f64()),
            ],
        );
        Ok(())
    }

    fn scale(&self, options: &Options, what: &str, store: &str) -> Result<Scale, Error> {
        let claims = self.effort.pick(CLAIMS.0, CLAIMS.1);
        say(format_args!("{claims} claims {what}"));
        let scale = scale::measure(options.ledger.as_deref(), store, claims)?;
        let (first, last) = scale.cpu_us;
        println!("## {claims} claims {what}\n");
        println!("- {:.0} claims per second", scale.claims_per_second);
        println!("- Service CPU per claim: {first:.0} us in the first tenth, {last:.0} us in the last");
        println!(
            "- Restart {:.1?}, audit {:.1?}, export {:.1?}",
            scale.opening, scale.audit, scale.export
        );
        let (filling, reading) = (mebibytes(scale.filling_bytes), mebibytes(scale.reading_bytes));
        println!("- Peak memory: {filling:.0} MiB while filling, {reading:.0} MiB after the restart\n");
        Ok(scale)
    }

    fn note_at_full_size<const N: usize>(&self, findings: &mut Findings, figures: [(Figure, f64); N]) {
        for (figure, value) in figures.into_iter().filter(|_| self.effort == Effort::Full) {
            findings.note(figure, value);
        }
    }

    fn stalls(&self, findings: &mut Findings) -> Result<(), Error> {
        println!("## Stalls: concurrent acquire latency, current_thread\n");
        let (rounds, leases) = self.effort.pick((5, LEASES), (1, LEASES_QUICK));
        if leases != LEASES {
            println!("Quick run: {leases} leases instead of 1,000,000.\n");
        }
        println!(
            "| | max | p99.9 | median | acquires | duration | CPU wait |\n|---|---|---|---|---|---|---|"
        );
        let events: [(&str, Event, Place, Figure); 4] = [
            (
                "mass expiry, in memory",
                stalls::expiry,
                Place::Memory,
                Figure::ExpiryInMemory,
            ),
            (
                "mass expiry, on disk",
                stalls::expiry,
                Place::Disk,
                Figure::ExpiryOnDisk,
            ),
            (
                "snapshot, in memory",
                stalls::snapshot,
                Place::Memory,
                Figure::SnapshotInMemory,
            ),
            (
                "snapshot, on disk",
                stalls::snapshot,
                Place::Disk,
                Figure::SnapshotOnDisk,
            ),
        ];
        for (at, (what, event, place, figure)) in events.into_iter().enumerate() {
            let mut calmest: Option<Stall> = None;
            for round in 1..=rounds {
                say(format_args!("{what}, round {round} of {rounds}"));
                let embedded = match place {
                    Place::Memory => Embedded::in_memory(Flavour::CurrentThread)?,
                    Place::Disk => {
                        let directory = self.scratch.child(&format!("stall-{at}-{round}"));
                        Embedded::in_directory(Flavour::CurrentThread, &directory)?
                    }
                };
                let stall = event(&embedded, leases)?;
                embedded.stop()?;
                print_stall(what, &stall);
                if calmest
                    .as_ref()
                    .is_none_or(|calmest| stall.disturbance() < calmest.disturbance())
                {
                    calmest = Some(stall);
                }
            }
            if let Some(stall) = calmest {
                findings.note(figure, millis(stall.acquires.max()));
            }
        }
        println!("\nEach limit is checked against the round with the least CPU wait.");
        println!();
        Ok(())
    }
}

type Event = fn(&Embedded, u64) -> Result<Stall, Error>;

#[derive(Clone, Copy)]
enum Place {
    Memory,
    Disk,
}

fn print_stall(what: &str, stall: &Stall) {
    let acquires = &stall.acquires;
    println!(
        "| {what} | {:.1} ms | {:.2} ms | {:.3} ms | {} | {:.1} s | {:.0} % |",
        millis(acquires.max()),
        millis(acquires.exceeded_by_one_in(1_000)),
        millis(acquires.median()),
        acquires.len(),
        stall.lasted.as_secs_f64(),
        stall.disturbance() * 100.0,
    );
}

#[expect(clippy::cast_precision_loss, reason = "far below 2^53")]
fn mebibytes(bytes: u64) -> f64 {
    bytes as f64 / (1_024.0 * 1_024.0)
}

/// Prints one line of a comparison; answers with its ratio.
fn ratio_line(what: &str, rates: &[f64], beside: &[f64]) -> f64 {
    let ratio = median_ratio(rates, beside);
    println!("| {what} | {:.0} | {ratio:.2} |", median(rates));
    ratio
}

/// The middle one of the ratios of each round: what the machine does meanwhile hits both sides of one round alike.
fn median_ratio(rates: &[f64], beside: &[f64]) -> f64 {
    let ratios: Vec<f64> = rates
        .iter()
        .zip(beside)
        .map(|(rate, beside)| rate / beside)
        .collect();
    median(&ratios)
}
