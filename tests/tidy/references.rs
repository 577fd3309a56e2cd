//! The ledger's SQL reference lists exactly the functions and tables that its source defines, and its prologue the settings.

use std::collections::BTreeSet;

use crate::finding::{Finding, expect_none};
use crate::workspace::{TEXT_FILES, must_read};

const SQL_PAGE: &str = "docs/reference/sql.md";
/// Its functions serve only the clients of the last release, and are not documented.
const PREVIOUS_RELEASE: &str = "reward-ledger/sql/functions/previous_release.sql";
const PROLOGUE: &str = "reward-ledger/sql/functions/prologue.sql";
const FUNCTIONS: &str = "reward-ledger/sql/functions.sql";
const MIGRATIONS: &str = "reward-ledger/migrations/";
/// Creates the table that records the migrations.
const MIGRATION_RUNNER: &str = "reward-ledger/sql/installer.sql.in";

/// The text of all files whose path starts with `prefix`.
fn source(prefix: &str) -> String {
    let files = TEXT_FILES.iter().filter(|file| file.path.starts_with(prefix));
    files.map(|file| file.text.as_str()).collect()
}

/// The names of the objects of one kind, such as `TABLE`, that `sql` creates.
fn created(sql: &str, kind: &str) -> BTreeSet<String> {
    sql.replace("OR REPLACE ", "")
        .replace("IF NOT EXISTS ", "")
        .split(&format!("CREATE {kind} "))
        .skip(1)
        .filter_map(|rest| rest.split([' ', '(']).next())
        .map(str::to_owned)
        .collect()
}

/// The names that follow `prefix`, such as `reward.`, in `sql`.
fn settings(sql: &str, prefix: &str) -> BTreeSet<String> {
    sql.split(prefix)
        .skip(1)
        .filter_map(|rest| rest.split(|c: char| !c.is_ascii_lowercase() && c != '_').next())
        .map(str::to_owned)
        .collect()
}

/// The names in the code spans that follow `marker` at the start of a line, in one second-level section of a page.
fn listed(page: &str, heading: &str, marker: &str) -> BTreeSet<String> {
    page.lines()
        .skip_while(|line| *line != heading)
        .skip(1)
        .take_while(|line| !line.starts_with("## "))
        .filter_map(|line| {
            line.strip_prefix(marker)?
                .strip_prefix('`')?
                .split_once(['`', '('])
        })
        .map(|(name, _)| name.to_owned())
        .collect()
}

/// A main function has a section, and any other has a row that links its signature to its source.
fn listed_functions(page: &str) -> BTreeSet<String> {
    &listed(page, "## Functions", "### ") | &listed(page, "## Other functions", "| [")
}

#[track_caller]
fn expect_same(page: &str, documented: &BTreeSet<String>, defined: &BTreeSet<String>) {
    assert!(!defined.is_empty(), "found no definitions for {page}");
    let missing = defined
        .difference(documented)
        .map(|name| Finding::new(page, 0, format!("lacks `{name}`")));
    let unknown = documented
        .difference(defined)
        .map(|name| Finding::new(page, 0, format!("`{name}` is not in the source")));
    expect_none(missing.chain(unknown).collect(), "Update the reference.");
}

#[test]
fn the_sql_reference_lists_every_public_function() {
    let documented = listed_functions(&must_read(SQL_PAGE));
    let mut functions =
        &created(&must_read(FUNCTIONS), "FUNCTION") - &created(&must_read(PREVIOUS_RELEASE), "FUNCTION");
    functions.retain(|name| !name.starts_with("reward_") && !name.starts_with("ledger_internal_"));
    expect_same(SQL_PAGE, &documented, &functions);
}

#[test]
fn the_sql_reference_lists_every_table() {
    let documented = listed(&must_read(SQL_PAGE), "## Tables", "| ");
    let sql = source(MIGRATIONS) + &must_read(MIGRATION_RUNNER);
    expect_same(SQL_PAGE, &documented, &created(&sql, "TABLE"));
}

#[test]
fn the_prologue_lists_every_setting_of_the_functions() {
    let documented = settings(&must_read(PROLOGUE), "--   reward.");
    expect_same(
        PROLOGUE,
        &documented,
        &settings(&must_read(FUNCTIONS), "'reward."),
    );
}

#[test]
#[should_panic(expected = "a.md: `old` is not in the source\n  a.md: lacks `new`")]
fn an_outdated_page_is_reported() {
    let page = "## Functions\n### `main`\n## Other functions\n| [`old(a)`](a.sql) |\n## Errors\n### `new`";
    let sql = "CREATE FUNCTION main() CREATE FUNCTION new()";
    expect_same("a.md", &listed_functions(page), &created(sql, "FUNCTION"));
}
