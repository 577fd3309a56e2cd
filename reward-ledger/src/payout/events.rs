//! The event ids that a payout's author has named.
//!
//! A spreadsheet can turn an id into another valid one, which would pay every row again. It cannot change a command.

use std::collections::BTreeMap;

use unicode_normalization::UnicodeNormalization as _;

use super::PayoutOptions;
use crate::table::trimmed;

pub(super) struct NamedEvents<'a> {
    /// By their [`composed`] form.
    ids: BTreeMap<String, &'a str>,
    prefixes: Vec<String>,
}

impl<'a> NamedEvents<'a> {
    pub(super) fn of(options: &'a PayoutOptions) -> Result<Self, String> {
        for prefix in &options.event_prefixes {
            check_prefix(prefix).map_err(|why| format!("--event-prefix {prefix:?}: {why}"))?;
        }
        let ids = options.events.iter().map(|id| trimmed(id));
        Ok(Self {
            ids: ids.map(|id| (composed(id), id)).collect(),
            prefixes: options.event_prefixes.iter().map(|it| composed(it)).collect(),
        })
    }

    /// The id of every row in a file without an event column.
    pub(super) fn only(&self) -> Option<&'a str> {
        let is_alone = self.ids.len() == 1 && self.prefixes.is_empty();
        self.ids.values().next().copied().filter(|_| is_alone)
    }

    /// Accepts every id if none is named. Such a payout can be checked, but not paid.
    pub(super) fn check(&self, id: &str) -> Result<(), &'static str> {
        let id = composed(id);
        if self.ids.contains_key(&id) || (self.ids.is_empty() && self.prefixes.is_empty()) {
            return Ok(());
        }
        let rests = self.prefixes.iter().filter_map(|prefix| id.strip_prefix(prefix));
        match rests.min_by_key(|rest| rest.len()) {
            Some(rest) if rest.is_ascii() && !rest.contains('?') => Ok(()),
            Some(_) => Err(
                "must be ASCII without `?` after its prefix, because a wrong encoding changes other characters; name \
                 the ids that the file's author states with --event or --event-file",
            ),
            None => Err(
                "is not among the named event ids, so a spreadsheet may have changed it; check the cell and the \
                 command with the file's author",
            ),
        }
    }
}

/// `é` can be one character or two. A reader cannot tell them apart, and the ledger does not.
fn composed(text: &str) -> String {
    text.nfc().collect()
}

/// No spreadsheet takes text with such a start for a number or a date.
pub(crate) fn check_prefix(prefix: &str) -> Result<(), &'static str> {
    match prefix.starts_with(char::is_alphabetic) && prefix.ends_with(':') {
        true => Ok(()),
        false => Err("must start with a letter and end in `:`"),
    }
}
