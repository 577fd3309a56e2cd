//! Reads the reward of one row.

use std::borrow::Cow;
use std::fmt::Display;

use super::events::NamedEvents;
use super::layout::{Amounts, Layout};
use super::{PayoutOptions, PayoutRow};
use crate::event_id::RewardEventId;
use crate::table::cells::{self, AS_TEXT, problem};
use crate::table::{Cell, Row, trimmed};
use crate::types::{InvalidClaim, Item, PlayerId, PlayerIdType};

const EMPTY: &str = "is empty; fill it in, or remove the row if it is a total or a note";

/// A row of the table, with what is needed to read it.
pub(super) struct Parser<'a> {
    pub(super) row: &'a Row<'a>,
    pub(super) layout: &'a Layout,
    pub(super) options: &'a PayoutOptions,
    pub(super) events: &'a NamedEvents<'a>,
    pub(super) is_workbook: bool,
}

/// A cell of the row, with the name of its column.
#[derive(Clone, Copy)]
struct Field<'a> {
    column: &'a str,
    at: Option<usize>,
}

impl<'a> Parser<'a> {
    pub(super) fn parse(&self) -> Result<PayoutRow, String> {
        let (number, width) = (self.row.number, self.row.width());
        if !self.is_workbook && width > self.layout.header.width() {
            let why = "is outside the header's columns; name the column, or quote a value that contains the delimiter";
            return Err(self.refuse(field("the cell", Some(width - 1)), why));
        }
        self.check_end()?;
        let player = self.player()?;
        let event = self.event(player)?;
        let items = match &self.layout.amounts {
            Amounts::Single { item, amount } => {
                vec![(self.item(*item)?, self.amount(field("amount", *amount))?)]
            }
            Amounts::Bundle(columns) => {
                let amounts = columns.iter().map(|(item, at)| {
                    let amount = self.amount(field(item.as_str(), *at));
                    amount.map(|amount| (item.clone(), amount))
                });
                amounts.collect::<Result<_, _>>()?
            }
        };
        let row = PayoutRow {
            number,
            player,
            event,
            items,
            outcomes: Vec::new(),
            novelty: None,
            note: None,
            allows_random_look: self.options.allow_random_event_id,
        };
        row.try_bundle(None)
            .map_err(|why| format!("row {number}: {why}"))?;
        Ok(row)
    }

    /// The text of a cell as it is written, or nothing if the cell is not text.
    pub(super) fn written(&self, at: Option<usize>) -> &'a str {
        match at.map(|at| self.row.cell(at)) {
            Some(Cell::Text(text)) => text,
            Some(Cell::Number(_) | Cell::Other(_)) | None => "",
        }
    }

    /// The totals show that an amount was cut off, but what remains of an id or an item can be another valid one.
    fn check_end(&self) -> Result<(), String> {
        let item = match self.layout.amounts {
            Amounts::Single { item, .. } => item,
            Amounts::Bundle(_) => None,
        };
        let open = self.row.open_cell;
        if open.is_some() && [self.layout.player, self.layout.event, item].contains(&open) {
            let why =
                "ends the file without a line break, so it may be cut off; check the last line, and add one";
            return Err(self.refuse(field("the cell", open), why));
        }
        Ok(())
    }

    fn player(&self) -> Result<PlayerId, String> {
        let (field, id_type) = (
            field("player_id", self.layout.player),
            self.options.player_id_type,
        );
        let text = match self.number(field) {
            // Any other type of id can have had leading zeros or an exponent.
            Some(_) if id_type != PlayerIdType::Integer => {
                let why = format!(
                    "is a number, but the ledger's type of player id is not integer; {AS_TEXT}, or run \
                     `settings --player-id-type integer` if all ids are integers"
                );
                return Err(self.refuse(field, why));
            }
            Some(number) => {
                let why = || format!("is not a whole number of at most 15 digits; {AS_TEXT}");
                let digits = cells::whole(number).ok_or_else(|| self.refuse(field, why()))?;
                digits.to_string().into()
            }
            None => cells::unmarked(self.text(field)?),
        };
        if text.is_empty() {
            return Err(self.refuse(field, EMPTY));
        }
        if cells::is_scientific(&text) && !text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Err(self.refuse(field, format!("was rounded by a spreadsheet; {AS_TEXT}")));
        }
        id_type.parse(text).map_err(|why| self.refuse(field, why))
    }

    fn event(&self, player: PlayerId) -> Result<RewardEventId, String> {
        let field = field("reward_event_id", self.layout.event);
        let written = match field.at {
            Some(_) => self.text(field)?,
            None => self.events.only().unwrap_or_default(),
        };
        let text = self.without_mark(written);
        let refuse = |why: &dyn Display| self.refuse_text(field, written, why);
        if text.is_empty() {
            return Err(refuse(&EMPTY));
        }
        if cells::is_error(&text) {
            return Err(refuse(&"is a spreadsheet's error value; correct the formula"));
        }
        if cells::is_guarded(written) {
            return Err(refuse(
                &"has an apostrophe that marks text in a spreadsheet; remove it, or pay the original file",
            ));
        }
        if field.at.is_some() {
            self.events.check(&text).map_err(|why| refuse(&why))?;
        }
        let parsed = match self.options.allow_random_event_id {
            true => RewardEventId::parse_of(player, &text),
            false => RewardEventId::parse_for(player, &text),
        };
        let id = parsed.map_err(|why| refuse(&why))?;
        match id.other_player(player) {
            Some(named) => Err(refuse(&InvalidClaim::OtherPlayer {
                named,
                claimed: player,
            })),
            None => Ok(id),
        }
    }

    fn item(&self, at: Option<usize>) -> Result<Item, String> {
        let field = field("item", at);
        let constant = self.options.item.as_deref().map(trimmed);
        let written = match self.text(field)? {
            "" => constant.unwrap_or_default(),
            written => written,
        };
        let text = self.without_mark(written);
        if let Some(constant) = constant.filter(|constant| *constant != written && *constant != text) {
            let why = format!("differs from {constant:?}, which was given for every row");
            return Err(self.refuse(field, why));
        }
        Item::new(text).map_err(|why| self.refuse_text(field, written, why))
    }

    fn amount(&self, field: Field<'_>) -> Result<u64, String> {
        let amount = match (self.number(field), field.at.map(|at| self.row.cell(at))) {
            (Some(number), _) => cells::whole(number)
                .and_then(|whole| u64::try_from(whole).ok())
                .ok_or_else(|| "must be 0 or a positive whole number of at most 15 digits".to_owned()),
            (None, Some(Cell::Other(kind))) => Err(format!("is {kind}; write a whole number")),
            (None, _) if self.written(field.at).is_empty() => {
                Err("is empty, or a formula without a saved result; write the amount, or 0".to_owned())
            }
            (None, _) => {
                let text = cells::unmarked(self.written(field.at));
                cells::amount(&text, self.options.thousands_separator)
            }
        };
        amount.map_err(|why| self.refuse(field, why))
    }

    /// An event id or an item without what marks it as text.
    fn without_mark(&self, written: &'a str) -> Cow<'a, str> {
        let text = cells::unmarked(written);
        // A name may start with an apostrophe. That is a mark only before a number or date, or in a marked row.
        let is_marked_row = self.written(self.layout.player).starts_with('\'');
        match written.starts_with('\'') && !is_marked_row && !cells::looks_like_value(&text) {
            true => written.into(),
            false => text,
        }
    }

    /// Refuses a cell of a workbook that is not text, since a spreadsheet may have converted it.
    fn text(&self, field: Field<'_>) -> Result<&'a str, String> {
        let kind = match field.at.map(|at| self.row.cell(at)) {
            Some(Cell::Number(_)) => "a number",
            Some(Cell::Other(kind)) => kind,
            Some(Cell::Text(_)) | None => return Ok(self.written(field.at)),
        };
        Err(self.refuse(field, format!("is {kind}, not text; {AS_TEXT}")))
    }

    fn number(&self, field: Field<'_>) -> Option<f64> {
        match self.row.cell(field.at?) {
            Cell::Number(number) => Some(*number),
            Cell::Text(_) | Cell::Other(_) => None,
        }
    }

    fn refuse(&self, field: Field<'_>, why: impl Display) -> String {
        match field.at.map(|at| self.row.cell(at)) {
            Some(Cell::Number(number)) => format!("{}: {} {number}: {why}", self.place(field), field.column),
            Some(Cell::Other(_)) => format!("{}: {} {why}", self.place(field), field.column),
            Some(Cell::Text(_)) | None => self.refuse_text(field, self.written(field.at), why),
        }
    }

    fn refuse_text(&self, field: Field<'_>, text: &str, why: impl Display) -> String {
        format!("{}: {}", self.place(field), problem(field.column, text, why))
    }

    fn place(&self, field: Field<'_>) -> String {
        match field.at.filter(|_| self.is_workbook) {
            Some(at) => format!("cell {}", self.row.address(at)),
            None => format!("row {}", self.row.number),
        }
    }
}

const fn field(column: &str, at: Option<usize>) -> Field<'_> {
    Field { column, at }
}
