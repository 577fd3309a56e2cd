//! The commands with which support and finance answer their questions.

mod december;
mod events;
mod history;
mod reconcile;
mod resolve;

use crate::program::Exit;

/// The lines of a command's CSV, without the header.
#[track_caller]
fn csv_rows(exit: &Exit) -> Vec<&str> {
    assert!(exit.stdout.starts_with('\u{feff}'), "{exit:#?}");
    exit.stdout.lines().skip(1).collect()
}

#[track_caller]
fn fails(exit: &Exit, code: i32, words: &str) {
    assert!(
        exit.code == Some(code) && exit.stderr.contains(words),
        "{words:?}: {exit:#?}"
    );
}
