//! `create`: makes a new ledger on sled.

use clap::Args;

use super::{BadArguments, Common, Ended, Failure};

#[derive(Args)]
pub(super) struct CreateArgs {
    /// Write the entries to the outbox, for serve --target; otherwise they are refused until the ledger keeps balances
    #[arg(long)]
    outbox: bool,
}

pub(super) async fn create(args: CreateArgs, common: &Common) -> Result<Ended, Failure> {
    common.store.check()?;
    let dir = common.store.sled_dir().ok_or(BadArguments(
        "create requires a sled: store; a PostgreSQL ledger is created with `reward-ledger migrate`",
    ))?;
    create_files(dir.clone(), args).await?;
    let words = format!("created an empty ledger in {}", dir.display());
    common.end(Ended::Done, &words, serde_json::json!({"created": true}))
}

#[cfg(feature = "sled")]
async fn create_files(dir: std::path::PathBuf, args: CreateArgs) -> Result<(), Failure> {
    use crate::store::SledStore;

    let created = tokio::task::spawn_blocking(move || match args.outbox {
        true => SledStore::create_with_outbox(dir),
        false => SledStore::create(dir),
    });
    Ok(created.await??)
}

#[cfg(not(feature = "sled"))]
#[expect(clippy::unused_async, reason = "it has the signature of the build with sled")]
async fn create_files(_: std::path::PathBuf, _: CreateArgs) -> Result<(), Failure> {
    Err("this build has no sled store".into())
}
