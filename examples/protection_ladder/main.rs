//! Runs ten ways to protect a reward, from a plain Redis lock to a ledger with an outbox, against twelve faults.
//!
//! `cargo run --release -p examples --example protection_ladder -- --html ladder.html`
//!
//! The example starts private instances of the installed Redis and PostgreSQL. The lease store and a sled ledger run in
//! this process. Worker A is a thread with its own runtime, so it can be paused as a whole. Rungs 1 to 5 write to an
//! in-memory table without constraints. Durations are scaled to a tenth; `--scale 1` runs them at full length.

#![expect(clippy::print_stdout, reason = "an example speaks to whoever runs it")]

mod books;
mod counts;
mod facts;
mod json;
mod ladder;
mod link;
mod lock;
mod matrix;
mod outside;
mod page;
mod pause;
mod rung;
mod scenario;
mod scenes;
mod servers;
mod stage;
#[cfg(test)]
mod tests;
mod timeline;
mod times;
mod worker;

use std::error::Error;
use std::io::{IsTerminal as _, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;

use crate::ladder::{Run, climb};
use crate::rung::Rung;
use crate::scenario::Scenario;
use crate::times::Times;

/// What the ladder fails with where it cannot be run.
type Failure = Box<dyn Error + Send + Sync>;

/// Runs ten ways to protect a reward against twelve faults and counts the failures.
#[derive(Debug, Parser)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "they are switches of a command line"
)]
#[command(name = "protection_ladder")]
struct Arguments {
    /// Scale factor for all durations, from 0.03 to 1 (a TTL of 3 s).
    #[arg(long, default_value_t = 0.1, value_parser = scale)]
    scale: f64,
    /// Run only these rungs and scenarios, such as `1,10` or `6,paused-holder`.
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// Print JSON instead of the matrix.
    #[arg(long)]
    json: bool,
    /// Print the matrix as Markdown.
    #[arg(long, conflicts_with = "json")]
    markdown: bool,
    /// Write an HTML report with a timeline of each race.
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
}

fn scale(text: &str) -> Result<f64, String> {
    let scale: f64 = text.parse().map_err(|_| "expected a number".to_owned())?;
    if (Times::SCALE_MIN..=Times::SCALE_MAX).contains(&scale) {
        return Ok(scale);
    }
    Err(format!(
        "must be between {} and {}",
        Times::SCALE_MIN,
        Times::SCALE_MAX
    ))
}

/// What `--only` asks for.
fn chosen(only: &[String]) -> Result<(Vec<Rung>, Vec<Scenario>), Failure> {
    let (mut rungs, mut scenarios) = (Vec::new(), Vec::new());
    for word in only {
        let rung = Rung::ALL
            .into_iter()
            .find(|rung| rung.number().to_string() == *word);
        let scenario = Scenario::ALL
            .into_iter()
            .find(|scenario| scenario.name() == word || scenario.id().eq_ignore_ascii_case(word));
        if rung.is_none() && scenario.is_none() {
            let names = Scenario::ALL.map(Scenario::name).join(", ");
            return Err(format!("--only {word}: expected a rung from 1 to 10 or one of {names}").into());
        }
        rungs.extend(rung);
        scenarios.extend(scenario);
    }
    if rungs.is_empty() {
        rungs.extend(Rung::ALL);
    }
    if scenarios.is_empty() {
        scenarios.extend(Scenario::ALL);
    }
    Ok((rungs, scenarios))
}

#[tokio::main]
async fn main() -> Result<ExitCode, Failure> {
    let arguments = Arguments::parse();
    let (rungs, scenarios) = chosen(&arguments.only)?;
    let times = Times {
        scale: arguments.scale,
    };
    let run = climb(&rungs, &scenarios, times, show_progress).await?;
    if let Some(file) = &arguments.html {
        std::fs::write(file, page::draw(&run)).map_err(|error| format!("{}: {error}", file.display()))?;
    }
    if arguments.json {
        println!("{}", json::of(&run));
    } else if arguments.markdown {
        println!("{}", matrix::markdown(&run));
    } else {
        println!("{}", matrix::text(&run));
        if let Some(file) = &arguments.html {
            println!("Timelines written to {}", file.display());
        }
    }
    Ok(if surprises(&run).is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// Where the run did not show what is claimed of a rung.
fn surprises(run: &Run) -> Vec<String> {
    let is_one = |cell: &&ladder::Cell| !facts::fact(cell.rung, cell.scenario).is_shown_by(cell.counts);
    let told = |cell: &ladder::Cell| {
        format!(
            "rung {} in {}: expected {:?}, got {}",
            cell.rung.number(),
            cell.scenario.name(),
            facts::fact(cell.rung, cell.scenario),
            cell.counts
        )
    };
    run.cells.iter().filter(is_one).map(told).collect()
}

/// A line that is overwritten, where somebody watches.
fn show_progress(done: usize, all: usize) {
    let mut out = std::io::stderr();
    if out.is_terminal() {
        let end = if done == all { "\r\x1b[K" } else { "" };
        // Nobody misses it.
        let _ = write!(out, "\r{done} of {all}{end}").and_then(|()| out.flush());
    }
}
