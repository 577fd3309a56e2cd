//! `move`: moves a sled ledger to PostgreSQL.

use std::path::PathBuf;

use clap::Args;
use lease_core::error_chain;

use super::archive::{PROGRESS_ROWS, fill};
use super::opening::open_for_move;
use super::output::{progress_every, say_progress};
use super::{BadArguments, Common, Ended, Failure};
use crate::archive::move_ledger;
use crate::error::SettingError;
use crate::ledger::Ledger;

const WRONG_STORES: BadArguments =
    BadArguments("move takes the source as --from sled:DIR, and the target as --store postgres://..");

#[derive(Args)]
pub(super) struct MoveArgs {
    /// The ledger to move to --store; stop its game first
    #[arg(long, value_name = "sled:DIR")]
    from: String,
}

pub(super) async fn move_to_postgres(args: MoveArgs, common: &Common) -> Result<Ended, Failure> {
    let dir = args.from.strip_prefix("sled:").filter(|dir| !dir.is_empty());
    let dir = dir.filter(|_| common.store.is_postgres()).ok_or(WRONG_STORES)?;
    let (source, target) = Box::pin(open_for_move(PathBuf::from(dir), &common.store)).await?;
    let work = async {
        match move_ledger(&source, &target, progress_every(PROGRESS_ROWS)).await {
            Ok(rows) => keep_balances(&target).await.map(|()| rows),
            Err(error) => {
                let is_sealed = source.settings().await.is_ok_and(|it| it.seal().is_some());
                let state = if is_sealed { ", which is sealed" } else { "" };
                Err(format!("cannot move {dir}{state}: {}", error_chain(&error)).into())
            }
        }
    };
    let ended = fill(&target, common, Box::pin(work), describe).await;
    let closed = source.close().await;
    ended.and_then(|ended| Ok(closed.map(|()| ended)?))
}

/// If the source kept the balances, the target refuses every entry until it has computed them.
async fn keep_balances(target: &Ledger) -> Result<(), Failure> {
    let settings = target.settings().await?;
    if !settings.keeps_balances() {
        return Ok(());
    }
    match target.keep_balances().await {
        Ok(()) => {}
        Err(SettingError::Refused { problem }) if settings.values().contains_key("wallet") => {
            say_progress(&format!(
                "{problem}; to put the balances into its table, call ledger_fill_wallet"
            ));
        }
        Err(error) => {
            let cause = error_chain(&error);
            return Err(
                format!("the rows are moved, but not the balances; run the command again: {cause}").into(),
            );
        }
    }
    Ok(())
}

fn describe(rows: u64) -> String {
    match rows {
        0 => "the source is sealed, and no rows were left to move".to_owned(),
        1 => "the source is sealed, and 1 row was moved and verified".to_owned(),
        rows => format!("the source is sealed, and {rows} rows were moved and verified"),
    }
}
