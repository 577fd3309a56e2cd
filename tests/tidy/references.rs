//! The ledger's reference pages list exactly the routes, functions, tables and settings that its source defines.

use std::collections::BTreeSet;

use crate::finding::{Finding, expect_none};
use crate::workspace::{TEXT_FILES, must_read};

const API_PAGE: &str = "docs/reference/http.md";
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

/// Each route as `METHOD /path`.
fn routes(rust: &str) -> BTreeSet<String> {
    let attributes = rust.split("#[utoipa::path(").skip(1);
    attributes
        .map(|attribute| {
            let Some((method, path)) = attribute.split(',').next().zip(attribute.split('"').nth(1)) else {
                panic!("a route must begin with its method and its path");
            };
            format!("{} {path}", method.trim().to_uppercase())
        })
        .collect()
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

/// The code spans that follow `marker` at the start of a line, in one second-level section of a page.
fn listed(page: &str, heading: &str, marker: &str) -> BTreeSet<String> {
    page.lines()
        .skip_while(|line| *line != heading)
        .skip(1)
        .take_while(|line| !line.starts_with("## "))
        .filter_map(|line| line.strip_prefix(marker)?.strip_prefix(" `")?.split_once('`'))
        .map(|(name, _)| name.to_owned())
        .collect()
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
fn the_api_reference_lists_every_route() {
    let documented = listed(&must_read(API_PAGE), "## Routes", "|");
    expect_same(API_PAGE, &documented, &routes(&source("reward-ledger/src/http/")));
}

#[test]
fn the_sql_reference_lists_every_public_function() {
    let documented = listed(&must_read(SQL_PAGE), "## Functions", "###");
    let mut functions =
        &created(&must_read(FUNCTIONS), "FUNCTION") - &created(&must_read(PREVIOUS_RELEASE), "FUNCTION");
    functions.retain(|name| !name.starts_with("reward_") && !name.starts_with("ledger_internal_"));
    expect_same(SQL_PAGE, &documented, &functions);
}

#[test]
fn the_sql_reference_lists_every_table() {
    let documented = listed(&must_read(SQL_PAGE), "## Tables", "|");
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
#[should_panic(expected = "a.md: `GET /old` is not in the source\n  a.md: lacks `POST /new`")]
fn an_outdated_page_is_reported() {
    let page = "## Routes\n| `GET /old` |\n## Other\n| `POST /new` |";
    let rust = "#[utoipa::path(\n    post, path = \"/new\")]";
    expect_same("a.md", &listed(page, "## Routes", "|"), &routes(rust));
}
