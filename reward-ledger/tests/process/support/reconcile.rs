//! "What did we sell, refund and give away in December, and does it match the store's report?"

use reward_ledger::storage::Clock as _;
use reward_ledger::testing::SystemClock;
use reward_ledger::{Ledger, Rewards};
use serde_json::json;

use super::december::{Calendar, on_each_december, on_each_import};
use super::{csv_rows, fails};
use crate::done;
use crate::frameworks::Logged;
use crate::outside::{Mood, Outside};
use crate::program::{Exit, Serving};
use crate::reverse::{command, gold};
use crate::void::with_balances;

const STRIPE: &str = "--period 2025-12 --key-column payment_intent_id --key-prefix stripe: --type-column reporting_category \
     --sold charge --refunded refund,dispute --reinstated refund_failure,dispute_reversal --ignore fee";
const GOOGLE_PLAY: &str = "--period 2025-12 --zone America/Los_Angeles --key-column Description --key-prefix google: \
     --type-column transaction_type --sold Charge --refunded charge_refund --ignore google_fee,google_fee_refund,tax";
const STRIPE_FILE: &str = include_str!("../../data/sellers/stripe.csv");

fn reconcile(store: &str, options: &str, file: impl AsRef<[u8]>) -> Exit {
    reconcile_files(store, options, &[file.as_ref()])
}

/// The files are `0.csv`, `1.csv` and so on, and the output names them without their directory.
fn reconcile_files(store: &str, options: &str, files: &[&[u8]]) -> Exit {
    let dir = tempfile::tempdir().unwrap();
    let start = format!("{}/", dir.path().display());
    let mut words = format!("reconcile --csv {options}");
    for (number, file) in files.iter().enumerate() {
        let path = format!("{start}{number}.csv");
        std::fs::write(&path, file).unwrap();
        words.extend([" ", &path]);
    }
    let exit = command(store, &words);
    Exit {
        stdout: exit.stdout.replace(&start, ""),
        stderr: exit.stderr.replace(&start, ""),
        ..exit
    }
}

/// Each row's difference and source key.
fn first_cells(exit: &Exit) -> Vec<String> {
    let cells = |row: &&str| Vec::from_iter(row.split(',').take(2)).join(" ");
    csv_rows(exit).iter().map(cells).collect()
}

fn differences(store: &str, options: &str, rows: &str) -> Vec<String> {
    first_cells(&reconcile(store, options, format!("source_key,type\n{rows}")))
}

fn single_days_are_compared(store: &str) {
    // The refund of December 12 was undone on the next day, and one of December 20 concerns the numbered key.
    let on = |day: &str, rows| {
        let options = format!("--period 2025-12-{day} --key-prefix stripe: --reinstated undone");
        differences(store, &options, rows)
    };
    assert_eq!(
        on("04", "pi_ok,refund\npi_ok,undone\n"),
        ["taken_back_not_refunded stripe:pi_ok"]
    );
    assert_eq!(on("12", "pi_again,refund\n"), [""; 0]);
    assert_eq!(on("13", "pi_again,undone\n"), [""; 0]);
    assert_eq!(on("13", ""), ["granted_not_sold stripe:pi_again:v2"]);
    assert_eq!(
        on(
            "20",
            "pi_again,refund\npi_taken,undone\npi_early,sale\npi_none,refund\n"
        ),
        [
            "refunded_not_taken_back stripe:pi_again:v2",
            "sold_not_granted stripe:pi_early",
            "refunded_not_taken_back stripe:pi_none",
            "taken_back_not_refunded stripe:pi_taken",
        ]
    );
}

#[tokio::test]
async fn december_is_summed_and_compared_with_two_sellers() {
    let test = |store: &str| {
        assert_eq!(
            csv_rows(&command(store, "report --period 2025-12 --totals --csv")),
            [
                "gems,0,0,5,0,0,-1,0,4,0",
                "gold,1100,7,1251,-300,0,-1430,-7,621,0",
                "sword,0,0,0,0,1,0,0,1,0",
            ]
        );
        let stripe = reconcile(store, STRIPE, STRIPE_FILE);
        assert_eq!(
            csv_rows(&stripe),
            [
                "refunded_not_taken_back,stripe:pi_kept,10,2,2025-12-07T12:00:00.000Z,20 gold,,0.csv",
                "sold_not_granted,stripe:pi_lost,7,,,,,0.csv",
                "taken_back_not_refunded,stripe:pi_taken,,2,2025-12-10T12:00:00.000Z,30 gold,refund,",
                "granted_not_sold,stripe:pi_unsold,,2,2025-12-07T12:00:00.000Z,10 gold,,",
            ]
        );
        fails(&stripe, 4, "an entry of stripe:pi_edge near an end of the period");
        let strict = reconcile(store, &format!("{STRIPE} --tolerance 0s"), STRIPE_FILE);
        fails(&strict, 4, "5 differences");
        let google = reconcile(
            store,
            GOOGLE_PLAY,
            include_str!("../../data/sellers/google-play.csv"),
        );
        fails(
            &google,
            0,
            "2 purchases compared, 2 of them in the report: 0 differences",
        );

        let started = STRIPE.replace("--key-prefix", "--key-start");
        let whole_keys = STRIPE_FILE.replace("\"pi_", "\"stripe:pi_");
        assert_eq!(reconcile(store, &started, whole_keys).stdout, stripe.stdout);

        let unprefixed = reconcile(store, &STRIPE.replace("stripe:", "s:"), STRIPE_FILE);
        fails(&unprefixed, 4, "only 0 of the report's 7 sales");

        let both_refunds = differences(
            store,
            "--from 2025-12-04 --to 2026-01 --key-prefix stripe:pi_o",
            "",
        );
        assert_eq!(both_refunds, ["taken_back_not_refunded stripe:pi_ok"; 2]);
        single_days_are_compared(store);
    };
    let any_key_leads_to_the_chain = |service: &Serving| {
        let chain = service.get("/v1/purchases/stripe:pi_again");
        assert!(chain.1.contains("stripe:pi_again:v2"), "{chain:?}");
        assert_eq!(service.get("/v1/purchases/stripe:pi_again:v2"), chain);
    };
    on_each_december(any_key_leads_to_the_chain, test).await;
}

#[tokio::test]
async fn more_purchases_than_one_request_holds_are_compared() {
    let keys = || (1000..1300).map(|number| format!("pi_{number}"));
    let play = async |rewards: &Rewards<Ledger>, calendar: &Calendar| {
        calendar.set(15, 12);
        for key in keys() {
            let pack = rewards.grant(1, key.as_str(), [("gems", 1), ("gold", 10)]);
            pack.source_key(format!("stripe:{key}")).await.unwrap();
        }
        rewards.void_source("stripe:pi_1256", "refund").await.unwrap();
    };
    let served = |service: &Serving| {
        let request = |count| json!({ "source_keys": vec!["stripe:pi_1000"; count] }).to_string();
        assert_eq!(service.post("/v1/purchases", &request(256)).0, 200);
        let (status, problem) = service.post("/v1/purchases", &request(257));
        assert!(status == 400 && problem.contains("at most 256 keys"), "{problem}");
    };
    let test = |store: &str| {
        let rows = String::from_iter(keys().map(|key| format!("{key},sale\n{key},refund\n")));
        let lost = keys().filter(|key| key != "pi_1256");
        assert_eq!(
            differences(store, "--period 2025-12 --key-prefix stripe:", &rows),
            Vec::from_iter(lost.map(|key| format!("refunded_not_taken_back stripe:{key}")))
        );

        let unprefixed = reconcile(store, "--period 2025-12", format!("source_key,type\n{rows}"));
        fails(
            &unprefixed,
            1,
            "keys such as pi_1100, and the ledger such as stripe:pi_1100",
        );
        assert_eq!(unprefixed.stdout, "");
        // All of a seller's notices can be lost.
        let lost = differences(store, "--period 2025-12 --key-start pi_", &rows);
        assert_eq!(
            lost,
            Vec::from_iter(keys().map(|key| format!("sold_not_granted {key}")))
        );

        let gems = command(store, "reverse --item gems --dry-run");
        fails(&gems, 0, "total left in bundle: 2990 gold in 299 claims");
    };
    on_each_import(play, served, test).await;
}

#[test]
fn a_bad_report_is_refused_with_its_cause() {
    let header = "source_key,type,amount\n";
    for (rows, cause) in [
        ("a,fee,1\n", "cell B2 \"fee\": is an unknown type"),
        (",sale,1\n", "cell A2 has no id"),
        ("a,,1\n", "cell B2 has no type"),
        ("2.00E+15,sale,1\n", "is a rounded number"),
        ("#N/A,sale,1\n", "is an error value"),
        ("a b,sale,1\n", "cell A2 \"a b\""),
        ("a,sale,1,000\n", "more cells than the header"),
        ("a,sale,1\nb,sa", "ends inside row 3"),
    ] {
        fails(
            &reconcile("memory:", "--period 2025-12", format!("{header}{rows}")),
            1,
            cause,
        );
    }
    for (options, file, code, cause) in [
        (
            "--period 2025-12",
            "type,source_key\nsale,pi_",
            1,
            "may be cut off",
        ),
        ("--period 2025-12", "", 1, "the file is empty"),
        (
            "--period 2025-12",
            "id,type\n",
            1,
            "no header row has the column source_key",
        ),
        (
            "--period 2025-12 --ignore sale",
            "source_key,type\na,sale\n",
            1,
            "in two of",
        ),
        ("--period 2025-13", header, 2, "2025-13"),
        ("--period 2025-12-01 --tolerance 1d", header, 2, "--tolerance"),
        ("--from 2025-12", header, 2, "--to"),
        (
            "--period 2025-12 --key-prefix stripe: --key-start pi_",
            header,
            2,
            "must begin with --key-prefix",
        ),
    ] {
        fails(&reconcile("memory:", options, file), code, cause);
    }
}

#[test]
fn several_files_are_one_report_unless_they_overlap() {
    let [first, second]: [&[u8]; 2] = [
        b"source_key,type\na,sale\n",
        b"type,source_key\nrefund,a\nsale,b\n",
    ];
    let period = "--from 2025-11 --to 2025-12";
    assert_eq!(
        csv_rows(&reconcile_files("memory:", period, &[first, second])),
        ["sold_not_granted,a,2,,,,,0.csv", "sold_not_granted,b,3,,,,,1.csv"]
    );
    fails(
        &reconcile_files("memory:", period, &[first, second, first]),
        1,
        "2.csv: row 2 repeats the sale of a in row 2 of 0.csv",
    );
}

#[test]
fn a_workbook_is_read_like_csv() {
    let options = "--period 2025-12";
    let exit = reconcile(
        "memory:",
        options,
        include_bytes!("../../data/sellers/numbers.xlsx"),
    );
    assert_eq!(
        csv_rows(&exit),
        [
            "sold_not_granted,'2000000123456789,3,,,,,0.csv",
            "sold_not_granted,4711,2,,,,,0.csv"
        ]
    );
}

#[tokio::test]
async fn an_earlier_partial_refund_does_not_hide_a_lost_one() {
    with_balances(|player, run| {
        done(
            &run(&format!("{} --source-key pi_{player}", gold(player, "pack"))),
            "applied",
        );
        done(
            &run(&format!(
                "void --source-key pi_{player} --refunded 1 --price 10 --reason goodwill"
            )),
            "took back",
        );
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("source_key,type\npi_{player},refund\n")).unwrap();
        let exit = run(&format!("reconcile {} --period 2200-01", file.path().display()));
        assert!(
            exit.stdout
                .contains("its last partial refund precedes the period"),
            "{exit:#?}"
        );
    })
    .await;
}

/// Sells to one player, under source keys that start with the player's id.
struct Shop<'a> {
    player: &'a str,
    run: &'a dyn Fn(&str) -> Exit,
}

impl Shop<'_> {
    fn grant(&self, key: &str) {
        let words = format!("{} --source-key {}:{key}", gold(self.player, key), self.player);
        done(&(self.run)(&words), "applied");
    }

    fn void(&self, key: &str, share: &str) {
        let words = format!("void --source-key {}:{key}{share} --reason refund", self.player);
        done(&(self.run)(&words), "took back");
    }

    fn differences(&self, period: &str, rows: &str) -> Vec<String> {
        first_cells(&self.compare(period, rows))
    }

    fn compare(&self, period: &str, rows: &str) -> Exit {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("source_key,type\n{rows}")).unwrap();
        (self.run)(&format!(
            "reconcile {} --csv {period} --key-prefix {}: --reinstated undone",
            file.path().display(),
            self.player
        ))
    }
}

#[tokio::test]
async fn a_partly_refunded_purchase_is_listed_without_counting_as_a_difference() {
    with_balances(|player, run| {
        let shop = Shop { player, run };
        for (key, share) in [("part", " --refunded 1 --price 10"), ("whole", "")] {
            shop.grant(key);
            shop.void(key, share);
        }
        let rows = "part,sale\npart,refund\npart,refund\nwhole,sale\nwhole,refund\n";
        let exit = shop.compare("--from 2020-01 --to 2200-01", rows);
        assert_eq!(first_cells(&exit), [format!("not_compared {player}:part")]);
        fails(&exit, 0, "check the share of 1 partly refunded purchase at");
    })
    .await;
}

#[tokio::test]
async fn a_purchase_that_was_granted_again_must_have_paid_once() {
    with_balances(|player, run| {
        let shop = Shop { player, run };
        let mut rows = "twice,sale\n".to_owned();
        for key in ["twice", "part", "lost", "right"] {
            shop.grant(key);
            shop.grant(&format!("{key}:v2"));
        }
        shop.void("part", " --refunded 1 --price 2");
        for key in ["lost", "lost:v2", "right"] {
            shop.void(key, "");
        }
        for key in ["part", "lost", "right"] {
            rows.extend(["sale", "refund", "undone"].map(|kind| format!("{key},{kind}\n")));
        }
        assert_eq!(
            shop.differences("--from 2020-01 --to 2200-01", &rows),
            [
                format!("taken_back_not_refunded {player}:lost:v2"),
                format!("granted_not_sold {player}:part:v2"),
                format!("granted_not_sold {player}:twice:v2"),
            ]
        );
    })
    .await;
}

#[tokio::test]
async fn a_refund_may_follow_the_undoing_of_an_earlier_periods_refund() {
    with_balances(|player, run| {
        let shop = Shop { player, run };
        let mut rows = "again,refund\n".to_owned();
        for key in ["again", "part", "lost", "missed"] {
            shop.grant(key);
            shop.void(key, "");
            rows.extend([key, ",undone\n"]);
        }
        let start = SystemClock.now().get() + 1;
        while SystemClock.now().get() < start {}
        for (key, share) in [
            ("again:v2", ""),
            ("part:v2", " --refunded 1 --price 2"),
            ("lost:v2", ""),
        ] {
            shop.grant(key);
            shop.void(key, share);
        }
        let period = format!("--from-ms {start} --to-ms {} --tolerance 0s", start + 86_400_000);
        assert_eq!(
            shop.differences(&period, &rows),
            [
                format!("taken_back_not_refunded {player}:lost:v2"),
                format!("taken_back_not_refunded {player}:missed"),
            ]
        );
    })
    .await;
}

#[test]
fn an_entry_that_was_discarded_has_neither_granted_nor_taken_back() {
    let dir = tempfile::tempdir().unwrap();
    let (store, target) = (crate::sled_ledger(dir.path()), Outside::start(Mood::Well));
    let run = |words: &str| command(&store, words);
    done(&run(&(gold("1", "pack") + " --source-key pi_1")), "applied");
    let publisher = Logged::start(&store, &["--target", &format!("http://{}/items", target.address)]);
    assert_eq!(publisher.settled(), ["delivered done"]);
    publisher.stop();
    done(&run("void --source-key pi_1 --reason refund"), "reversed");
    done(&run(&(gold("2", "pack") + " --source-key pi_2")), "applied");
    for id in [2, 3] {
        done(&run(&format!("outbox discard {id} --reason test")), "discarded");
    }
    assert_eq!(
        differences(
            &store,
            "--from 2020-01 --to 2200-01",
            "pi_1,sale\npi_1,refund\npi_2,sale\n"
        ),
        ["refunded_not_taken_back pi_1", "sold_not_granted pi_2"]
    );
    for rows in ["", "pi_1,refund\npi_1,undone\n"] {
        let file = format!("source_key,type\npi_1,sale\n{rows}");
        let exit = reconcile(&store, "--from 2020-01 --to 2200-01 --reinstated undone", file);
        let row = csv_rows(&exit)[0];
        assert!(
            row.starts_with("taken_back_not_refunded,pi_1") && row.contains("but not applied; "),
            "{row}"
        );
    }
}
