//! The statement that installs or upgrades a ledger in PostgreSQL, for any driver. `scripts/ledger-schema` prints the same.

use super::sql_calls::FIND_LEDGER;

/// A step from one version of the schema to the next. A number is never reused, and a released migration never changes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Migration {
    pub(crate) version: i32,
    pub(crate) name: &'static str,
    pub(crate) text: &'static str,
}

macro_rules! migration {
    ($version:literal, $name:literal, $file:literal) => {
        Migration {
            version: $version,
            name: $name,
            text: include_str!(concat!("../../migrations/", $file)),
        }
    };
}

pub(crate) const MIGRATIONS: &[Migration] = &[
    migration!(1, "claims", "0001_claims.sql"),
    migration!(2, "outbox heads", "0002_outbox_heads.sql"),
    migration!(3, "canonical ids", "0003_canonical_ids.sql"),
    migration!(4, "players and purchases", "0004_players_and_purchases.sql"),
    migration!(5, "pruned outbox", "0005_pruned_outbox.sql"),
    migration!(6, "outbox trigger schema", "0006_outbox_trigger_schema.sql"),
    migration!(7, "claim functions", "0007_claim_functions.sql"),
    migration!(8, "subject locks", "0008_subject_locks.sql"),
    migration!(9, "functions", "0009_functions.sql"),
    migration!(10, "settings", "0010_settings.sql"),
    migration!(11, "wallet and checkout", "0011_wallet_and_checkout.sql"),
    migration!(12, "functions", "0012_functions.sql"),
    migration!(13, "result types", "0013_result_types.sql"),
    migration!(14, "functions", "0014_functions.sql"),
    migration!(15, "functions", "0015_functions.sql"),
    migration!(16, "functions", "0016_functions.sql"),
    migration!(17, "kept balances", "0017_kept_balances.sql"),
    migration!(18, "functions", "0018_functions.sql"),
    migration!(19, "functions", "0019_functions.sql"),
    migration!(20, "older payments", "0020_older_payments.sql"),
    migration!(21, "guard waiver", "0021_guard_waiver.sql"),
    migration!(22, "retired functions", "0022_retired_functions.sql"),
    migration!(23, "functions", "0023_functions.sql"),
    migration!(24, "outbox choice", "0024_outbox_choice.sql"),
    migration!(25, "functions", "0025_functions.sql"),
    migration!(26, "reversal time", "0026_reversal_time.sql"),
    migration!(27, "functions", "0027_functions.sql"),
    migration!(28, "retired functions", "0028_retired_functions.sql"),
    migration!(29, "functions", "0029_functions.sql"),
    migration!(30, "functions", "0030_functions.sql"),
    migration!(31, "retired functions", "0031_retired_functions.sql"),
    migration!(32, "functions", "0032_functions.sql"),
];

pub(crate) const FUNCTIONS: &str = include_str!("../../sql/functions.sql");
pub(crate) const LEDGER_OBJECTS: &str = include_str!("../../sql/ledger_objects.sql");
const BASELINE: &str = include_str!("../../sql/baseline.sql");
const TEMPLATE: &str = include_str!("../../sql/installer.sql.in");

/// The statement that applies those of `migrations` that a ledger lacks.
pub(crate) fn statement(migrations: &[Migration]) -> String {
    let rows = migrations.iter().map(|Migration { version, name, text }| {
        format!("['{version}', '{name}', $migration$\n{text}$migration$]")
    });
    TEMPLATE
        .replace("@FIND_LEDGER@\n", FIND_LEDGER)
        .replace("@LEDGER_OBJECTS@\n", LEDGER_OBJECTS)
        .replace("@BASELINE@\n", BASELINE)
        .replace("@CURRENT_FUNCTIONS@\n", FUNCTIONS)
        .replace("@MIGRATIONS@", &Vec::from_iter(rows).join(",\n"))
}
