//! `migrate`: applies, prints or checks the ledger's schema.

use clap::{Arg, Args};
#[cfg(feature = "postgres")]
use serde_json::json;

use super::{BadArguments, Common, Ended, Failure};
#[cfg(feature = "postgres")]
use crate::store::{OpenPostgresError, PostgresStore};

#[cfg(feature = "postgres")]
const UP_TO_DATE: &str = "the ledger is up to date";

#[derive(Args)]
#[expect(clippy::struct_excessive_bools, reason = "clap parses each flag into a bool")]
pub(super) struct MigrateArgs {
    /// Print the SQL that installs or upgrades a PostgreSQL ledger; needs no --store, and connects to nothing
    #[arg(long, conflicts_with = "check")]
    print: bool,
    /// Change nothing, and exit with 4 if the PostgreSQL ledger is missing, out of date or in need of repair
    #[arg(long)]
    check: bool,
    /// Write the entries to the outbox, for serve --target; otherwise a new ledger refuses them until it has kept balances or a
    /// wallet function
    #[arg(long, conflicts_with_all = ["print", "check"])]
    outbox: bool,
}

/// Makes `--store` optional with `--print`.
pub(super) fn optional_store(store: Arg) -> Arg {
    store
        .required(false)
        .required_unless_present("print")
        .default_value_if("print", "true", "postgres://")
}

#[cfg_attr(
    not(feature = "postgres"),
    expect(unused_variables, reason = "only PostgreSQL has a schema")
)]
pub(super) async fn migrate(args: MigrateArgs, common: &Common) -> Result<Ended, Failure> {
    #[cfg(feature = "postgres")]
    if let Some(config) = common.store.postgres_config() {
        if args.print {
            let sql = PostgresStore::schema_sql(common.store.schema.as_deref())?;
            return common.end(Ended::Done, sql.trim_end(), json!({"sql": sql}));
        }
        if args.check {
            let checked = PostgresStore::check_schema(config.read_only().build()?).await;
            let checked = checked.map_err(OpenPostgresError::concise)?;
            return report(common, &checked.problems, &checked.warnings);
        }
        let config = config.build()?;
        PostgresStore::repair_schema(&config).await?;
        let installed = PostgresStore::install_schema(config).await;
        installed.map_err(OpenPostgresError::concise)?;
        if args.outbox {
            let ledger = common.store.open(super::Intent::Write).await?.open();
            ledger.use_outbox().await?;
            ledger.close().await?;
        }
        return common.end(Ended::Done, UP_TO_DATE, json!({"up_to_date": true}));
    }
    common.store.check()?;
    Err(BadArguments(
        "migrate requires a postgres:// store; a sled ledger is created with `reward-ledger create`, and upgraded when it opens",
    )
    .into())
}

#[cfg(feature = "postgres")]
fn report(common: &Common, problems: &[String], warnings: &[String]) -> Result<Ended, Failure> {
    for warning in warnings {
        super::output::say_progress(&format!("warning: {warning}"));
    }
    let json = json!({"up_to_date": problems.is_empty(), "problems": problems, "warnings": warnings});
    match problems.is_empty() {
        true => common.end(Ended::Done, UP_TO_DATE, json),
        false => common.end(Ended::Violated, &problems.join("\n"), json),
    }
}
