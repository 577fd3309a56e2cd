//! Refuses ids such as `purchase:null`, under which different rewards would count as one. `reward_check_complete` has the
//! same rules in SQL.

use super::{Claim, ClaimField, InvalidField};

impl Claim {
    /// The field that a grant would be refused for, with its value. A claim may have no item.
    pub(crate) fn incomplete_field(&self) -> Option<(ClaimField, &str)> {
        let (event, item) = (self.event.as_str(), self.item.as_str());
        let may_be_random = || {
            self.extras.allows_random_look
                || self.extras.source_once
                || self.event.not_random_for(self.player).is_err()
        };
        if check_complete("the event id", event).is_err()
            || (check_complete_parts(event, &self.player.to_string()).is_err() && !may_be_random())
        {
            return Some((ClaimField::Event, event));
        }
        if !item.is_empty() && check_item_name(item).is_err() {
            return Some((ClaimField::Item, item));
        }
        let key = self.extras.source_key.as_deref()?;
        let is_incomplete = check_complete("the source key", key).is_err();
        is_incomplete.then_some((ClaimField::SourceKey, key))
    }
}

/// The rules for every event id and source key.
pub(crate) fn check_complete(what: &'static str, id: &str) -> Result<(), InvalidField> {
    let ends_a_part = |word| {
        around(id, word).any(|(before, after)| {
            !before.ends_with(|c: char| c.is_ascii_alphanumeric())
                && (after.is_empty() || after.starts_with(':'))
        })
    };
    let is_missing = id.starts_with(':')
        || id.ends_with(':')
        || around(id, "undefined")
            .any(|(before, after)| !before.ends_with(is_letter) && !after.starts_with(is_letter))
        || ["NaN", "null", "NULL", "None", "<nil>"]
            .into_iter()
            .any(ends_a_part);
    if is_missing { Err(missing(what)) } else { Ok(()) }
}

/// The further rules for an event id that is not random. A random id, or the player's own, could match them by chance.
pub(crate) fn check_complete_parts(event: &str, player: &str) -> Result<(), InvalidField> {
    let id = event.replace(player, "0");
    let precedes_a_number = |word| {
        around(&id, word).any(|(before, after)| {
            let gap = after.split(is_letter).next().unwrap_or_default();
            let has_number = gap.chars().skip(1).any(|c| c.is_ascii_digit());
            !before.ends_with(is_letter) && !gap.is_empty() && (gap == after || has_number)
        })
    };
    let is_missing = id.split(':').any(|part| part.ends_with(['-', '_', '/', '#']))
        || ["NaN", "null"].into_iter().any(precedes_a_number);
    if is_missing {
        Err(missing("the event id"))
    } else {
        Ok(())
    }
}

/// A spend's id may be random, but not a bare prefix such as `order-`.
pub(crate) fn check_spend_event(event: &str) -> Result<(), InvalidField> {
    let is_prefix = |text: &str| text.chars().all(|c| c.is_ascii_lowercase() || ":_/-".contains(c));
    match event.strip_suffix(['-', '_', '/', '#']).is_some_and(is_prefix) {
        true => Err(missing("the event id")),
        false => Ok(()),
    }
}

pub(crate) fn check_item_name(item: &str) -> Result<(), InvalidField> {
    match item {
        "" | "undefined" => Err(missing("the item name")),
        _ => Ok(()),
    }
}

/// The text before and after each occurrence of `word`.
fn around<'a>(text: &'a str, word: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
    // `contains` is much faster than preparing a search, and few ids have such a word.
    let found = text.contains(word).then(|| text.match_indices(word));
    found
        .into_iter()
        .flatten()
        .map(|(at, word)| (text.split_at(at).0, text.split_at(at + word.len()).1))
}

const fn is_letter(c: char) -> bool {
    c.is_ascii_alphabetic()
}

const fn missing(what: &'static str) -> InvalidField {
    let problem = "seems to be built from a missing value; check the variables in it";
    InvalidField::Format { what, problem }
}
