//! What the `migrate` command does besides opening the store.

use super::config::check_schema_name;
use super::link::{BEGIN_READING, Link};
use super::migrations::{self, MIGRATIONS, Migration};
use super::objects::{self, RELATIONS};
use super::trouble::Trouble;
use super::{OpenPostgresError, PostgresConfig, PostgresStore, grants, schema};
use crate::error::{Cause, InvalidConfig};

/// Returns those of the relations `$2` and the functions `$3` that schema `$1` lacks.
const ABSENT: &str = "SELECT name FROM pg_namespace n, LATERAL ( \
       (SELECT unnest($2::text[]) EXCEPT SELECT relname::text FROM pg_class WHERE relnamespace = n.oid) \
       UNION ALL \
       (SELECT unnest($3::text[]) EXCEPT SELECT proname::text FROM pg_proc WHERE pronamespace = n.oid) \
     ) AS absent (name) WHERE nspname = $1::text ORDER BY name";

impl PostgresStore {
    /// The SQL that installs or upgrades a ledger.
    pub(crate) fn schema_sql(schema: Option<&str>) -> Result<String, InvalidConfig> {
        schema.map(check_schema_name).transpose()?;
        Ok(migrations::installer(MIGRATIONS, schema))
    }

    /// Lists what is wrong with the ledger's schema, without changing anything. An error means that the check failed.
    pub(crate) async fn schema_problems(config: &PostgresConfig) -> Result<Vec<String>, OpenPostgresError> {
        let mut problems = Vec::new();
        match find_problems(config, &mut problems).await {
            Ok(()) => {}
            Err(error @ OpenPostgresError::Connect { .. }) => return Err(error),
            Err(refusal) => problems.push(lease_core::error_chain(&refusal)),
        }
        Ok(problems)
    }

    /// Runs the installer if `PUBLIC` can call the ledger's public functions, which revokes that.
    pub(crate) async fn revoke_public_access(config: &PostgresConfig) -> Result<(), Cause> {
        if let Some(mut link) = connect_if_exposed(config)
            .await
            .map_err(OpenPostgresError::concise)?
        {
            let result = migrations::run_installer(&mut link, config, MIGRATIONS).await;
            result.map_err(Trouble::into_failure)?;
            link.commit().await.map_err(Trouble::into_failure)?;
        }
        Ok(())
    }
}

/// Returns a connection in a read-only transaction, and the ledger's schema if there is a ledger.
async fn begin_inspection(config: &PostgresConfig) -> Result<(Link, Option<String>), OpenPostgresError> {
    let link = Link::open(config).await?;
    config.pooler.detect(&link, config).await?;
    link.begin(BEGIN_READING).await?;
    let schema = schema::locate(&link, config).await?.selected;
    Ok((link, schema))
}

async fn connect_if_exposed(config: &PostgresConfig) -> Result<Option<Link>, OpenPostgresError> {
    let (link, schema) = begin_inspection(config).await?;
    let is_exposed = match schema {
        Some(schema) => grants::exposure(&link, &schema).await?.is_some(),
        None => false,
    };
    link.roll_back().await?;
    Ok(is_exposed.then_some(link))
}

/// A problem that prevents further checks is returned as the error.
async fn find_problems(config: &PostgresConfig, problems: &mut Vec<String>) -> Result<(), OpenPostgresError> {
    let (link, schema) = begin_inspection(config).await?;
    let schema = schema.ok_or(OpenPostgresError::NoLedger)?;
    problems.extend(grants::exposure(&link, &schema).await?);
    grants::check(&link, config, &schema).await?;
    link.roll_back().await?;

    let pending = migrations::pending(&link, config, MIGRATIONS).await?;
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
        true => super::sequence::check(&link).await?,
        false => problems.push(format!(
            "schema {schema} lacks {}; restore from a backup",
            absent.join(", ")
        )),
    }
    Ok(link.roll_back().await?)
}
