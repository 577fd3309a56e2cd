//! The command `report`.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::done;
use crate::program::{Serving, run};
use crate::releases::later_releases::{fixture, unpack};
use crate::stores::import_each;

/// Checks the report of all times against a plain sum of an export's rows.
pub(crate) fn assert_report_sums(store: &str, export: &str) {
    let mut expected = BTreeMap::new();
    for line in std::fs::read_to_string(fixture(export)).unwrap().lines() {
        let row: Value = serde_json::from_str(line).unwrap();
        let receipt = &row["receipt"];
        if row["row"] != "claim" {
            continue;
        }
        let amount: i128 = receipt["amount"].as_str().unwrap().parse().unwrap();
        let (recorded, reversed) = match (receipt["spend"] == true, receipt["source_key"].is_string()) {
            (false, false) => ("grants", "reversals"),
            (false, true) => ("purchases", "refunds"),
            (true, true) => ("refunds", "refunds"),
            (true, false) if amount < 0 => ("spends", "reversals"),
            (true, false) => ("exchanges", "reversals"),
        };
        let item = receipt["item"].as_str().unwrap();
        *expected.entry(format!("{item} {recorded}")).or_insert(0) += amount;
        if row["reversal"].is_object() {
            *expected.entry(format!("{item} {reversed}")).or_insert(0) -= amount;
        }
    }
    expected.retain(|_, sum| *sum != 0);

    let exit = run(
        store,
        &["report", "--from", "2020-01", "--to", "2100-01", "--json"],
    );
    done(&exit, "rows");
    let (report, mut found): (Value, _) = (serde_json::from_str(&exit.stdout).unwrap(), BTreeMap::new());
    for row in report["rows"].as_array().unwrap() {
        let item = row["item"].as_str().unwrap();
        for (column, sum) in row.as_object().unwrap() {
            let sum = sum.as_str().unwrap().parse::<i128>().ok().filter(|sum| *sum != 0);
            found.extend(sum.map(|sum| (format!("{item} {column}"), sum)));
        }
    }
    assert_eq!(found, expected, "{export}");
}

#[tokio::test]
async fn a_service_prints_the_same_report_as_its_store() {
    import_each(&["0.9.0/shop-sled.jsonl"], |store, export| {
        assert_report_sums(store, export);
        let words = [
            "report", "--period", "2027-01", "--zone", "-05:00", "--by-day", "--totals", "--csv",
        ];
        let direct = run(store, &words);
        done(
            &direct,
            "day,item,opening,grants,purchases,spends,exchanges,refunds,reversals,closing,adopted",
        );
        done(&direct, "2027-01-06,gold,0,");
        let period = "from 2027-01-01T00:00:00.000-05:00 until 2027-02-01T00:00:00.000-05:00";
        assert!(direct.stderr.contains(period), "{direct:?}");
        let service = Serving::start(store);
        assert_eq!(
            run(&format!("http://{}", service.address), &words).stdout,
            direct.stdout
        );
    })
    .await;
}

#[test]
fn the_reversals_of_an_older_sled_index_stay_listed_after_the_next_checkpoint() {
    let (_dir, store) = unpack("0.9.0/shop-sled.tar.gz");
    // The fence is not an entry, but its commit makes the ledger write a run of the current format.
    done(
        &run(
            &store,
            &["fence", "reset", "lock:51", "--to", "1", "--reason", "test"],
        ),
        "reset at",
    );
    assert_report_sums(&store, "0.9.0/shop-sled.jsonl");
}

#[test]
fn an_invalid_period_is_refused_before_the_ledger_is_opened() {
    for (options, cause) in [
        ("--from 2026-12", "both --from and --to"),
        ("--period 12/2026", "\"12/2026\" is not a month"),
        ("--from 2026-12-31 --to 2026-12-01", "must end after it starts"),
        ("--from-ms 1796083200 --to-ms 1798761600", "looks like seconds"),
        ("--period 2026-12 --zone KST", "is not a time zone"),
        ("--from 2020-01 --to 2026-12 --by-day", "at most 400 days"),
    ] {
        let exit = run(
            "sled:missing",
            &Vec::from_iter(["report"].into_iter().chain(options.split(' '))),
        );
        assert!(exit.code == Some(2) && exit.stderr.contains(cause), "{exit:?}");
    }
}
