//! Calls of the `ledger_*` functions.

use tokio_postgres::Row;

use super::Pair;
use crate::clock::Clock as _;
use crate::store::postgres::link::Params;
use crate::store::postgres::tests::worker::as_worker;

pub(super) const STALE: &str = "FN001";
pub(super) const CONFLICT: &str = "FN003";

impl Pair {
    /// Makes the functions read the test's clock.
    pub(super) async fn share_clock(&self) {
        let replace = "CREATE OR REPLACE FUNCTION reward_now_ms() RETURNS bigint LANGUAGE sql \
             AS $$ SELECT current_setting('test.now')::bigint $$";
        self.session.batch_execute(replace).await.unwrap();
    }

    pub(super) async fn set_time(&self) {
        let set_time = format!("SET test.now = '{}'", self.clock.now().get());
        self.session.batch_execute(&set_time).await.unwrap();
    }

    /// Checks the rows of a query with one text column, or its SQLSTATE.
    pub(super) async fn expect(&self, select: &str, params: Params<'_>, expected: &str) {
        self.set_time().await;
        let result = as_worker(&self.session, self.session.query(select, params)).await;
        let actual = match &result {
            Ok(rows) => Vec::from_iter(rows.iter().map(|row: &Row| row.get::<_, &str>(0))).join(", "),
            Err(error) => error.code().unwrap().code().to_owned(),
        };
        assert_eq!(
            actual,
            expected,
            "seed {}: {select} {params:?} {:?}",
            self.seed,
            result.err()
        );
    }
}
