//! Checks the role's privileges on every object of the ledger, and that `PUBLIC` cannot write to it.

use super::decode::column;
use super::link::{Link, Params};
use super::migrations::MIGRATIONS;
use super::objects::{self, RELATIONS};
use super::transaction_error::TransactionError;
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
/// Returns the statements after which row-level security hides no row from the role. An audit or an export would miss such
/// rows, and any condition but `true` may hide one.
const HIDDEN: &str = "WITH secured AS ( \
       SELECT c.oid, format('%I.%I', nspname, relname) AS name FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace \
       WHERE nspname = $1::text AND relname = ANY ($2::text[]::name[]) AND row_security_active(c.oid) \
     ), applied AS ( \
       SELECT DISTINCT name, polname, polpermissive, pg_get_expr(polqual, polrelid) AS condition \
       FROM secured JOIN pg_policy ON polrelid = secured.oid, unnest(polroles) AS role \
       WHERE polcmd IN ('*', 'r') AND CASE role WHEN 0 THEN true ELSE pg_has_role(role, 'USAGE') END) \
     SELECT format('CREATE POLICY %I ON %s TO %I USING (true);', 'ledger_' || current_user, name, current_user) \
     FROM secured WHERE name NOT IN (SELECT name FROM applied WHERE polpermissive AND condition = 'true') \
     UNION ALL \
     SELECT format('DROP POLICY %I ON %s;', polname, name) FROM applied WHERE NOT polpermissive AND condition <> 'true' \
     ORDER BY 1";
/// Returns a row if schema `$1` lacks one of the functions `$2` and the role does not own the ledger. The role may be unable to
/// read `reward_migration`.
const NEEDS_OWNER: &str = "SELECT FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace \
     WHERE nspname = $1::text AND relname = 'reward_migration' AND NOT pg_has_role(relowner, 'USAGE') \
       AND NOT $2::text[]::name[] <@ ARRAY(SELECT proname FROM pg_proc WHERE pronamespace = n.oid)";
/// Returns those of the functions `$2` in schema `$1` that every role can run with their owner's privileges. The type of a
/// result distinguishes them from an application's functions of the same name.
const EXPOSED: &str = "SELECT DISTINCT proname::text FROM pg_namespace n \
     JOIN pg_proc p ON pronamespace = n.oid JOIN pg_type t ON typnamespace = n.oid AND typname = 'ledger_number' \
     WHERE nspname = $1::text AND proname = ANY ($2::text[]::name[]) AND t.oid = ANY (proallargtypes) AND prosecdef \
       AND has_function_privilege('public', p.oid, 'EXECUTE') ORDER BY 1";

/// Fails with the grants and policies that the role lacks. Objects of pending migrations are skipped.
pub(super) async fn check(
    link: &Link,
    config: &PostgresConfig,
    schema: &str,
) -> Result<(), OpenPostgresError> {
    let writes = config.access() == Access::ReadWrite;
    let mut wanted: (Vec<&str>, Vec<&str>) = Default::default();
    for &(name, all) in RELATIONS {
        let needed = all
            .iter()
            .filter(|privilege| writes || (**privilege == "SELECT" && name != "reward_lane"));
        wanted.extend(needed.map(|privilege| (name, *privilege)));
    }
    // Only applications call the ledger_* functions.
    let functions: Vec<_> = objects::functions()
        .filter(|name| writes && name.starts_with("reward_"))
        .collect();
    let params: Params<'_> = &[&schema, &wanted.0, &wanted.1, &functions];
    let action = "check the role's privileges";
    let mut missing = link.rows(action, MISSING, params).await?;
    missing.extend(link.rows(action, HIDDEN, &[&schema, &wanted.0]).await?);
    if missing.is_empty() {
        return Ok(());
    }
    // No grant helps a role that cannot apply a pending migration.
    let functions = Vec::from_iter(objects::functions());
    if let Some(latest) = MIGRATIONS.last()
        && !link
            .rows(action, NEEDS_OWNER, &[&schema, &functions])
            .await?
            .is_empty()
    {
        return Err(latest.not_allowed("the role does not own them"));
    }
    let grants = missing
        .iter()
        .map(|row| column(row, 0))
        .collect::<Result<_, _>>()?;
    Err(OpenPostgresError::MissingPrivileges { grants })
}

/// Describes the problem and its remedy if `PUBLIC` can call the ledger's public functions.
pub(super) async fn exposure(link: &Link, schema: &str) -> Result<Option<String>, TransactionError> {
    let functions = Vec::from_iter(objects::functions());
    let exposed = link
        .select(EXPOSED, &[&schema, &functions], |row| row.get::<String>())
        .await?;
    Ok((!exposed.is_empty()).then(|| {
        format!(
            "PUBLIC has EXECUTE on {}, as after pg_restore --no-acl, so any role that can use schema {schema} can change \
             the ledger; grant EXECUTE to your application's role, then run `reward-ledger migrate` as the owner",
            exposed.join(", ")
        )
    }))
}
