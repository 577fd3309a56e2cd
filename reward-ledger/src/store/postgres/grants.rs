//! Checks the role's privileges on every object that the migrations create.

use super::decode::column;
use super::link::{Link, Params};
use super::migrations::{MIGRATIONS, Migration};
use super::{Access, OpenPostgresError, PostgresConfig};

/// Returns one GRANT statement for each object in schema `$1` on which a privilege is missing.
const MISSING: &str = "SELECT format('GRANT %s ON %s TO %I;', string_agg(privilege, ', '), object, current_user) \
     FROM pg_namespace n, LATERAL ( \
       SELECT 'USAGE', format('SCHEMA %I', nspname) WHERE NOT has_schema_privilege(n.oid, 'USAGE') \
       UNION ALL \
       SELECT privilege, format('%s %I.%I', CASE relkind WHEN 'S' THEN 'SEQUENCE' ELSE 'TABLE' END, nspname, relname) \
       FROM unnest($2::text[], $3::text[]) AS wanted (name, privilege) \
       JOIN pg_class c ON relname = name::name AND relnamespace = n.oid \
       WHERE NOT CASE privilege \
         WHEN 'USAGE' THEN has_sequence_privilege(c.oid, 'USAGE, UPDATE') \
         WHEN 'DELETE' THEN has_table_privilege(c.oid, privilege) \
         ELSE has_any_column_privilege(c.oid, privilege) END \
       UNION ALL \
       SELECT 'EXECUTE', format('FUNCTION %I.%I(%s)', nspname, proname, oidvectortypes(proargtypes)) FROM pg_proc p \
       WHERE proname = ANY ($4::text[]::name[]) AND pronamespace = n.oid AND prorettype <> 'trigger'::regtype \
         AND NOT has_function_privilege(p.oid, 'EXECUTE') \
     ) AS missing (privilege, object) \
     WHERE nspname = $1::text GROUP BY object ORDER BY object";
/// Returns one CREATE POLICY statement for each table whose rows are all hidden from the role. Such a table looks empty.
const HIDDEN: &str = "SELECT format('CREATE POLICY %I ON %I.%I TO %I USING (true);', \
       'ledger_' || current_user, nspname, relname, current_user) \
     FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace \
     WHERE nspname = $1::text AND relname = ANY ($2::text[]::name[]) AND row_security_active(c.oid) AND NOT EXISTS ( \
       SELECT FROM pg_policy, unnest(polroles) AS role WHERE polrelid = c.oid AND polpermissive AND polcmd IN ('*', 'r') \
         AND CASE role WHEN 0 THEN true ELSE pg_has_role(role, 'USAGE') END) \
     ORDER BY relname";
/// Returns a row if schema `$1` lacks one of the functions `$2` and the role does not own the ledger. The role may be unable to
/// read `reward_migration`.
const NEEDS_OWNER: &str = "SELECT FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace \
     WHERE nspname = $1::text AND relname = 'reward_migration' AND NOT pg_has_role(relowner, 'USAGE') \
       AND NOT $2::text[]::name[] <@ ARRAY(SELECT proname FROM pg_proc WHERE pronamespace = n.oid)";

/// Fails with the grants and policies that the role lacks. Objects of pending migrations are skipped.
pub(super) async fn check(
    link: &Link,
    config: &PostgresConfig,
    schema: &str,
) -> Result<(), OpenPostgresError> {
    let writes = config.access() == Access::ReadWrite;
    let tables = created(MIGRATIONS, "TABLE")
        .chain(["reward_migration"])
        .map(|table| (table, privileges(table)));
    let sequences = created(MIGRATIONS, "SEQUENCE").map(|sequence| (sequence, &["USAGE", "SELECT"][..]));
    let mut wanted: (Vec<&str>, Vec<&str>) = Default::default();
    for (name, all) in tables.chain(sequences) {
        let needed = all
            .iter()
            .filter(|privilege| writes || (**privilege == "SELECT" && name != "reward_lane"));
        wanted.extend(needed.map(|privilege| (name, *privilege)));
    }
    // Only older versions call reward_claim_draw, and only applications call the ledger_* functions.
    let functions: Vec<_> = created(MIGRATIONS, "FUNCTION")
        .filter(|name| writes && name.starts_with("reward_") && *name != "reward_claim_draw")
        .collect();
    let params: Params<'_> = &[&schema, &wanted.0, &wanted.1, &functions];
    let action = "check the role's privileges";
    let mut missing = link.rows(action, MISSING, params).await?;
    missing.extend(link.rows(action, HIDDEN, &[&schema, &wanted.0]).await?);
    if missing.is_empty() {
        return Ok(());
    }
    // No grant helps a role that cannot apply a pending migration.
    for migration in MIGRATIONS {
        let functions = created(&[*migration], "FUNCTION");
        if !link
            .rows(action, NEEDS_OWNER, &[&schema, &functions.as_slice()])
            .await?
            .is_empty()
        {
            return Err(migration.not_allowed("the role does not own them"));
        }
    }
    let grants = missing
        .iter()
        .map(|row| column(row, 0))
        .collect::<Result<_, _>>()?;
    Err(OpenPostgresError::MissingPrivileges { grants })
}

/// What a writer needs. The history tables may be append-only; a table that is not listed needs all four privileges.
fn privileges(table: &str) -> &'static [&'static str] {
    match table {
        "reward_migration" | "reward_import" => &["SELECT"],
        "reward_claim" | "reward_ledger" | "reward_reversal" | "reward_void" | "reward_outbox_pruned" => {
            &["SELECT", "INSERT"]
        }
        "resource_fence" | "reward_outbox" | "payment_attempt" | "reward_subject_lock" => {
            &["SELECT", "INSERT", "UPDATE"]
        }
        "claim_answer" => &["SELECT", "INSERT", "DELETE"],
        _ => &["SELECT", "INSERT", "UPDATE", "DELETE"],
    }
}

/// The names of the objects of one kind that these migrations create.
fn created(migrations: &[Migration], kind: &str) -> std::vec::IntoIter<&'static str> {
    let lines = migrations.iter().flat_map(|migration| migration.text.lines());
    let names = lines.filter_map(|line| {
        let rest = line
            .strip_prefix("CREATE ")?
            .trim_start_matches("OR REPLACE ")
            .strip_prefix(kind)?;
        rest.trim_start_matches(" IF NOT EXISTS")
            .split([' ', '(', ';'])
            .nth(1)
    });
    names.collect::<Vec<_>>().into_iter()
}
