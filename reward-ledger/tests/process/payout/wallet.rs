//! What a payout learns from the wallet before it pays.

use super::sheets::{pay, pay_as_given, stated, with_file};
use crate::postgres::{Service, run, sql};
use crate::program::Exit;
use crate::{done, refused};

const WALLET: &str = "CREATE TABLE wallet (player text COLLATE \"C\" PRIMARY KEY, balance bigint CHECK (balance < 1000)); \
     CREATE FUNCTION credit(entry ledger.ledger_entry) RETURNS bigint LANGUAGE sql AS \
       'INSERT INTO wallet VALUES (entry.player_id, entry.amount) \
        ON CONFLICT (player) DO UPDATE SET balance = wallet.balance + excluded.balance RETURNING balance'; \
     SELECT ledger.ledger_set_wallet('credit', guarded => false)";
const EVEN_PLAYERS: &str = "CREATE TABLE player (id text PRIMARY KEY); INSERT INTO player SELECT generate_series(2, 100, 2); \
     ALTER TABLE wallet ADD FOREIGN KEY (player) REFERENCES player DEFERRABLE INITIALLY DEFERRED";
const BALANCES: &str = "SELECT player || ' ' || balance FROM wallet ORDER BY lower(player), player";
const HEADER: &str = "player_id,reward_event_id,item,amount\n";
const PAY: &str = "--resource season --fence-token 1";

async fn ledger_with(statements: &str) -> String {
    let store = crate::ledger_in_own_schema().await;
    sql(&store, &format!("{WALLET}; {statements}")).await;
    store
}

pub(crate) fn payout(store: &str, rows: &str, options: &str) -> Exit {
    let scratch = tempfile::tempdir().unwrap();
    let file = scratch.path().join("payout.csv");
    std::fs::write(&file, format!("{HEADER}{rows}")).unwrap();
    run(
        store,
        &format!("payout {} {} {options}", file.display(), stated(rows)),
    )
}

fn hundred_rows() -> String {
    String::from_iter((1..=100).map(|player| format!("{player},spring,gold,1\n")))
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_dry_run_finds_what_the_wallet_rejects_and_stores_nothing() {
    let store = ledger_with(EVEN_PLAYERS).await;
    let service = Service::start(&store, "");
    // The last row exceeds the wallet's limit only together with that player's first.
    let rows = hundred_rows() + "50,bonus,gold,999\n";
    for store in [&store, &format!("http://{}", service.http.address)] {
        let exit = payout(store, &rows, "--dry-run");
        refused(
            &exit,
            "rejected: 1049 gold in 51 rows\nunpaid: 50 gold in 50 rows",
        );
        assert!(
            exit.stderr
                .contains("row 2: spring of player 1: the wallet function"),
            "{exit:#?}"
        );
    }
    let upload = |options: &str| {
        let path =
            format!("/v1/payouts?resource=season&fence_token=1&new_item=gold&max_new_players=100&{options}");
        service.http.post(&path, &format!("{HEADER}{rows}")).0
    };
    assert_eq!(
        [
            "dry_run=true",
            "dry_run=true&skip_wallet=true",
            "skip_wallet=true"
        ]
        .map(upload),
        [422, 200, 400]
    );
    for table in [
        "wallet",
        "ledger.reward_claim",
        "ledger.claim_attempt",
        "ledger.resource_fence",
    ] {
        assert_eq!(sql(&store, &format!("SELECT count(*) FROM {table}")).await, ["0"]);
    }

    refused(
        &payout(&store, &rows, PAY),
        "applied: 50 gold in 50 rows\nrejected: 1049 gold",
    );
    assert_eq!(sql(&store, "SELECT sum(balance) FROM wallet").await, ["50"]);
    done(&run(&store, "audit"), "no violation");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_dry_run_says_when_the_wallet_was_not_asked() {
    let store = ledger_with(EVEN_PLAYERS).await;
    let roles = "CREATE ROLE sheet_reader LOGIN; GRANT USAGE ON SCHEMA ledger TO sheet_reader; \
         GRANT SELECT ON ALL TABLES IN SCHEMA ledger TO sheet_reader; \
         GRANT SELECT ON ALL SEQUENCES IN SCHEMA ledger TO sheet_reader; \
         CREATE ROLE sheet_admin LOGIN SUPERUSER; ALTER ROLE sheet_admin SET default_transaction_read_only = on";
    sql(&store, roles).await;
    let as_role = |role: &str| store.replacen("//postgres", &format!("//{role}"), 1);
    for (store, options, reason) in [
        (as_role("sheet_reader"), "", "this role or server cannot write"),
        (as_role("sheet_admin"), "", "this role or server cannot write"),
        (store.clone(), "--skip-wallet", "the check was skipped"),
        ("memory:".to_owned(), "", "the ledger has no wallet function"),
    ] {
        let exit = payout(&store, &hundred_rows(), &format!("--dry-run {options}"));
        done(&exit, "unpaid: 100 gold");
        assert!(
            exit.stderr
                .contains(&format!("the wallet was not asked: {reason}")),
            "{exit:#?}"
        );
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn another_spelling_of_a_uuid_opens_no_second_wallet() {
    let store = ledger_with("").await;
    let lower = |player: u8| format!("{player}f0c4a7e-8a44-4c0e-9a53-0d8f5c9b2a11");
    let upper = |player| lower(player).to_uppercase();
    let plain = |player| lower(player).replace('-', "");
    let claim = |store: &str, player: &str, event: &str| {
        let line = format!(
            "claim {PAY} --player {player} --event {event} --item gold --amount 1 --attempt {event}-{player}"
        );
        done(&run(store, &line), "applied");
    };
    // Under the type auto, players 3 and 4 get two wallets each. Player 5 has none.
    for (event, player) in [lower(1), upper(2), upper(3), lower(3), plain(4), upper(4)]
        .iter()
        .enumerate()
    {
        claim(&store, player, &format!("old-{event}"));
    }
    sql(&store, "SELECT ledger.ledger_set_player_id_type('uuid')").await;

    let service = Service::start(&store, "");
    let remote = format!("http://{}", service.http.address);
    let sheet = |event: &str, spell: &dyn Fn(u8) -> String| {
        String::from_iter((1..=5).map(|player| format!("{},{event},gold,100\n", spell(player))))
    };
    done(&payout(&remote, &sheet("spring", &upper), PAY), "applied: 500");
    done(&payout(&store, &sheet("spring", &plain), PAY), "replayed: 500");
    done(&payout(&store, &sheet("winter", &lower), PAY), "applied: 500");
    // A claim keeps a known spelling, and a new player's.
    for (store, player) in [
        (&store, upper(1)),
        (&remote, plain(2)),
        (&store, upper(3)),
        (&store, upper(6)),
    ] {
        claim(store, &player, "gift");
    }
    done(
        &run(&store, &format!("void {} spring --reason mistake", upper(5))),
        "reversed",
    );

    let expected = [
        (lower(1), 202),
        (upper(2), 202),
        (upper(3), 2),
        (lower(3), 201),
        (upper(4), 1),
        (plain(4), 201),
        (lower(5), 100),
        (upper(6), 1),
    ];
    assert_eq!(
        sql(&store, BALANCES).await,
        expected.map(|(player, balance)| format!("{player} {balance}"))
    );
    done(&run(&store, "audit"), "no violation");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_bundle_is_paid_whole_or_not_at_all() {
    let store = ledger_with("").await;
    let service = Service::start(&store, "");
    // Only the second item of player 2 exceeds the wallet's limit.
    let ranking = "player_id,gold,gems\n1,500,20\n2,990,20\n3,5,0\n";
    let words = format!(
        "payout {PAY} --event s34 --bundle-column gold --bundle-column gems --expect-total gold=1495 --expect-total gems=40 \
         --new-item gold --new-item gems --max-new-players 3"
    );
    let stores = [format!("http://{}", service.http.address), store.clone()];
    for options in ["--dry-run", ""] {
        for store in &stores {
            let exit = with_file(store, &format!("{words} {options}"), ranking);
            refused(&exit, "rejected: 20 gems in 1 row\nrejected: 990 gold in 1 row");
        }
    }
    assert_eq!(sql(&store, BALANCES).await, ["1 520", "3 5"]);
    done(&run(&store, "audit"), "no violation");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_item_is_known_however_old_its_last_claim_is() {
    let store = crate::postgres_ledger().await;
    done(&pay(&store, "", "1,first,relic,1"), "applied");
    sql(&store, "SELECT setval('reward_claim_number', 1000000000000)").await;
    done(&pay(&store, "", "1,second,gold,1"), "applied");
    let scratch = tempfile::tempdir().unwrap();
    let (dir, copy) = (
        scratch.path().display(),
        format!("sled:{}/copy", scratch.path().display()),
    );
    done(&run(&store, &format!("export --to {dir}/export")), "");
    done(&run(&copy, &format!("import --from {dir}/export")), "imported");
    let page = String::from_iter((0..10_000).map(|player| format!("{player},third,gold,1\n")));
    done(&pay(&store, "", &page), "applied: 10000");

    for store in [&store, &copy] {
        refused(
            &pay_as_given(store, "--event e --expect-total 5", "1,e,Relic,5"),
            "new-item: 5 Relic",
        );
        done(
            &pay_as_given(store, "--event e --expect-total 5", "1,e,relic,5"),
            "applied: 5 relic",
        );
    }
}
