//! Checks that the figures in the published tables pass their limits, and that clear regressions fail.

use crate::comparison::rows::ROWS;
use crate::comparison::sustained::{GROWTH_LIMIT, LOG_GROWTH_LIMIT, TAIL_LIMIT};
use crate::limit::{Limit, RATIO, SIZE};

const MANUAL: &str = include_str!("../../docs/reference/performance.md");

// Clear regressions, as factors of a published figure.
const LARGER_SIZE: f64 = 1.15;
const LONGER_TIME: f64 = 5.0;
/// A failover that waits for the election timeout takes longer than this.
const SLOW_FAILOVER_MS: f64 = 200.0;

fn table_rows() -> impl Iterator<Item = Vec<&'static str>> {
    MANUAL
        .lines()
        .filter_map(|line| line.strip_prefix('|')?.strip_suffix('|'))
        .map(|line| line.split('|').map(str::trim).collect())
}

/// The numbers to the right of the first table cell that starts with `label`.
fn published(label: &str) -> Vec<f64> {
    let text = table_rows().find_map(|cells| {
        let at = cells.iter().position(|cell| cell.starts_with(label))?;
        Some(cells[at + 1..].join(" "))
    });
    let text = text.unwrap_or_else(|| panic!("no table has the row {label:?}"));
    text.split_whitespace()
        .filter_map(|word| word.replace([',', '%'], "").parse().ok())
        .collect()
}

/// The number that follows `words` in the manual's prose.
fn number_after(words: &str) -> f64 {
    let (_, rest) = MANUAL.split_once(words).expect(words);
    rest.split([' ', '%']).next().unwrap().parse().unwrap()
}

#[track_caller]
fn check_limit(name: &str, limit: Limit, value: f64, regression: f64) {
    assert!(limit.allows(value), "{name}: {value} fails {limit:?}");
    let worse = value * regression;
    assert!(!limit.allows(worse), "{name}: {worse} passes {limit:?}");
}

#[track_caller]
fn check_row(name: &str, value: f64, regression: f64) {
    let row = ROWS.iter().find(|row| row.names().any(|it| it == name));
    check_limit(name, row.unwrap().limit, value, regression);
}

#[test]
fn comparison_limits_fit_the_published_figures() {
    let failover = published("The leader's `kill -9`")[1];
    for row in ["failover", "cluster-failover:2", "cluster-failover:64"] {
        check_row(row, failover, SLOW_FAILOVER_MS / failover);
    }

    check_row("lease-memory", number_after("set grows by "), LARGER_SIZE);
    let returned = number_after("a node returns ");
    check_row("returned-memory", returned, 1.0 / LARGER_SIZE);
}

#[test]
fn sustained_limits_fit_the_published_figures() {
    let [_median, p99, p999, _longest] = published("Latency")[..] else {
        panic!("expected four latencies");
    };
    check_limit("p99.9 / p99", TAIL_LIMIT, p999 / p99, LONGER_TIME);
    assert!(LOG_GROWTH_LIMIT.allows(published("Trough of one log")[0]));
    for label in ["Peak memory", "Trough of other files"] {
        let percent = published(label)[1];
        assert!(GROWTH_LIMIT.allows(percent), "{label}");
    }
    assert!(!GROWTH_LIMIT.allows(10.5));
}

#[test]
fn whole_job_limits_follow_the_same_rule() {
    let source = include_str!("../whole-job/src/rows.ts");
    let (grant, replay) = (published("A grant to"), published("Its first replay"));
    for declaration in [
        format!("RATIO = {RATIO};"),
        format!("SIZE = {SIZE};"),
        format!(r#""bytes:grant", max: {} * SIZE"#, grant[0]),
        format!(r#""bytes:replay", max: {} * SIZE"#, replay[0]),
    ] {
        assert!(source.contains(&declaration), "expected {declaration}");
    }
}
