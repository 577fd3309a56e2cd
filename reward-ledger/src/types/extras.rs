//! The optional parts of a claim.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{ClaimField, InvalidField, OrderedCost, check_length, check_text};
use crate::limits::{BUNDLE_ITEMS_MAX, METADATA_BYTES_MAX, METADATA_ENTRIES_MAX, SOURCE_KEY_BYTES_MAX};

#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent flags")]
pub(crate) struct Extras {
    pub(crate) source_key: Option<String>,
    /// The source key pays for this event or bundle only.
    pub(crate) source_once: bool,
    pub(crate) metadata: BTreeMap<String, String>,
    /// The claim's position in its bundle, from 1, and the bundle's size.
    pub(crate) bundle: Option<(u8, u8)>,
    pub(crate) spend: Option<SpendPart>,
    /// Only in a request, whose costs then list the items that may pay. The store replaces them with the split.
    pub(crate) ordered_cost: Option<Arc<OrderedCost>>,
    /// Only in a request: the event id may be random.
    pub(crate) allows_random_look: bool,
}

/// The role of an entry that only a wallet can apply. Receipts store the discriminant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SpendPart {
    /// The player pays the amount.
    Cost = 1,
    /// The player receives the amount.
    Item = 2,
    /// A partial refund takes the amount back. Releases before 0.8.0 refuse the receipt, as they would void its purchase wrongly.
    Refund = 3,
}

impl SpendPart {
    /// The part with this discriminant.
    pub(crate) fn numbered(number: i16) -> Option<Self> {
        [Self::Cost, Self::Item, Self::Refund]
            .into_iter()
            .find(|part| *part as i16 == number)
    }
}

impl Extras {
    pub(crate) fn check(&self) -> Result<(), InvalidField> {
        if let Some(key) = &self.source_key {
            check_source_key(key)?;
        } else if self.source_once {
            return Err(InvalidField::Format {
                what: "source_once",
                problem: "requires a source key",
            });
        }
        if self.metadata.len() > METADATA_ENTRIES_MAX {
            return Err(InvalidField::Count {
                what: "metadata",
                max: METADATA_ENTRIES_MAX,
                count: self.metadata.len(),
            });
        }
        let mut bytes = 0;
        for (key, value) in &self.metadata {
            check_text("metadata key", 1, METADATA_BYTES_MAX, key)?;
            check_text("metadata value", 0, METADATA_BYTES_MAX, value)?;
            bytes += key.len() + value.len();
        }
        check_length("metadata", 0, METADATA_BYTES_MAX, bytes)?;
        match self.bundle {
            Some((position, size)) if size > BUNDLE_ITEMS_MAX || !(1..=size).contains(&position) => {
                Err(InvalidField::Format {
                    what: "bundle position",
                    problem: "is out of range",
                })
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Whether the claim is an item of a bundle other than the first. The ledger derived its event id.
    pub(crate) fn is_later_item(&self) -> bool {
        self.bundle.is_some_and(|(position, _)| position > 1)
    }

    /// The fields in which a repeated claim contradicts this grant. Metadata may differ, and the source key may be omitted.
    pub(crate) fn contradicted_by(&self, repeat: &Self) -> impl Iterator<Item = ClaimField> + use<> {
        let source = repeat.source_key.is_some() && repeat.source_key != self.source_key;
        [
            (source, ClaimField::SourceKey),
            (repeat.bundle != self.bundle, ClaimField::Bundle),
        ]
        .into_iter()
        .filter_map(|(differs, field)| differs.then_some(field))
    }
}

/// Whitespace is refused because a padded key would be redeemed again.
pub(crate) fn check_source_key(key: &str) -> Result<(), InvalidField> {
    let what = "source key";
    check_length(what, 1, SOURCE_KEY_BYTES_MAX, key.len())?;
    match key.chars().find(|c| !c.is_ascii_graphic()) {
        Some(found) => Err(InvalidField::Character { what, found }),
        None => Ok(()),
    }
}
