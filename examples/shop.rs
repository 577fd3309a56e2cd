//! An axum shop that rewards, sells, refunds and shows balances, with sled as its only database.
//!
//! Start a lease store, then run `cargo run -p examples --example shop -- 127.0.0.1:7420 shop-data 127.0.0.1:3000`. Every
//! request can be repeated. A real shop must also authenticate its players and its payment provider.

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};
use fence_client::FenceClient;
use reward_ledger::{Ledger, RewardError, RewardResult, Rewards, SledStore, VoidResult};
use tokio::net::TcpListener;

type Reply<T> = Result<Json<T>, (StatusCode, String)>;
type PlayerPath = Path<(u64, String)>;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let [_, servers, dir, listen] = &Vec::from_iter(std::env::args())[..] else {
        return Err("usage: shop LEASE_SERVERS DATA_DIR LISTEN_ADDRESS".into());
    };
    let ledger = Ledger::open(SledStore::open(dir)?);
    ledger.keep_balances().await?;
    let app = Router::new()
        .route("/players/{player}/quests/{quest}", post(reward))
        .route("/players/{player}/purchases/{payment}", post(purchase))
        .route("/players/{player}/orders/{order}", post(sell))
        .route("/players/{player}/balances/{item}", get(balance))
        .route("/refunds/{payment}", post(refund))
        .with_state(Rewards::new(ledger, FenceClient::connect(servers).await?));
    Ok(axum::serve(TcpListener::bind(listen).await?, app).await?)
}

async fn reward(rewards: State<Rewards>, Path((player, quest)): PlayerPath) -> Reply<RewardResult> {
    let grant = rewards.grant(player, format!("quest:{quest}"), [("gold", 500)]);
    reply(grant.await)
}

async fn purchase(rewards: State<Rewards>, Path((player, payment)): PlayerPath) -> Reply<RewardResult> {
    let grant = rewards.grant(player, format!("purchase:{payment}"), [("gold", 200)]);
    reply(grant.source_key(payment).await)
}

async fn sell(rewards: State<Rewards>, Path((player, order)): PlayerPath) -> Reply<RewardResult> {
    let spend = rewards.spend(player, format!("order:{order}"), [("gold", 100)]);
    reply(spend.items([("sword", 1)]).await)
}

async fn refund(rewards: State<Rewards>, Path(payment): Path<String>) -> Reply<VoidResult> {
    reply(rewards.void_source(payment, "refunded").await)
}

async fn balance(rewards: State<Rewards>, Path((player, item)): PlayerPath) -> Reply<i64> {
    reply(rewards.balance(player, item).await)
}

fn reply<T>(result: Result<T, RewardError>) -> Reply<T> {
    let status = |error: &RewardError| error.http_status().try_into().unwrap_or(StatusCode::BAD_GATEWAY);
    let refusal = |error| (status(&error), error.to_string());
    result.map(Json).map_err(refusal)
}
