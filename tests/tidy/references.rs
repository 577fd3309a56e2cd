//! The ledger's reference pages list exactly the routes, functions and tables that its source defines.

use std::collections::BTreeSet;

use crate::finding::{Finding, expect_none};
use crate::workspace::{TEXT_FILES, must_read};

const API_PAGE: &str = "docs/reference/ledger-api.md";
const SQL_PAGE: &str = "docs/reference/ledger-sql.md";
const OWN_WALLET_PAGE: &str = "docs/ledger/own-wallet.md";
const COMPATIBILITY_PAGE: &str = "docs/reference/compatibility.md";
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

/// Whether a file is code, an example or a guide that must not use a deprecated function.
fn is_current(path: &str) -> bool {
    let prefixes = [
        "README",
        "benches/",
        "clients/",
        "docs/",
        "examples/",
        "reward-ledger/sql/functions/",
        "reward-ledger/src/",
    ];
    let exempt = ["compat", "Compat", "/test/", "tests/", "tests.rs"];
    prefixes.iter().any(|prefix| path.starts_with(prefix)) && !exempt.iter().any(|part| path.contains(part))
}

/// Whether `text` calls the function in SQL, or through the Node.js client's `call`, which omits the prefix.
fn calls(text: &str, function: &str) -> bool {
    let short_name = format!("\"{}\"", function.trim_start_matches("ledger_"));
    let is_client_call =
        |line: &str| (line.contains("call(") || line.contains("call<")) && line.contains(&short_name);
    text.contains(&format!("{function}(")) || text.lines().any(is_client_call)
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
    let mut current = listed(&must_read(SQL_PAGE), "## Functions", "###");
    current.extend(listed(&must_read(OWN_WALLET_PAGE), "## Functions", "###"));
    let older = listed(&must_read(COMPATIBILITY_PAGE), "## Older SQL functions", "###");
    let documented = &current | &older;
    let mut functions = created(&must_read(FUNCTIONS), "FUNCTION");
    functions.retain(|name| !name.starts_with("reward_") && !name.starts_with("ledger_internal_"));
    expect_same(SQL_PAGE, &documented, &functions);
}

#[test]
fn older_functions_are_marked_and_unused() {
    let mut older = listed(&must_read(COMPATIBILITY_PAGE), "## Older SQL functions", "###");
    let comments = must_read("reward-ledger/sql/functions/compat_calls.sql");
    let marked = comments
        .lines()
        .filter_map(|line| line.trim().strip_prefix("('")?.split_once('\''))
        .map(|(name, _)| name.to_owned());
    expect_same(COMPATIBILITY_PAGE, &older, &marked.collect());

    let kits = ["reward", "payment"].map(|kit| must_read(&format!("reward-ledger/sql/postgres_{kit}.sql")));
    let marked_in_kits = kits.iter().flat_map(|kit| kit.lines()).filter_map(|line| {
        let (name, _) = line.strip_prefix("COMMENT ON FUNCTION ")?.split_once('(')?;
        Some(name.to_owned())
    });
    older.extend(marked_in_kits);
    assert!(older.contains("reward_grant_once") && older.contains("order_payment_start"));

    let files = TEXT_FILES.iter().filter(|file| is_current(&file.path));
    let uses = files.flat_map(|file| {
        let called = older.iter().filter(|name| calls(&file.text, name));
        called.map(|name| Finding::new(&file.path, 0, format!("calls `{name}`")))
    });
    expect_none(
        uses.collect(),
        "Call the replacement, or move this to a compat file.",
    );
}

#[test]
fn calls_of_functions_are_found_in_every_language() {
    for ending in [".java", ".md", ".py", ".rs", ".sql", ".ts"] {
        let mut files = TEXT_FILES
            .iter()
            .filter(|file| file.path.ends_with(ending) && is_current(&file.path));
        assert!(
            files.any(|file| calls(&file.text, "ledger_grant") || calls(&file.text, "ledger_grant_many")),
            "found no grant in a {ending} file"
        );
    }
    assert!(calls(r#"sql.call<Row>("claim", values)"#, "ledger_claim"));
    assert!(!calls(r#"sql.call("claim_items", values)"#, "ledger_claim"));
}

#[test]
fn the_sql_reference_lists_every_table() {
    let documented = listed(&must_read(SQL_PAGE), "## Tables", "|");
    let sql = source(MIGRATIONS) + &must_read(MIGRATION_RUNNER);
    expect_same(SQL_PAGE, &documented, &created(&sql, "TABLE"));
}

#[test]
#[should_panic(expected = "a.md: `GET /old` is not in the source\n  a.md: lacks `POST /new`")]
fn an_outdated_page_is_reported() {
    let page = "## Routes\n| `GET /old` |\n## Other\n| `POST /new` |";
    let rust = "#[utoipa::path(\n    post, path = \"/new\")]";
    expect_same("a.md", &listed(page, "## Routes", "|"), &routes(rust));
}
