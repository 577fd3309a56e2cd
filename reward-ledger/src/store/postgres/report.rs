//! Sums the entries of a period. A long period takes longer than a request may, so it is read as a [`Scan`].

use std::sync::Arc;

use super::decode::{Decoded, Fields, INCONSISTENT, millis};
use super::link::Params;
use super::pool::Pool;
use super::scan::{Scan, logged};
use crate::error::StoreError;
use crate::store::sums::Entries;
use crate::store::{Sums, corrupt};
use crate::types::{ClaimKind, UnixMillis};

/// The best plan depends on the period's share of the ledger. The planner cannot know that the groups are few, and would
/// read all claims to join them with the reversals.
const PLANNING: &str = "SET LOCAL plan_cache_mode = force_custom_plan; SET LOCAL enable_sort = off; \
     SET LOCAL enable_hashjoin = off; SET LOCAL enable_mergejoin = off";

pub(super) async fn sum(reads: Arc<Pool>, mut sums: Sums) -> Result<Sums, StoreError> {
    let session = Scan::begin(reads).await?.session;
    let (link, period) = (&session.link, sums.period());
    let starts = Vec::from_iter(sums.starts().iter().copied().map(millis));
    let key_start = sums.key_start.clone();
    let params: Params<'_> = &[
        &millis(period.from),
        &millis(period.to),
        &starts,
        &key_start,
        &millis(sums.counted.from),
    ];
    let summed = session.watch(async {
        link.run("read the ledger", PLANNING).await?;
        for row in link
            .rows("read the ledger", include_str!("sql/report.sql"), params)
            .await?
        {
            let mut row = Fields::of(&row);
            let entries = read(&mut row)?;
            sums.add(&entries);
            sums.count_purchases(entries.at, row.count()?);
        }
        Ok(())
    });
    Box::pin(summed).await.map_err(logged)?;
    Ok(sums)
}

fn read<'a>(row: &mut Fields<'a>) -> Decoded<Entries<'a>> {
    let (at, item) = (UnixMillis::new(row.count()?), row.get::<&str>()?);
    let kind = match row.get::<&str>()? {
        "grant" => ClaimKind::Grant,
        "purchase" => ClaimKind::Purchase,
        "cost" => ClaimKind::Cost,
        "exchange" => ClaimKind::Exchange,
        "partial refund" => ClaimKind::PartialRefund,
        _ => return Err(corrupt("claim", item, INCONSISTENT)),
    };
    Ok(Entries {
        at,
        item,
        kind,
        is_adopted: row.get()?,
        amount: row.parsed(str::parse::<i128>)?.unwrap_or(0),
        refunded_key: row.get()?,
    })
}
