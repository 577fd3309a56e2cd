//! ARCHITECTURE.md leads to files that exist, and to every file of the ledger's SQL rules.

use crate::finding::{Finding, expect_none};
use crate::named_tests::between_backticks;
use crate::workspace::{TEXT_FILES, must_read};

const PAGE: &str = "ARCHITECTURE.md";
const SOURCE_ENDINGS: [&str; 4] = [".rs", ".sql", ".ts", ".java"];
/// The build writes this file.
const INSTALLER: &str = "schema.sql";
const SQL_FUNCTIONS: &str = "reward-ledger/sql/functions/";

/// The page shortens paths, so a name may be any number of a path's last parts.
fn exists(name: &str) -> bool {
    let ending = format!("/{name}");
    TEXT_FILES
        .iter()
        .any(|file| file.path == name || file.path.ends_with(&ending))
}

fn missing_files(page: &str) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (at, line) in page.lines().enumerate() {
        for name in between_backticks(line) {
            let is_source = SOURCE_ENDINGS.iter().any(|ending| name.ends_with(ending));
            if is_source && name != INSTALLER && !exists(&name) {
                findings.push(Finding::new(PAGE, at + 1, format!("there is no {name}")));
            }
        }
    }
    findings
}

fn unlisted_rules(page: &str) -> Vec<Finding> {
    TEXT_FILES
        .iter()
        .filter_map(|file| file.path.strip_prefix(SQL_FUNCTIONS))
        .filter(|name| name.starts_with("rules/") && !page.contains(&format!("`{name}`")))
        .map(|name| Finding::new(PAGE, 0, format!("lacks {name}")))
        .collect()
}

#[test]
fn every_source_file_that_it_names_exists() {
    expect_none(missing_files(&must_read(PAGE)), "Correct the path.");
}

#[test]
fn it_lists_every_file_of_the_sql_rules() {
    expect_none(
        unlisted_rules(&must_read(PAGE)),
        "Add the file to the table of the ledger's rules.",
    );
}

#[test]
fn a_renamed_file_is_reported_under_both_names() {
    let page = must_read(PAGE).replace("`rules/attempts.sql`", "`rules/answers.sql`");
    assert_eq!(missing_files(&page).len(), 1);
    assert_eq!(
        unlisted_rules(&page),
        [Finding::new(PAGE, 0, "lacks rules/attempts.sql")]
    );
}
