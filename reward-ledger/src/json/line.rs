//! One line of a JSON lines file.

use super::fields::{BadField, Fields};

/// Parses a line, with errors in terms of a file and not of a request body.
pub(crate) fn read_line(text: &str) -> Result<Fields, BadField> {
    Fields::parse(text.as_bytes()).map_err(|bad| {
        if bad.field != "body" {
            return bad;
        }
        let cause = bad.problem.replace(" at line 1 column ", " at column ");
        BadField::new("JSON", format!("{cause}; each line must be one JSON object"))
    })
}
