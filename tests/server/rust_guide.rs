//! Runs the code of `docs/start/rust.md`.
#![expect(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "the guide's program prints its result"
)]

use std::error::Error;
use std::path::Path;
use std::process::ExitCode;

use fence_client::FenceClient;
use reward_ledger::{Ledger, RewardError, RewardReader, Rewards, SledStore};

async fn open(servers: &str, dir: &Path) -> Result<Rewards, Box<dyn Error>> {
    let ledger = Ledger::open(SledStore::open_existing(dir)?);
    ledger.keep_balances().await?;
    Ok(Rewards::new(ledger, FenceClient::connect(servers).await?))
}

async fn play(rewards: &Rewards) -> Result<i64, RewardError> {
    rewards.grant(42, "s34:rank-3", [("gold", 500)]).await?;

    let sale = rewards.spend(42, "shop:7", [("gold", 100)]);
    sale.items([("sword", 1)]).await?;

    let purchase = rewards.grant(42, "purchase:pi_1", [("gold", 200)]);
    purchase.source_key("pi_1").await?;
    rewards.void_source("pi_1", "refunded").await?;

    rewards.balance(42, "gold").await
}

#[tokio::main]
async fn main() -> ExitCode {
    let log = tracing_subscriber::fmt().with_ansi(false);
    log.with_writer(std::io::stderr).init();
    let Err(error) = start(Path::new("ledger")).await else {
        return ExitCode::SUCCESS;
    };
    eprintln!("error: {}", reward_ledger::error_chain(&*error));
    ExitCode::FAILURE
}

async fn start(dir: &Path) -> Result<(), Box<dyn Error>> {
    if std::env::args().nth(1).as_deref() == Some("create-ledger") {
        SledStore::create(dir)?;
        println!("created an empty ledger in {}", dir.display());
        return Ok(());
    }
    let rewards = open("127.0.0.1:7420", dir).await?;
    let game = async { println!("{:?}", play(&rewards).await) };
    run(&rewards, game).await
}

async fn run(
    rewards: &Rewards<impl RewardReader>,
    game: impl Future<Output = ()>,
) -> Result<(), Box<dyn Error>> {
    tokio::select! {
        () = game => Ok(rewards.close().await?),
        health = rewards.ended() => Err(health.to_string().into()),
    }
}

#[tokio::test]
async fn the_guides_code_grants_a_reward() {
    let page = include_str!("../../docs/start/rust.md");
    let tested = concat!(
        include_str!("rust_guide.rs"),
        include_str!("../../reward-ledger/src/rewards/on_sqlx/tests/guide.rs"),
        include_str!("../../reward-ledger/src/rewards/on_sqlx/tests/backend.rs"),
        include_str!("../../reward-ledger/src/rewards/on_sqlx/checkout/tests/guide.rs")
    );
    for block in page.split("```rust\n").skip(1) {
        let (code, _) = block.split_once("```").unwrap();
        assert!(tested.contains(code), "{code}");
    }

    let (node, dir) = (tests::Launch::in_memory().start(), tempfile::tempdir().unwrap());
    let refused = open(&node.resp().to_string(), dir.path()).await.unwrap_err();
    assert!(refused.to_string().contains("there is no ledger"), "{refused}");
    SledStore::create(dir.path()).unwrap();
    for _ in 0..2 {
        let rewards = open(&node.resp().to_string(), dir.path()).await.unwrap();
        let game = async { assert_eq!(play(&rewards).await.unwrap(), 400) };
        run(&rewards, game).await.unwrap();
    }
}

/// Runs again in a child process, whose first argument and directory are those of the guide's first command.
#[test]
fn the_guides_game_reports_a_repair() {
    if std::env::args().nth(1).as_deref() == Some("create-ledger") {
        assert_eq!(main(), ExitCode::SUCCESS);
        return play_and_lose_the_index(&std::env::var("FENCE_SERVERS").unwrap());
    }
    let (node, dir) = (tests::Launch::in_memory().start(), tempfile::tempdir().unwrap());
    let mut game = tests::launch::server_command(&[], std::env::current_exe().unwrap());
    game.args(["create-ledger", "the_guides_game_reports_a_repair", "--nocapture"]);
    game.env("FENCE_SERVERS", node.resp().to_string())
        .current_dir(&dir);
    let exit = tests::Node::spawn(&mut game).wait();
    exit.expect_clean();
    assert!(exit.stderr.contains("repairing"), "{exit:#?}");
}

#[tokio::main]
async fn play_and_lose_the_index(servers: &str) {
    for _ in 0..2 {
        let rewards = open(servers, Path::new("ledger")).await.unwrap();
        let game = async { assert_eq!(play(&rewards).await.unwrap(), 400) };
        run(&rewards, game).await.unwrap();
        std::fs::remove_dir_all("ledger/index").unwrap();
    }
}
