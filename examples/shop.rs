//! An axum shop that rewards, sells, refunds and shows balances, with sled or PostgreSQL as its only database.
//!
//! Create its ledger once, with `cargo run -p examples --example shop -- create-ledger shop-data`. Start a lease store, and
//! run the shop with the arguments `127.0.0.1:7420 shop-data 127.0.0.1:3000`. Every request can be repeated. A real shop must
//! also authenticate its players and its payment provider.
//!
//! `docs/operate/sled.md` backs this shop up, adds a second server and moves it to PostgreSQL.

#![expect(clippy::print_stderr, reason = "the example reports to its operator")]

use std::process::ExitCode;

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};
use fence_client::FenceClient;
use reward_ledger::{
    Access, Ledger, PostgresConfig, PostgresStore, RemoteLedger, RewardError, RewardReader, RewardResult,
    Rewards, Service, SledStore, VoidResult, error_chain,
};
use tokio::net::TcpListener;

type Error = Box<dyn std::error::Error>;
type Reply<T> = Result<Json<T>, (StatusCode, String)>;
type Shop<L> = State<Rewards<L>>;
type PlayerPath = Path<(u64, String)>;

const USAGE: &str = "usage: shop create-ledger DIRECTORY_OR_URL
       shop FENCE_SERVERS DIRECTORY_OR_URL LISTEN_ADDRESS [SERVICE_ADDRESS]";

#[tokio::main]
async fn main() -> ExitCode {
    // The ledger logs repairs and storage errors through `tracing`.
    let log = tracing_subscriber::fmt().with_ansi(false);
    log.with_writer(std::io::stderr).init();
    let result = match &Vec::from_iter(std::env::args())[..] {
        [_, command, store] if command == "create-ledger" => create_ledger(store).await,
        [_, servers, store, listen, service @ ..] => start(servers, store, listen, service.first()).await,
        _ => Err(USAGE.into()),
    };
    let Err(error) = result else {
        return ExitCode::SUCCESS;
    };
    eprintln!("{}", error_chain(&*error));
    ExitCode::FAILURE
}

async fn create_ledger(store: &str) -> Result<(), Error> {
    if store.contains("://") {
        return Ok(PostgresStore::install_schema(PostgresConfig::builder(store).build()?).await?);
    }
    SledStore::create(store)?;
    eprintln!("created an empty ledger in {store}");
    Ok(())
}

async fn start(servers: &str, store: &str, listen: &str, service: Option<&String>) -> Result<(), Error> {
    let client = FenceClient::connect(servers).await?;
    let ledger = match store.split_once("://") {
        Some(("http" | "https", _)) => {
            return serve(Rewards::new(RemoteLedger::new(store)?, client), listen).await;
        }
        Some(_) => Ledger::on_postgres(store).await?,
        None => Ledger::open(SledStore::open_existing(store)?),
    };
    ledger.keep_balances().await?;
    if let Some(address) = service {
        Service::bind(ledger.clone(), address.parse()?, Access::LoopbackOnly)
            .await?
            .spawn();
    }
    // After a storage error, such as a full disk, only a new process can open the ledger again.
    tokio::select! {
        served = serve(Rewards::new(ledger.clone(), client), listen) => served,
        health = ledger.ended() => Err(health.to_string().into()),
    }
}

async fn serve(rewards: Rewards<impl RewardReader>, listen: &str) -> Result<(), Error> {
    let app = Router::new()
        .route("/players/{player}/quests/{quest}", post(reward))
        .route("/players/{player}/purchases/{payment}", post(purchase))
        .route("/players/{player}/orders/{order}", post(sell))
        .route("/players/{player}/balances/{item}", get(balance))
        .route("/refunds/{payment}", post(refund))
        .with_state(rewards);
    Ok(axum::serve(TcpListener::bind(listen).await?, app).await?)
}

async fn reward(rewards: Shop<impl RewardReader>, Path((player, quest)): PlayerPath) -> Reply<RewardResult> {
    let grant = rewards.grant(player, format!("quest:{quest}"), [("gold", 500)]);
    reply(grant.await)
}

async fn purchase(
    rewards: Shop<impl RewardReader>,
    Path((player, payment)): PlayerPath,
) -> Reply<RewardResult> {
    let grant = rewards.grant(player, format!("purchase:{payment}"), [("gold", 200)]);
    reply(grant.source_key(payment).await)
}

async fn sell(rewards: Shop<impl RewardReader>, Path((player, order)): PlayerPath) -> Reply<RewardResult> {
    let spend = rewards.spend(player, format!("order:{order}"), [("gold", 100)]);
    reply(spend.items([("sword", 1)]).await)
}

async fn refund(rewards: Shop<impl RewardReader>, Path(payment): Path<String>) -> Reply<VoidResult> {
    reply(rewards.void_source(payment, "refunded").await)
}

async fn balance(rewards: Shop<impl RewardReader>, Path((player, item)): PlayerPath) -> Reply<i64> {
    reply(rewards.balance(player, item).await)
}

fn reply<T>(result: Result<T, RewardError>) -> Reply<T> {
    let status = |error: &RewardError| error.http_status().try_into().unwrap_or(StatusCode::BAD_GATEWAY);
    let refusal = |error| (status(&error), error.to_string());
    result.map(Json).map_err(refusal)
}
