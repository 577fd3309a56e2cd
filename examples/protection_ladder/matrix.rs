//! The matrix: scenarios by rungs, as text and as Markdown, and why each rung that fails fails.

use std::fmt::Write as _;

use crate::facts::why;
use crate::ladder::Run;
use crate::rung::Rung;
use crate::scenario::Scenario;
use crate::surprises;

/// Characters of a scenario's name.
const NAME_WIDTH: usize = 21;
/// Characters of a cell.
const CELL_WIDTH: usize = 5;

const LEGEND: &str = "N: duplicate effects   -N: lost effects   ?N: valid callers left without a receipt";

/// For a terminal.
pub(crate) fn text(run: &Run) -> String {
    let mut out = String::new();
    let mut line = |text: String| {
        let written = writeln!(out, "{}", text.trim_end());
        debug_assert!(written.is_ok(), "writing to a string cannot fail");
    };
    let heading: String = run
        .rungs
        .iter()
        .map(|rung| format!("{:>CELL_WIDTH$}", rung.number()))
        .collect();
    line(format!("{:NAME_WIDTH$}{heading}", "scenario / rung"));
    for &scenario in &run.scenarios {
        let cells: String = cells(run, scenario)
            .map(|cell| format!("{cell:>CELL_WIDTH$}"))
            .collect();
        line(format!("{:NAME_WIDTH$}{cells}", scenario.name()));
    }
    line(String::new());
    line(LEGEND.to_owned());
    line(format!(
        "Lock TTL: {} ms ({} ms on rung 3). Counts come from the tables and downstream records of this \
         run.",
        run.times.ttl().as_millis(),
        run.times.long_ttl().as_millis()
    ));
    line(String::new());
    for &scenario in &run.scenarios {
        line(format!("{:NAME_WIDTH$}{}", scenario.name(), scenario.title()));
    }
    for &rung in &run.rungs {
        let reasons = reasons(run, rung);
        line(String::new());
        line(format!("{}. {}", rung.number(), rung.name()));
        if reasons.is_empty() {
            line("    No failures.".to_owned());
        }
        for (scenarios, reason) in reasons {
            line(format!("    {scenarios}:\n        {reason}"));
        }
    }
    out + &warnings(run)
}

/// Rungs that could not run, and results that were not expected.
fn warnings(run: &Run) -> String {
    let skipped = run.skipped.iter().map(|(rung, reason)| {
        format!(
            "\n!!! SKIPPED: rung {} ({}): {reason}\n",
            rung.number(),
            rung.name()
        )
    });
    let surprises = surprises(run)
        .into_iter()
        .map(|surprise| format!("\n*** Unexpected result: {surprise}\n"));
    skipped.chain(surprises).collect()
}

/// For a document.
pub(crate) fn markdown(run: &Run) -> String {
    let mut out = String::new();
    let mut line = |text: String| {
        let written = writeln!(out, "{text}");
        debug_assert!(written.is_ok(), "writing to a string cannot fail");
    };
    let numbers: Vec<_> = run.rungs.iter().map(|rung| rung.number().to_string()).collect();
    line(format!("| Scenario | Fault | {} |", numbers.join(" | ")));
    line(format!("|---|---|{}", "---:|".repeat(numbers.len())));
    for &scenario in &run.scenarios {
        let cells: Vec<_> = cells(run, scenario).collect();
        line(format!(
            "| {} | {} | {} |",
            scenario.name(),
            scenario.title(),
            cells.join(" | ")
        ));
    }
    out + &warnings(run)
}

fn cells(run: &Run, scenario: Scenario) -> impl Iterator<Item = String> {
    run.rungs.iter().map(move |&rung| {
        run.cell(rung, scenario)
            .map_or_else(|| "?".to_owned(), |cell| cell.counts.short())
    })
}

/// Each reason with the scenarios that it is for.
fn reasons(run: &Run, rung: Rung) -> Vec<(String, &'static str)> {
    let mut reasons: Vec<(String, &'static str)> = Vec::new();
    let cells = run
        .cells
        .iter()
        .filter(|cell| cell.rung == rung && !cell.counts.are_zero());
    for cell in cells {
        let Some(reason) = why(rung, cell.scenario) else {
            continue;
        };
        match reasons.iter_mut().find(|(_, known)| *known == reason) {
            Some((scenarios, _)) => {
                scenarios.push_str(", ");
                scenarios.push_str(cell.scenario.name());
            }
            None => reasons.push((cell.scenario.name().to_owned(), reason)),
        }
    }
    reasons
}
