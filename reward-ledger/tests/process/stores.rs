//! Runs one check on new ledgers of each kind.

use reward_ledger::testing::server::installed_or_skip;
use test_servers::sweep::sample;

use crate::done;
use crate::program::run;
use crate::releases::later_releases::fixture;

#[derive(Debug, Clone, Copy)]
pub(crate) enum Store {
    Sled,
    Postgres,
}

impl Store {
    /// Runs a test on a new ledger. It is skipped if it needs PostgreSQL, and that is not installed.
    pub(crate) async fn run(self, test: impl FnOnce(&str)) {
        match self {
            Self::Sled => {
                let dir = tempfile::tempdir().unwrap();
                test(&crate::sled_ledger(dir.path()));
            }
            Self::Postgres if installed_or_skip() => test(&crate::postgres_ledger().await),
            Self::Postgres => {}
        }
    }
}

/// Runs a test on a new sled ledger and a new PostgreSQL ledger.
pub(crate) async fn on_each_store(test: impl Fn(&str)) {
    Store::Sled.run(&test).await;
    Store::Postgres.run(&test).await;
}

/// Like [`on_each_store`], for a rule that lies above the store. A sample uses only one of them.
pub(crate) async fn on_sampled_stores(test: impl Fn(&str)) {
    let postgres = installed_or_skip().then_some(Store::Postgres);
    for store in sample(1, [Store::Sled].into_iter().chain(postgres)) {
        store.run(&test).await;
    }
}

/// Imports each export of `tests/data` into each store, and passes the store and the export's name to `check`.
///
/// A sample still reads every export, but imports most of them only into sled.
pub(crate) async fn import_each(exports: &[impl AsRef<str>], check: impl Fn(&str, &str)) {
    let all = Vec::from_iter(exports.iter().map(AsRef::as_ref));
    let some = sample(all.len().div_ceil(8), all.clone());
    for (kind, exports) in [(Store::Sled, all), (Store::Postgres, some)] {
        for export in exports {
            kind.run(|store| {
                done(
                    &run(store, &["import", "--from", &fixture(export)]),
                    "rows imported",
                );
                check(store, export);
            })
            .await;
        }
    }
}
