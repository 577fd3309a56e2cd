//! A reader copies a database's URL into programs that verify nothing by default, such as `psql` and pgJDBC.

use crate::finding::{Finding, expect_none};
use crate::workspace::TEXT_FILES;

const COPIED: [&str; 4] = ["README.md", "deploy/", "docs/", "examples/"];
/// Its database is in a network of the same host, which no other host can reach.
const DEMONSTRATION: &str = "deploy/compose.yaml";

/// The URLs in a line that name another host, and do not verify it.
fn unverified(line: &str) -> Vec<&str> {
    let words = line.split([' ', '`', '\'', '"']);
    let is_unverified = |word: &&str| {
        let address = word
            .split_once("postgres://")
            .or(word.split_once("postgresql://"));
        let Some((authority, rest)) = address.and_then(|(_, address)| address.split_once('/')) else {
            return false;
        };
        let host = authority.rsplit('@').next().unwrap_or_default();
        let is_remote = !(host.is_empty() || host.starts_with("127.0.0.1") || host.starts_with('$'));
        is_remote && !rest.contains("sslmode=verify-")
    };
    words.filter(is_unverified).collect()
}

#[test]
fn every_printed_url_of_a_remote_database_verifies_it() {
    let files = TEXT_FILES
        .iter()
        .filter(|file| file.path != DEMONSTRATION && COPIED.iter().any(|start| file.path.starts_with(start)));
    let findings = files.flat_map(|file| {
        file.text.lines().enumerate().flat_map(move |(at, line)| {
            let urls = unverified(line).into_iter();
            urls.map(move |url| Finding::new(&file.path, at + 1, url))
        })
    });
    expect_none(findings.collect(), "Add sslmode=verify-full to these URLs.");
}

#[test]
fn only_a_remote_url_needs_verification() {
    for url in [
        "postgres://me@db/x",
        "jdbc:postgresql://db1,db2/x?sslmode=require",
    ] {
        assert_eq!(unverified(&format!("psql '{url}'")), [url]);
    }
    let line = "`postgres://..` postgres://me@127.0.0.1:1/x postgres://me@db/x?sslmode=verify-full";
    assert!(unverified(line).is_empty());
}
