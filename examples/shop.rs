//! An axum shop that rewards, sells, refunds and shows balances, with sled or PostgreSQL as its only database.
//!
//! Start a lease store, then run `cargo run -p examples --example shop -- 127.0.0.1:7420 shop-data 127.0.0.1:3000`. Every
//! request can be repeated. A real shop must also authenticate its players and its payment provider.
//!
//! `docs/ledger/sled.md` backs this shop up, adds a second server and moves it to PostgreSQL.

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};
use fence_client::FenceClient;
use reward_ledger::{
    Access, Ledger, RemoteLedger, RewardError, RewardReader, RewardResult, Rewards, Service, SledStore,
    VoidResult,
};
use tokio::net::TcpListener;

type Error = Box<dyn std::error::Error>;
type Reply<T> = Result<Json<T>, (StatusCode, String)>;
type Shop<L> = State<Rewards<L>>;
type PlayerPath = Path<(u64, String)>;

#[tokio::main]
async fn main() -> Result<(), Error> {
    let [_, servers, store, listen, service @ ..] = &Vec::from_iter(std::env::args())[..] else {
        return Err("usage: shop LEASE_SERVERS DIRECTORY_OR_URL LISTEN_ADDRESS [SERVICE_ADDRESS]".into());
    };
    let client = FenceClient::connect(servers).await?;
    let ledger = match store.split_once("://") {
        Some(("http" | "https", _)) => {
            return serve(Rewards::new(RemoteLedger::new(store)?, client), listen).await;
        }
        Some(_) => Ledger::on_postgres(store).await?,
        None => Ledger::open(SledStore::open(store)?),
    };
    ledger.keep_balances().await?;
    if let Some(address) = service.first() {
        Service::bind(ledger.clone(), address.parse()?, Access::LoopbackOnly)
            .await?
            .spawn();
    }
    // After a storage error, such as a full disk, only a new process can open the ledger again.
    tokio::select! {
        served = serve(Rewards::new(ledger.clone(), client), listen) => served,
        health = ledger.ended() => Err(format!("the ledger has ended: {health:?}").into()),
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
