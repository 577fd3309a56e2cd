//! Finds a payout's columns in its table.

use super::PayoutOptions;
use super::events::NamedEvents;
use crate::limits::BUNDLE_ITEMS_MAX;
use crate::table::{Column, Header, NoHeader, Table, is_named, trimmed};
use crate::types::Item;

pub(super) const COLUMNS: [&str; 4] = ["player_id", "reward_event_id", "item", "amount"];

/// Where the parts of a reward are. A column whose value is an option may be absent.
pub(super) struct Layout {
    pub(super) header: Header,
    pub(super) player: Option<usize>,
    pub(super) event: Option<usize>,
    pub(super) amounts: Amounts,
}

pub(super) enum Amounts {
    /// Each row names its item.
    Single {
        item: Option<usize>,
        amount: Option<usize>,
    },
    /// Each item has a column. They are in the order of a bundle.
    Bundle(Vec<(Item, Option<usize>)>),
}

impl Layout {
    pub(super) fn find(
        table: &mut Table<'_>,
        options: &PayoutOptions,
        events: &NamedEvents<'_>,
    ) -> Result<Self, String> {
        let [player, event, item, amount] = names(options)?;
        let bundle = bundle_columns(options)?;
        // If a mistyped name went unnoticed, the column's cells would not be checked.
        let needs_event = events.only().is_none() || event != "reward_event_id";
        let mut wanted = vec![(player, true), (event, needs_event)];
        match bundle.is_empty() {
            true => wanted.extend([(item, options.item.is_none()), (amount, true)]),
            false => wanted.extend(bundle.iter().map(|(_, name)| (*name, true))),
        }
        let columns = Vec::from_iter(
            wanted
                .into_iter()
                .map(|(name, is_needed)| Column { name, is_needed }),
        );
        for Column { name, .. } in &columns {
            if columns.iter().filter(|other| is_named(name, other.name)).count() > 1 {
                return Err(format!("{name:?} cannot be two columns"));
            }
        }
        let header = table.header(&columns).map_err(|error| match error {
            NoHeader::Unreadable(problem) => problem,
            NoHeader::Lacks(names) => format!(
                "no header row has the column {}; name the file's columns as in --column player_id=NAME or \
                 --bundle-column ITEM=NAME, or give exactly one --event or --item for all rows, without a --column for it",
                names.join(" or "),
            ),
        })?;
        let mut places = header.places.clone().into_iter();
        let mut next = || places.next().flatten();
        let (player, event) = (next(), next());
        let amounts = match bundle.is_empty() {
            true => Amounts::Single {
                item: next(),
                amount: next(),
            },
            false => Amounts::Bundle(bundle.into_iter().map(|(item, _)| (item, next())).collect()),
        };
        Ok(Self {
            header,
            player,
            event,
            amounts,
        })
    }
}

/// The names that [`COLUMNS`] have in the file.
fn names(options: &PayoutOptions) -> Result<[&str; 4], String> {
    let mut names = COLUMNS;
    for (column, name) in &options.columns {
        let mut known = names.iter_mut().zip(COLUMNS);
        match known.find(|(_, known)| is_named(column, known)) {
            Some((place, known)) if *place == known && !trimmed(name).is_empty() => *place = name.as_str(),
            Some(_) | None => {
                let columns = COLUMNS.join(", ");
                return Err(format!(
                    "--column {column}={name}: give one name to one of {columns}"
                ));
            }
        }
    }
    let [.., item, amount] = names;
    let names_one_item = options.item.is_some() || (item, amount) != ("item", "amount");
    if names_one_item && !options.bundle_columns.is_empty() {
        return Err(
            "--bundle-column replaces --item and the columns item and amount; omit their options".to_owned(),
        );
    }
    Ok(names)
}

/// Each item with the name of its column, sorted by item.
fn bundle_columns(options: &PayoutOptions) -> Result<Vec<(Item, &str)>, String> {
    let mut columns = Vec::<(Item, &str)>::new();
    for (item, name) in &options.bundle_columns {
        let problem = |why: &str| format!("--bundle-column {item}={name}: {why}");
        let item = Item::new(trimmed(item)).map_err(|error| problem(&error.to_string()))?;
        let is_repeated = columns.iter().any(|(earlier, _)| *earlier == item);
        if is_repeated || item.as_str().is_empty() || trimmed(name).is_empty() {
            return Err(problem("give each item one column, as in gold=Gold"));
        }
        if columns.len() == usize::from(BUNDLE_ITEMS_MAX) {
            return Err(problem(&format!("a bundle has at most {BUNDLE_ITEMS_MAX} items")));
        }
        columns.push((item, name));
    }
    columns.sort();
    Ok(columns)
}
