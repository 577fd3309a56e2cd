//! Prints results as text or as JSON.

use std::error::Error;
use std::io::Write as _;

use lease_process::output::Log;
use serde_json::Value;

pub(super) use crate::types::counted;
use crate::types::spelling;

/// A line for people who wait: on the error output, so that it is not in anybody's JSON.
pub(super) fn say_progress(line: &str) {
    // Nobody may be there to read it.
    let _gone = Log::Queued.write(format!("{}\n", printable_lines(line)).as_bytes());
}

/// Text from a file or a request as one line that a terminal shows and does not obey.
pub(super) fn printable(text: &str) -> String {
    let mut line = String::with_capacity(text.len());
    for c in text.chars() {
        let is_hidden = spelling::is_invisible(c) && !spelling::is_joiner(c);
        match c.is_control() || is_hidden || matches!(c, '\u{2028}' | '\u{2029}') {
            true => line.extend(c.escape_default()),
            false => line.push(c),
        }
    }
    line
}

/// Like [`printable`], but keeps the line breaks. Text that may have its own must be made printable first.
pub(super) fn printable_lines(text: &str) -> String {
    Vec::from_iter(text.split('\n').map(printable)).join("\n")
}

/// A warning on the error output.
pub(super) fn say_warning(warning: &str) {
    say_progress(&format!("warning: {}", printable(warning)));
}

/// An error with its causes.
pub(super) fn say_error(error: &dyn Error) {
    say_progress(&format!("reward-ledger: {}", lease_core::error_chain(error)));
}

/// Returns a callback that takes the total of rows done, and prints it once it has grown by at least `rows`.
pub(super) fn progress_every(rows: u64) -> impl FnMut(u64) {
    let mut next = rows;
    move |done| {
        if done >= next {
            say_progress(&format!("{done} rows"));
            next = done.saturating_add(rows);
        }
    }
}

/// A string field of a JSON object, or nothing.
pub(super) fn text<'a>(object: &'a Value, field: &str) -> &'a str {
    object.get(field).and_then(Value::as_str).unwrap_or_default()
}

/// The elements of an array field of a JSON object.
pub(super) fn list<'a>(object: &'a Value, field: &str) -> impl Iterator<Item = &'a Value> + use<'a> {
    object.get(field).and_then(Value::as_array).into_iter().flatten()
}
