//! What the `migrate` command does besides installing the schema.

use super::config::check_schema_name;
use super::link::{BEGIN_READING, Link};
use super::migrations::{self, MIGRATIONS, Migration};
use super::objects::{self, RELATIONS};
use super::transaction_error::TransactionError;
use super::{OpenPostgresError, PostgresConfig, PostgresStore, origin, privileges, schema};
use crate::error::{Cause, InvalidConfig};
use crate::store::installer::{FUNCTIONS, LEDGER_OBJECTS};

/// Returns those of the relations `$2` and the functions `$3` that schema `$1` lacks.
const ABSENT: &str = "SELECT name FROM pg_namespace n, LATERAL ( \
       (SELECT unnest($2::text[]) EXCEPT SELECT relname::text FROM pg_class WHERE relnamespace = n.oid) \
       UNION ALL \
       (SELECT unnest($3::text[]) EXCEPT SELECT proname::text FROM pg_proc WHERE pronamespace = n.oid) \
     ) AS absent (name) WHERE nspname = $1::text ORDER BY name";
const WALLET_PROBLEM: &str = "SELECT problem FROM reward_wallet() wallet, coalesce(reward_wallet_problem(), \
     CASE reward_guard_state(wallet) WHEN 'missing' THEN reward_unguarded_message(wallet) END) problem WHERE problem IS NOT NULL";
const GUARD_WARNINGS: &str = "SELECT reward_guard_warnings()";
const DUMP_WARNING: &str = "SELECT reward_dump_problem() WHERE reward_is_loaded_dump()";
/// Other roles than this one run the application, and its driver may need `ledger_confirm`.
const REPLICATION_WARNINGS: &str = "SELECT ledger_replication_warnings(every_role => true) UNION ALL \
     SELECT format('ledger_confirm cannot see the synchronous standby, so sqlx, postgres.js, Prisma and transactions that \
       the application commits wait for it twice, and miss a second canceled wait; run: GRANT pg_read_all_stats TO %s; or on a managed server, \
       grant pg_monitor', proowner::regrole) \
     FROM pg_proc WHERE oid = 'ledger_confirm(text, interval)'::regprocedure \
       AND current_setting('synchronous_standby_names') <> '' AND NOT pg_has_role(proowner, 'pg_read_all_stats', 'USAGE')";

/// The result of `migrate --check`.
#[derive(Debug, Default)]
pub(crate) struct SchemaReport {
    pub(crate) problems: Vec<String>,
    /// What an operator should know, but may be unable to change.
    pub(crate) warnings: Vec<String>,
}

impl PostgresStore {
    /// The SQL that installs or upgrades a ledger.
    pub(crate) fn schema_sql(schema: Option<&str>) -> Result<String, InvalidConfig> {
        schema.map(check_schema_name).transpose()?;
        Ok(migrations::installer(MIGRATIONS, schema))
    }

    /// Lists what is wrong with the ledger's schema, without changing anything. An error means that the check failed.
    pub(crate) async fn check_schema(config: PostgresConfig) -> Result<SchemaReport, OpenPostgresError> {
        let mut report = SchemaReport::default();
        match inspect(config, &mut report).await {
            Ok(()) => {}
            Err(error @ OpenPostgresError::Connect { .. }) => return Err(error),
            Err(refusal) => report.problems.push(lease_core::error_chain(&refusal)),
        }
        Ok(report)
    }

    /// Runs the installer if the ledger has a defect that no pending migration repairs.
    pub(crate) async fn repair_schema(config: &PostgresConfig) -> Result<(), Cause> {
        let defective = connect_if_defective(config).await;
        let Some((mut link, schema)) = defective.map_err(OpenPostgresError::concise)? else {
            return Ok(());
        };
        let remaining = repair(&mut link, config, &schema)
            .await
            .map_err(TransactionError::into_failure)?;
        match remaining.is_empty() {
            true => Ok(()),
            false => Err(remaining.join("\n").into()),
        }
    }
}

/// Returns a connection in a read-only transaction. Catalog queries need the planner's default settings.
async fn begin_inspection(config: &PostgresConfig) -> Result<(Link, schema::Ledgers), OpenPostgresError> {
    let link = Link::open(config).await?;
    config.pooler.detect(&link, config).await?;
    link.begin_with(BEGIN_READING, "SET LOCAL jit = off").await?;
    let ledgers = schema::locate(&link, config).await?;
    Ok((link, ledgers))
}

async fn connect_if_defective(config: &PostgresConfig) -> Result<Option<(Link, String)>, OpenPostgresError> {
    let (link, ledgers) = begin_inspection(config).await?;
    let Some(schema) = ledgers.selected else {
        link.roll_back().await?;
        return Ok(None);
    };
    let has_defects = !privilege_defects(&link, &schema).await?.is_empty();
    // If the role cannot read the history, opening the ledger names the remedy.
    let lacks_history = matches!(migrations::last_applied(&link, &schema).await, Ok(None));
    link.roll_back().await?;
    Ok((has_defects || lacks_history).then_some((link, schema)))
}

/// Returns the defects that this role could not repair.
async fn repair(
    link: &mut Link,
    config: &PostgresConfig,
    schema: &str,
) -> Result<Vec<String>, TransactionError> {
    migrations::run_installer(link, config, MIGRATIONS).await?;
    let remaining = privilege_defects(link, schema).await?;
    link.commit().await?;
    Ok(remaining)
}

/// Describes the objects that have the wrong owner, and the functions that every role can call.
async fn privilege_defects(link: &Link, schema: &str) -> Result<Vec<String>, TransactionError> {
    let misowned = format!(
        "SELECT format('%s owns %s of the ledger''s objects, such as %s, but the ledger''s owner is %s; \
           run `reward-ledger migrate` as a superuser or a member of both roles', owner, count(*), min(identity), ledger_owner) \
         FROM ({LEDGER_OBJECTS}) o WHERE owner <> ledger_owner GROUP BY owner, ledger_owner ORDER BY owner"
    );
    let sources = Vec::from_iter(MIGRATIONS.iter().map(|migration| migration.text));
    let mut defects = link
        .select(&misowned, &[&schema, &sources, &FUNCTIONS], |row| {
            row.get::<String>()
        })
        .await?;
    defects.extend(privileges::exposure(link, schema).await?);
    Ok(defects)
}

/// A problem that prevents further checks is returned as the error.
async fn inspect(mut config: PostgresConfig, report: &mut SchemaReport) -> Result<(), OpenPostgresError> {
    let SchemaReport { problems, warnings } = report;
    let (mut link, ledgers) = begin_inspection(&config).await?;
    let schema = ledgers.require()?;
    warnings.extend(ledgers.warning);
    problems.extend(privilege_defects(&link, &schema).await?);
    privileges::check(&link, &config, &schema).await?;
    schema::select(&mut link, &mut config, &schema).await?;
    link.roll_back().await?;

    let pending = migrations::pending(&link, &config, MIGRATIONS).await?;
    if !pending.is_empty() {
        problems.extend(pending.iter().map(|Migration { version, name, .. }| {
            format!("migration {version} ({name}) is pending; run `reward-ledger migrate` as the owner")
        }));
        return Ok(());
    }

    link.begin(BEGIN_READING).await?;
    let relations = Vec::from_iter(RELATIONS.iter().map(|(name, _)| *name));
    let functions = Vec::from_iter(objects::functions());
    let absent = link
        .select(ABSENT, &[&schema, &relations, &functions], |row| {
            row.get::<String>()
        })
        .await?;
    match absent.is_empty() {
        true => {
            warnings.extend(origin::detection_warning(&link).await?.map(str::to_owned));
            for query in [REPLICATION_WARNINGS, DUMP_WARNING] {
                warnings.extend(link.select(query, &[], |row| row.get::<String>()).await?);
            }
            warnings.extend(
                link.select(GUARD_WARNINGS, &[], |row| row.get::<String>())
                    .await?,
            );
            problems.extend(
                link.select(WALLET_PROBLEM, &[], |row| row.get::<String>())
                    .await?,
            );
            super::sequence::check(&link).await?;
        }
        false => problems.push(format!(
            "schema {schema} lacks {}; restore from a backup",
            absent.join(", ")
        )),
    }
    Ok(link.roll_back().await?)
}
