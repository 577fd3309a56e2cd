//! Runs the manual's SQL for kept balances with the guide's roles.

use reward_ledger::testing::server::{PostgresServer, execute};

use super::transactions_page::blocks;
use super::{run, sql};
use crate::done;

const GUIDE: &str = include_str!("../../../../docs/operate/postgres.md");
const OWN_TABLES: &str = include_str!("../../../../docs/ledger/own-tables.md");
const REFERENCE: &str = include_str!("../../../../docs/reference/sql.md");
const KEEP: &str = "SELECT ledger.ledger_keep_balances()";
const FILL: &str = "SELECT ledger.ledger_fill_wallet('wallet')";
const WALLET: &str = "SELECT player || ' ' || balance FROM wallet WHERE balance <> 0";
const UUID: &str = "5f0c4a7e-8a44-4c0e-9a53-0d8f5c9b2a11";

/// A ledger, and a role with the guide's grants on it.
struct Game {
    owner: String,
    worker: String,
    role: String,
}

impl Game {
    async fn create() -> Self {
        let server = PostgresServer::shared().await;
        let name = crate::database_name(&server.database_with_ledger().await).to_owned();
        let game = Self {
            owner: server.uri("postgres", &name),
            worker: server.uri(&name, &name),
            role: name,
        };
        sql(&game.owner, &format!("CREATE ROLE {} LOGIN", game.role)).await;
        let [roles] = blocks(GUIDE, "Roles");
        game.follow(roles.trim_end().rsplit_once('\n').unwrap().0).await;
        game
    }

    async fn keeping() -> Self {
        let game = Self::create().await;
        sql(&game.owner, KEEP).await;
        game
    }

    /// Runs a block of the manual as the owner.
    async fn follow(&self, block: &str) -> Vec<String> {
        sql(
            &self.owner,
            &block.replace("TO game", &format!("TO {}", self.role)),
        )
        .await
    }

    async fn grant(&self, player: &str, event: &str, gold: u32) -> Vec<String> {
        let call = format!(r#"ledger_grant('{player}', '{event}', '{{"gold": {gold}}}', unfenced => true)"#);
        sql(&self.worker, &format!("SELECT balances FROM ledger.{call}")).await
    }

    /// Registers the guide's wallet, with another type of player.
    async fn register_wallet(&self, player_type: &str) {
        let [wallet] = blocks(OWN_TABLES, "Registering the wallet");
        let wallet = wallet.replace("player bigint", &format!("player {player_type}"));
        self.follow(&wallet.replace("::bigint", &format!("::{player_type}")))
            .await;
    }
}

async fn refusal(uri: &str, statement: &str) -> String {
    format!("{:?}", execute(uri, statement).await.unwrap_err())
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn grants_from_before_keep_balances_are_credited_by_one_call() {
    let game = Game::create().await;
    for (event, gold) in [("first", 500), ("mistake", 70)] {
        game.grant("42", event, gold).await;
    }
    sql(
        &game.worker,
        "SELECT ledger.ledger_void_event(42, 'mistake', 'test')",
    )
    .await;

    let remedy = "SELECT ledger.ledger_keep_balances(pending => 'credit')";
    let spend = r#"SELECT balances FROM ledger.ledger_spend(42, 'shop', '{"gold": 100}', unfenced => true)"#;
    let read = "SELECT ledger.ledger_kept_balances(42)";
    for (uri, call) in [(&game.owner, KEEP), (&game.worker, spend), (&game.worker, read)] {
        let message = refusal(uri, call).await;
        assert!(message.contains(remedy), "{message}");
    }
    assert!(refusal(&game.worker, remedy).await.contains("only the owner"));
    assert_eq!(sql(&game.owner, remedy).await, ["1"]);
    assert_eq!(sql(&game.owner, remedy).await, ["0"]);
    assert_eq!(sql(&game.worker, spend).await, [r#"{"gold": "400"}"#]);
    done(&run(&game.owner, "audit"), "the wallet was checked");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_grant_that_another_wallet_has_is_not_credited_again() {
    let game = Game::create().await;
    game.grant("42", "first", 500).await;
    sql(&game.worker, "SELECT ledger.ledger_mark_credited('{1}')").await;
    let message = refusal(&game.owner, "SELECT ledger.ledger_keep_balances('credit')").await;
    assert!(message.contains("delivered to another wallet"), "{message}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_move_to_an_own_table_works_as_printed() {
    let game = Game::keeping().await;
    game.grant("42", "first", 500).await;
    game.register_wallet("bigint").await;
    let [rest] = blocks(OWN_TABLES, "Moving kept balances to your table");
    game.follow(rest).await;
    assert_eq!(game.grant("42", "second", 1).await, [r#"{"gold": "501"}"#]);
}

async fn respelled(player_type: &str) -> Game {
    let game = Game::keeping().await;
    game.grant(UUID, "first", 500).await;
    game.grant(&UUID.to_uppercase(), "payout", 20).await;
    game.register_wallet(player_type).await;
    game
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_move_chooses_no_spelling_of_a_player() {
    let game = respelled("text").await;
    let message = refusal(&game.owner, FILL).await;
    let named = format!("{UUID} or {}", UUID.to_uppercase());
    assert!(message.contains(&named), "{message}");
    sql(
        &game.owner,
        &format!("INSERT INTO wallet VALUES ('{UUID}', 'gems', 0)"),
    )
    .await;
    assert_eq!(sql(&game.owner, FILL).await, ["1"]);
    assert_eq!(sql(&game.owner, WALLET).await, [format!("{UUID} 520")]);

    let game = respelled("uuid").await;
    assert_eq!(sql(&game.owner, FILL).await, ["1"]);
    assert_eq!(sql(&game.owner, WALLET).await, [format!("{UUID} 520")]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_join_and_the_ranking_find_every_spelling() {
    let game = Game::keeping().await;
    let players = ["42", "D5A3F0C19B7E2468", &UUID.to_uppercase()];
    sql(
        &game.owner,
        "CREATE TABLE member (id text); INSERT INTO member VALUES ('43')",
    )
    .await;
    for (gold, player) in (1..).zip(players) {
        game.grant(player, "first", gold).await;
        sql(&game.owner, &format!("INSERT INTO member VALUES ('{player}')")).await;
    }
    let [join, index, ranking] = blocks(REFERENCE, "Balances");
    let rows = async |query: &str| {
        let query = query.trim_end().trim_end_matches(';');
        let listed =
            format!("SELECT concat_ws(' ', id, gold) FROM ({query}) q (id, gold) ORDER BY gold DESC");
        sql(&game.owner, &listed).await
    };
    let expected = [3, 2, 1].map(|gold| format!("{} {gold}", players[gold - 1]));
    assert_eq!(rows(join).await, [&expected[..], &["43 0".to_owned()]].concat());
    assert_eq!(rows(ranking).await, expected);

    let crowd = r#"SELECT count(*) FROM ledger.ledger_grant_many((
        SELECT jsonb_agg(jsonb_build_object('player', n, 'event', 'e', 'items', jsonb_build_object('gold', n), 'unfenced', true))
        FROM generate_series(1000, 1999) n)); ANALYZE"#;
    sql(&game.owner, crowd).await;
    game.follow(index).await;
    let plan = sql(&game.owner, &format!("EXPLAIN {ranking}")).await.concat();
    assert!(plan.contains("using gold_ranking"), "{plan}");
}
