//! A bar chart of a run that fits a phone screen, with a bar for each workload, system and number of callers.
//!
//! The embedded stores need no round trip to a server, and would dwarf all other bars. The scale therefore fits the
//! longest of the others, and a longer bar is visibly truncated.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use super::report::{capital, systems, thousands, time};
use super::results::{Cell, Results};
use super::systems::System;
use super::work::Work;

/// In SVG units, which are pixels unless the screen is narrower.
const WIDTH: f64 = 480.0;
const MARGIN: f64 = 14.0;
/// The left edge of the bars, after the number of callers.
const BARS: f64 = 44.0;
/// The space for the figure after each bar.
const FIGURE_WIDTH: f64 = 64.0;
const BAR_HEIGHT: f64 = 9.0;
const BAR_STEP: f64 = 11.0;
const LINE: f64 = 15.0;

const STYLE: &str = ".title{font-size:16px;font-weight:700}.head{font-size:13px;font-weight:700}.end{text-anchor:end}\
                     .quiet{fill:#5c6570}.small{font-size:10px}.cut{stroke:#fff;stroke-width:2}";

/// The chart, as one SVG document.
#[must_use]
pub(super) fn svg(results: &Results) -> String {
    let mut chart = Chart::default();
    chart.line(22.0, "title", "Operations per second");
    let counts: Vec<String> = connections(results).iter().map(ToString::to_string).collect();
    chart.line(
        18.0,
        "quiet",
        &format!("{} concurrent clients; median of all rounds.", counts.join(", ")),
    );
    chart.line(LINE, "quiet", "Higher is better. A broken bar exceeds the scale.");
    chart.line(26.0, "head", "Where an acknowledged write is stored");
    for system in systems(results) {
        chart.line(LINE, "", system.title());
        chart.text(WIDTH - MARGIN, "quiet end", system.kept());
    }
    for work in Work::ALL {
        chart.work(results, work);
    }
    let height = chart.y + MARGIN;
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {height}\" width=\"{WIDTH}\" \
         style=\"max-width:100%;height:auto\" font-family=\"system-ui,sans-serif\" font-size=\"12\">\n<style>{STYLE}</style>\n\
         <rect width=\"{WIDTH}\" height=\"{height}\" fill=\"#fff\"/>\n{}</svg>\n",
        chart.body
    )
}

/// The numbers of clients that were measured.
fn connections(results: &Results) -> BTreeSet<usize> {
    results.cells().map(|cell| cell.connections).collect()
}

/// A drawing that grows downwards.
#[derive(Default)]
struct Chart {
    body: String,
    /// The baseline of the last line.
    y: f64,
}

impl Chart {
    fn work(&mut self, results: &Results, work: Work) {
        // Handovers are sequential, so show their latency instead of their rate.
        let figure = |cell| match work.is_handover() {
            true => results.median_of(cell, |turn| turn.median_us),
            false => results.rate(cell),
        };
        let rows: Vec<(System, Vec<(usize, f64)>)> = systems(results)
            .into_iter()
            .map(|system| {
                let bars = connections(results).into_iter().filter_map(|connections| {
                    let cell = Cell {
                        work,
                        connections,
                        system,
                    };
                    Some((connections, figure(cell)?))
                });
                (system, bars.collect())
            })
            .filter(|(_, bars): &(_, Vec<_>)| !bars.is_empty())
            .collect();
        if rows.is_empty() {
            return;
        }
        let longest = longest(rows.iter().filter(|(system, _)| !system.is_embedded()))
            .or_else(|| longest(rows.iter()))
            .unwrap_or(1.0);
        self.line(32.0, "head", &capital(work.title()));
        if work.is_handover() {
            self.line(LINE, "quiet", "Median latency; lower is better.");
        }
        for (system, bars) in rows {
            self.line(20.0, "", system.title());
            self.y += 4.0;
            for (shade, (connections, figure)) in bars.into_iter().enumerate() {
                let words = match work.is_handover() {
                    true => time(figure),
                    false => thousands(figure),
                };
                self.bar(
                    &connections.to_string(),
                    figure / longest,
                    colour(system, shade),
                    &words,
                );
            }
        }
    }

    fn bar(&mut self, label: &str, part: f64, colour: &str, figure: &str) {
        let room = WIDTH - BARS - MARGIN - FIGURE_WIDTH;
        let (top, width) = (self.y, (room * part.min(1.0)).max(1.0));
        let end = BARS + width;
        let _ = writeln!(
            self.body,
            "<rect x=\"{BARS}\" y=\"{top}\" width=\"{width:.1}\" height=\"{BAR_HEIGHT}\" fill=\"{colour}\"/>"
        );
        if part > 1.0 {
            let (left, right, bottom) = (end - 14.0, end - 9.0, top + BAR_HEIGHT + 1.0);
            let _ = writeln!(
                self.body,
                "<path class=\"cut\" d=\"M{left:.1} {bottom}l5 -11M{right:.1} {bottom}l5 -11\"/>"
            );
        }
        self.y = top + BAR_HEIGHT - 1.0;
        self.text(BARS - 5.0, "small end", label);
        self.text(end + 5.0, "small", figure);
        self.y = top + BAR_STEP;
    }

    /// Moves down by `step`, and writes at the left margin.
    fn line(&mut self, step: f64, class: &str, words: &str) {
        self.y += step;
        self.text(MARGIN, class, words);
    }

    /// The chart's labels need no escaping, because none contains `<`, `>` or `&`.
    fn text(&mut self, x: f64, class: &str, words: &str) {
        let y = self.y;
        let _ = writeln!(
            self.body,
            "<text x=\"{x:.1}\" y=\"{y}\" class=\"{class}\">{words}</text>"
        );
    }
}

fn longest<'a>(rows: impl Iterator<Item = &'a (System, Vec<(usize, f64)>)>) -> Option<f64> {
    let figures = rows.flat_map(|(_, bars)| bars.iter().map(|(_, figure)| *figure));
    figures.reduce(f64::max).filter(|longest| *longest > 0.0)
}

/// The more callers, the darker.
fn colour(system: System, shade: usize) -> &'static str {
    let shades = if system.is_ours() {
        ["#a9cbee", "#5b9bd8", "#1f5f9f"]
    } else {
        ["#cfd4da", "#9aa3ad", "#5f6872"]
    };
    shades.get(shade).copied().unwrap_or("#1f2937")
}

#[cfg(test)]
mod tests {
    use super::super::work::Turn;
    use super::*;

    #[test]
    fn the_longest_bar_over_a_connection_fills_the_room_and_a_longer_one_is_cut() {
        let mut results = Results::default();
        for (system, rate) in [
            (System::EmbeddedMemory, 90_000.0),
            (System::OneNode, 2_000.0),
            (System::Etcd, 500.0),
        ] {
            let cell = Cell {
                work: Work::Acquire,
                connections: 64,
                system,
            };
            let turn = Turn {
                rate,
                ..Turn::default()
            };
            results.add(cell, turn);
        }
        let chart = svg(&results);
        assert_eq!(chart.matches("width=\"358.0\"").count(), 2, "{chart}");
        assert!(chart.contains("width=\"89.5\"") && chart.matches("class=\"cut\"").count() == 1);
        assert!(chart.contains(">90,000<") && chart.ends_with("</svg>\n"));
        let words = System::ALL.map(System::title).into_iter();
        for words in words
            .chain(System::ALL.map(System::kept))
            .chain(Work::ALL.map(Work::title))
        {
            assert!(!words.contains(['<', '>', '&']), "{words} needs escapes");
        }
    }
}
