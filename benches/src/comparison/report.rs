//! The report of a run, as Markdown for `docs/reference/performance.md` and as JSON.

use std::fmt::Write as _;

use serde_json::{Value, json};

use super::options::Options;
use super::results::{Cell, Results};
use super::rows::{Group, Unit};
use super::systems::System;
use super::work::Turn;
use crate::host;
use crate::limit::Limit;

/// The columns that [`figures`] fills.
const FIGURES: &str = "Clients | Per second | Median | p99 | Server CPU | Client CPU";

/// Everything that a run measured.
#[derive(Debug, Default)]
pub(super) struct Report {
    pub(super) machine: String,
    /// The versions of Redis and etcd.
    pub(super) versions: Vec<String>,
    /// The load average after each row.
    pub(super) loads: Vec<String>,
    pub(super) verdicts: Vec<Verdict>,
    /// The first measurement of each cell without delays.
    pub(super) results: Results,
    /// Markdown that follows the tables.
    pub(super) appendix: String,
}

/// A measured figure and its limit.
#[derive(Debug)]
pub(super) struct Verdict {
    pub(super) group: Group,
    pub(super) what: &'static str,
    /// The table cells between the title and the figure.
    pub(super) details: String,
    pub(super) measured: f64,
    pub(super) unit: Unit,
    pub(super) limit: Limit,
    /// The comparison with the baseline binary.
    pub(super) baseline: Option<String>,
}

impl Verdict {
    /// Whether the figure is within its limit.
    pub(super) fn holds(&self) -> bool {
        self.limit.allows(self.measured)
    }

    fn limit_text(&self) -> String {
        self.limit.show(|limit| self.unit.show(limit))
    }
}

/// One table for each group of rows.
pub(super) fn markdown(report: &Report, options: &Options) -> String {
    let mut out = format!(
        "Measured on {}, with {} and {} rounds of {:?}.\n",
        report.machine,
        report.versions.join(", "),
        options.rounds,
        options.time
    );
    for verdicts in report.verdicts.chunk_by(|a, b| a.group == b.group) {
        let Some(group) = verdicts.first().map(|verdict| verdict.group) else {
            continue;
        };
        let mut head = match group {
            Group::Resources | Group::Failovers | Group::Sustained => {
                "Quantity | Details | Result | Limit".to_owned()
            }
            _ => format!("Workload | {FIGURES} | Result | Limit"),
        };
        if options.baseline.is_some() {
            head += " | Against baseline";
        }
        out += &table(group.title(), &head);
        for verdict in verdicts {
            let Verdict { what, details, .. } = verdict;
            let measured = verdict.unit.show(verdict.measured);
            let failed = if verdict.holds() { "" } else { ", **failed**" };
            let limit = verdict.limit_text();
            let _ = write!(out, "| {what} | {details} | {measured}{failed} | {limit} |");
            if options.baseline.is_some() {
                let _ = write!(out, " {} |", verdict.baseline.as_deref().unwrap_or_default());
            }
            out.push('\n');
        }
    }
    out + &report.appendix
}

/// A heading and the head of a table with these columns.
pub(super) fn table(title: &str, columns: &str) -> String {
    let rule = "---|".repeat(columns.split('|').count());
    format!("\n### {title}\n\n| {columns} |\n|{rule}\n")
}

/// A table with one line for each cell.
pub(super) fn combinations(title: &str, results: &Results) -> String {
    let mut out = table(title, &format!("Workload | System | {FIGURES}"));
    for cell in results.cells() {
        let (work, system) = (capital(cell.work.title()), cell.system.title());
        let _ = writeln!(out, "| {work} | {system} | {} |", figures(results, &[cell]));
    }
    out
}

/// The [`FIGURES`] columns, with the values of `cells` separated by slashes.
pub(super) fn figures(results: &Results, cells: &[Cell]) -> String {
    let column = |text: &dyn Fn(Cell) -> String| Vec::from_iter(cells.iter().copied().map(text)).join(" / ");
    let latency =
        |of: fn(&Turn) -> f64| column(&|cell| time(results.median_of(cell, of).unwrap_or_default()));
    let cpu = |of| column(&|cell| time(results.per_operation(cell, of)));
    [
        cells.first().map_or(0, |cell| cell.connections).to_string(),
        column(&|cell| thousands(results.rate(cell).unwrap_or_default())),
        latency(|turn| turn.median_us),
        latency(|turn| turn.p99_us),
        cpu(|turn| turn.server_cpu_us),
        cpu(|turn| turn.client_cpu_us),
    ]
    .join(" | ")
}

/// Bytes as whole mebibytes.
pub(super) fn mebibytes(bytes: u64) -> String {
    format!("{} MiB", thousands(bytes as f64 / 1_048_576.0))
}

/// Systems that were measured, in the order of the report.
#[must_use]
pub(super) fn systems(results: &Results) -> Vec<System> {
    let measured = |system: &System| results.cells().any(|cell| cell.system == *system);
    System::ALL.into_iter().filter(measured).collect()
}

/// Capitalizes the first letter.
pub(super) fn capital(text: &str) -> String {
    let mut letters = text.chars();
    letters
        .next()
        .map(|first| first.to_uppercase().chain(letters).collect())
        .unwrap_or_default()
}

/// Formats microseconds with a suitable unit.
#[must_use]
pub(super) fn time(micros: f64) -> String {
    if micros < 10.0 {
        format!("{micros:.1} us")
    } else if micros < 1_000.0 {
        format!("{micros:.0} us")
    } else {
        format!("{:.1} ms", micros / 1_000.0)
    }
}

/// A whole number with commas.
#[must_use]
pub(super) fn thousands(number: f64) -> String {
    let digits = format!("{number:.0}");
    let mut out = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

/// Returns the whole report as JSON, including each turn of each round.
#[must_use]
pub(super) fn json(report: &Report, options: &Options) -> Value {
    let results = &report.results;
    let cells = results.cells().map(|cell| {
        let turns = results.turns(cell).iter().map(|turn| {
            json!({
                "per_second": turn.rate,
                "median_us": turn.median_us,
                "p99_us": turn.p99_us,
                "operations": turn.operations,
                "server_cpu_us": turn.server_cpu_us,
                "client_cpu_us": turn.client_cpu_us,
            })
        });
        json!({
            "system": cell.system.key(),
            "work": cell.work.key(),
            "connections": cell.connections,
            "rounds": turns.collect::<Vec<_>>(),
        })
    });
    let guarantees = systems(results).into_iter().map(|system| {
        let has = system.guarantees();
        json!({
            "system": system.key(),
            "title": system.title(),
            "durable": has.durable,
            "replicated": has.replicated,
            "survives_a_node": has.survives_a_node,
            "linearizable": has.linearizable,
            "fenced": has.fenced,
        })
    });
    let promises = report.verdicts.iter().map(|verdict| {
        json!({
            "what": verdict.what,
            "bound": verdict.limit_text(),
            "details": verdict.details,
            "measured": verdict.measured,
            "holds": verdict.holds(),
        })
    });
    json!({
        "machine": report.machine,
        "loads": report.loads,
        "versions": report.versions,
        "load_at_the_end": host::load(),
        "rounds": options.rounds,
        "seconds": options.time.as_secs_f64(),
        "guarantees": guarantees.collect::<Vec<_>>(),
        "promises": promises.collect::<Vec<_>>(),
        "cells": cells.collect::<Vec<_>>(),
    })
}

#[cfg(test)]
mod tests {
    use super::super::rows::ROWS;
    use super::super::trial::Trial;
    use super::*;

    #[test]
    fn numbers_and_times_are_written_for_people() {
        let shown: Vec<_> = [7.0, 999.4, 1_000.0, 1_234_567.0].map(thousands).into();
        assert_eq!(shown, ["7", "999", "1,000", "1,234,567"]);
        assert_eq!(
            (time(12.4), time(2_040.0)),
            ("12 us".to_owned(), "2.0 ms".to_owned())
        );
    }

    #[test]
    fn a_handover_is_compared_by_its_latency_and_not_by_its_rate() {
        let row = ROWS.iter().find(|row| row.key == "etcd-handover").unwrap();
        let turn = |median_us| Turn {
            rate: 6.0,
            median_us,
            ..Turn::default()
        };
        let mut trial = Trial::default();
        trial.results.add(row.cells()[0], turn(500.0));
        trial.results.add(row.cells()[1], turn(1_500.0));
        assert_eq!(row.unit.show(row.judge(&trial).unwrap().measured), "3.00");
        for (baseline_us, holds) in [(450.0, true), (350.0, false)] {
            trial.baseline = Results::default();
            trial.baseline.add(row.cells()[0], turn(baseline_us));
            assert_eq!(row.judge(&trial).unwrap().holds(), holds);
        }
    }

    #[test]
    fn a_ratio_fails_only_if_the_baseline_is_clearly_faster() {
        let row = ROWS.iter().find(|row| row.key == "poll").unwrap();
        let mut trial = Trial::default();
        assert!(row.judge(&trial).is_none());
        for (cell, rate) in row.cells().into_iter().zip([1_200.0, 2_000.0]) {
            let turn = Turn {
                rate,
                median_us: 900.0,
                p99_us: 4_000.0,
                operations: 10,
                server_cpu_us: rate,
                client_cpu_us: 25.0,
            };
            trial.results.add(cell, turn);
        }
        assert!(row.judge(&trial).unwrap().holds());
        for (rate, holds) in [(1_450.0, true), (1_775.0, false)] {
            trial.baseline = Results::default();
            trial.baseline.add(
                row.cells()[0],
                Turn {
                    rate,
                    ..Turn::default()
                },
            );
            assert_eq!(row.judge(&trial).unwrap().holds(), holds);
        }
        let report = Report {
            verdicts: Vec::from_iter(row.judge(&trial)),
            results: trial.results,
            ..Report::default()
        };
        let options: Options = clap::Parser::parse_from(["comparison"]);
        let text = markdown(&report, &options);
        let line = "| 64 | 1,200 / 2,000 | 900 us / 900 us | 4.0 ms / 4.0 ms | 120 us / 200 us | 2.5 us / 2.5 us \
                    | 0.60, **failed** | ≥ 0.71 |\n";
        assert!(text.contains(line), "{text}");
        let value = json(&report, &options);
        assert_eq!(value["cells"][0]["rounds"][0]["operations"], 10);
        assert_eq!(value["promises"][0]["holds"], false);
        assert_eq!(value["promises"][0]["bound"], "≥ 0.71");
    }
}
