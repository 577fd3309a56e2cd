//! Runs what the options select, and writes the report.

use std::fs;
use std::path::Path;
use std::process::ExitCode;

use super::options::Options;
use super::report::{self, Report};
use super::results::Cell;
use super::rows::{Figure, Group, ROWS, Row};
use super::servers::{Build, Starter};
use super::slow::Speed;
use super::{chart, failover, grants, memory, sustained, trial};
use crate::programs::{find, version};
use crate::progress::say;
use crate::{Error, host, stalls};

/// Prints the report, and writes it as Markdown, JSON and a chart. `files` is the default directory for data and reports.
/// The exit code tells whether every figure is within its limit.
///
/// # Errors
/// A system does not start, or sends an unexpected reply.
#[expect(clippy::print_stdout, reason = "the report is the output")]
pub fn main(options: &Options, files: &Path) -> Result<ExitCode, Error> {
    if !options.bench {
        return Ok(ExitCode::SUCCESS);
    }
    let data = options.dir.as_deref().unwrap_or(files);
    let starter = Starter::new(options, data)?;
    host::finish_writes()?;
    let mut report = Report {
        machine: host::describe(),
        versions: [("Redis", "redis-server"), ("etcd", "etcd")]
            .map(|(name, program)| format!("{name} {}", version(program)))
            .into(),
        ..Report::default()
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let measured = if let Some(system) = options.sustained() {
        runtime.block_on(sustained::run(&starter, options, system, &mut report))
    } else if !options.grants.is_empty() {
        runtime
            .block_on(grants::run(&starter, options))
            .map(|table| report.appendix = table)
    } else if options.stalls {
        stalls::run(data, options.rounds).map(|table| report.appendix = table)
    } else if let Some(cells) = options.combinations() {
        runtime.block_on(combinations(&starter, options, cells, &mut report))
    } else {
        runtime.block_on(rows(&starter, options, &mut report))
    };
    // Rows that finished before an error are still shown.
    let text = report::markdown(&report, options);
    print!("{text}");
    measured?;
    let out = options.out.clone().unwrap_or_else(|| files.join("comparison"));
    fs::create_dir_all(&out)?;
    fs::write(out.join("comparison.md"), text)?;
    let json = serde_json::to_string_pretty(&report::json(&report, options))?;
    fs::write(out.join("comparison.json"), json)?;
    fs::write(out.join("comparison.svg"), chart::svg(&report.results))?;
    say(format_args!("report written to {}", out.display()));
    let is_met = report.verdicts.iter().all(report::Verdict::holds);
    Ok(if is_met {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

async fn rows(starter: &Starter, options: &Options, report: &mut Report) -> Result<(), Error> {
    let rows = options.rows();
    for row in &rows {
        say(format_args!(
            "{}: {}",
            row.names().last().unwrap_or_default(),
            row.what
        ));
        if let Some(missing) = row.programs().into_iter().find(|program| find(program).is_none()) {
            report.appendix += &format!("\nSkipped \"{}\": `{missing}` is not on the PATH.\n", row.what);
            continue;
        }
        match row.figure {
            Figure::Ratio(..) | Figure::LatencyRatio(..) | Figure::Latency(_) => {
                rounds(starter, options, row, report).await?
            }
            // One measurement serves both memory rows.
            Figure::ReturnedMemory if rows.iter().any(|row| row.figure == Figure::LeaseMemory) => {}
            Figure::LeaseMemory | Figure::ReturnedMemory => {
                report.verdicts.extend(memory::run(starter, &rows).await?)
            }
            Figure::Failover(system, callers) => {
                let verdict = failover::run(starter, row, system, callers, options.rounds).await?;
                report.verdicts.push(verdict);
            }
        }
        report.loads.push(host::load());
    }
    Ok(())
}

async fn rounds(starter: &Starter, options: &Options, row: &Row, report: &mut Report) -> Result<(), Error> {
    let speed = if row.group == Group::Slow {
        Speed::Slow
    } else {
        Speed::Native
    };
    let cells = row.cells();
    // Only the first cell has a baseline. The current build runs between the two that it is compared with.
    let mut order = with_builds(starter, &cells);
    order.retain(|(cell, build)| *build == Build::Current || Some(cell) == cells.first());
    let trial = trial::run(starter, options, order, speed).await?;
    report.verdicts.extend(row.judge(&trial));
    if speed == Speed::Native {
        report.results.merge(&trial.results);
    }
    Ok(())
}

async fn combinations(
    starter: &Starter,
    options: &Options,
    mut cells: Vec<Cell>,
    report: &mut Report,
) -> Result<(), Error> {
    // The report's first line names the programs that are missing.
    cells.retain(|cell| {
        cell.system
            .program()
            .is_none_or(|program| find(program).is_some())
    });
    if cells.is_empty() {
        return Err("no selected system is installed and can run a selected workload; see --help".into());
    }
    say(format_args!(
        "{} combinations, {} rounds",
        cells.len(),
        options.rounds
    ));
    let trial = trial::run(starter, options, with_builds(starter, &cells), Speed::Native).await?;
    let rows = ROWS.iter().filter(|row| row.group != Group::Slow);
    report.verdicts.extend(rows.filter_map(|row| row.judge(&trial)));
    report.appendix = report::combinations("All combinations", &trial.results);
    if options.baseline.is_some() {
        report.appendix += &report::combinations("Baseline", &trial.baseline);
    }
    report.results = trial.results;
    Ok(())
}

fn with_builds(starter: &Starter, cells: &[Cell]) -> Vec<(Cell, Build)> {
    let builds = |&cell: &Cell| {
        starter
            .builds(cell.system)
            .iter()
            .map(move |build| (cell, *build))
    };
    cells.iter().flat_map(builds).collect()
}
