//! The input of an audit: one JSON object for each expectation, effect, charge or receipt.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use serde_json::Value;

use super::fields::{BadField, Fields};
use super::{Item, Player};
use crate::audit::{AuditReport, Expectations, OutsideRecords, RecordDetails, Violation};
use crate::error::StoreError;
use crate::event_id::RewardEventId;
use crate::ledger::Ledger;
use crate::limits::VIOLATIONS_KEPT_MAX;
use crate::types::{Amount, Period, PlayerIdType, Receipt};

/// Names of ignored fields that a report lists at the most.
const IGNORED_MAX: usize = 32;
/// Up to here a JSON number with a fraction part, such as `9900.0`, is an exact integer.
const EXACT_MAX: f64 = 9e15;

/// What a line was.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BookKind {
    Expected,
    Outside,
    Receipt,
}

/// What was read so far, by its kind.
#[derive(Debug, Default)]
pub(crate) struct Books {
    pub(crate) id_type: PlayerIdType,
    pub(crate) expectations: Expectations,
    /// `None` where no effect or charge was shown.
    pub(crate) outside: Option<OutsideRecords>,
    pub(crate) receipts: Vec<Receipt>,
    /// Why the input is unusable although it parses.
    problems: Vec<String>,
    /// Fields of effects and charges that are not compared.
    ignored: BTreeSet<String>,
    warnings: Vec<String>,
}

impl Books {
    /// Creates empty records for a ledger with this type of player id.
    pub(crate) fn new(id_type: PlayerIdType) -> Self {
        Self {
            id_type: id_type.widened(),
            ..Self::default()
        }
    }

    /// Takes a line of any kind. `place` says where in the input it is.
    pub(crate) fn take(&mut self, mut fields: Fields, place: impl Display) -> Result<BookKind, BadField> {
        match (
            fields.get::<Option<String>>("idempotency_key")?,
            fields.get::<Option<String>>("payment_attempt_id")?,
        ) {
            (Some(_), Some(_)) => Err(BadField::new(
                "idempotency_key",
                "cannot be combined with payment_attempt_id; keep idempotency_key for an effect, \
                 or payment_attempt_id for a charge",
            )),
            (Some(key), None) => {
                let details = self.details(fields, &["item", "player_id", "reward_event_id"])?;
                self.outside.get_or_insert_default().effect_with(&key, details);
                Ok(BookKind::Outside)
            }
            (None, Some(attempt)) => {
                let details = self.details(fields, &["currency", "order_id"])?;
                self.outside
                    .get_or_insert_default()
                    .charge_with(&attempt, details);
                Ok(BookKind::Outside)
            }
            (None, None) if fields.has("claim_id") => {
                self.receipts
                    .push(super::Receipt::read(fields)?.rekeyed(self.id_type));
                Ok(BookKind::Receipt)
            }
            (None, None) => {
                self.expect(fields)?;
                for conflict in self.expectations.take_conflicts() {
                    self.unusable(format!("{place}: {conflict}"));
                }
                Ok(BookKind::Expected)
            }
        }
    }

    fn details(&mut self, mut fields: Fields, compared: &[&'static str]) -> Result<RecordDetails, BadField> {
        let mut details = RecordDetails::new();
        let has_amount = fields.has("amount");
        match integer(&mut fields, "amount")? {
            Some(amount) => details = details.amount(amount),
            None if has_amount => self.ignore("amount (null)"),
            None => {}
        }
        for field in compared {
            if let Some(value) = scalar(&mut fields, field)? {
                details = details.with(field, value);
            }
        }
        if let Value::Object(rest) = fields.into_value() {
            rest.keys().for_each(|field| self.ignore(field));
        }
        Ok(details)
    }

    fn ignore(&mut self, field: &str) {
        if self.ignored.len() < IGNORED_MAX {
            self.ignored.insert(field.escape_debug().take(64).collect());
        }
    }

    fn expect(&mut self, mut fields: Fields) -> Result<(), BadField> {
        let player = fields.get::<Option<Player>>("player_id")?;
        let player = player.map(|it| self.id_type.admit(it.0)).transpose();
        let player = player.map_err(|error| BadField::new("player_id", error.to_string()))?;
        let subject = (
            fields.get::<Option<String>>("kind")?,
            fields.get::<Option<String>>("reward_event_id")?,
        );
        let amount = integer(&mut fields, "amount")?;
        let has_items = amount.is_none() && fields.has("items");
        let amount = || {
            let amount = amount.ok_or_else(|| BadField::new("amount", "this field is missing"))?;
            Amount::new(amount).map_err(|error| BadField::new("amount", error.to_string()))
        };
        let expectations = std::mem::take(&mut self.expectations);
        let expectations = match subject {
            (Some(_), None) if player.is_some() => {
                return Err(BadField::new(
                    "player_id",
                    "requires reward_event_id instead of kind",
                ));
            }
            (Some(kind), None) => expectations.kind(kind, amount()?),
            (None, Some(event)) => {
                let event = RewardEventId::parse_untyped(&event)
                    .map_err(|error| BadField::new("reward_event_id", error.to_string()))?;
                match player {
                    Some(player) if has_items => expectations.bundle(player, &event, items(&mut fields)?),
                    Some(player) => expectations.grant(
                        player,
                        &event,
                        fields.get::<Option<Item>>("item")?.map(|item| item.0),
                        amount()?,
                    ),
                    None => expectations.event(event, amount()?),
                }
            }
            (Some(_), Some(_)) => {
                return Err(BadField::new(
                    "kind",
                    "cannot be combined with reward_event_id; keep one",
                ));
            }
            (None, None) => {
                return Err(BadField::new(
                    "amount",
                    "the line has no identifying field; add kind or reward_event_id (an expected reward), \
                     idempotency_key (an effect) or payment_attempt_id (a charge)",
                ));
            }
        };
        self.expectations = expectations.map_err(|error| BadField::new("amount", error.to_string()))?;
        fields.end()
    }

    /// Sets the period that the external records cover, after all of them are taken.
    pub(crate) fn limit_to(&mut self, period: Option<Period>) {
        match &mut self.outside {
            Some(outside) => outside.period = period,
            None => self.warnings.extend(period.map(|_| {
                "the period was ignored, because it applies only to effects and charges".to_owned()
            })),
        }
    }

    /// Records why the input cannot pass.
    pub(crate) fn unusable(&mut self, problem: String) {
        if self.problems.len() < VIOLATIONS_KEPT_MAX {
            self.problems.push(problem);
        }
    }

    /// Audits the ledger against this input.
    pub(crate) async fn audit(
        self,
        ledger: &Ledger,
        mut found: impl FnMut(&Violation),
        progress: impl FnMut(u64),
    ) -> Result<AuditReport, StoreError> {
        let (expected, outside) = (&self.expectations, self.outside.as_ref());
        let mut report = ledger.audit_with(expected, outside, &mut found, progress).await?;
        self.report_input(&mut report, &mut found);
        ledger.audit_receipts(self.receipts, &mut report, found).await?;
        Ok(report)
    }

    /// Adds what is wrong with the input itself to the report of its audit.
    pub(crate) fn report_input(&self, report: &mut AuditReport, mut found: impl FnMut(&Violation)) {
        for problem in self.problems.iter().cloned() {
            let violation = Violation::UnusableInput { problem };
            found(&violation);
            report.note(violation);
        }
        report.warnings.extend_from_slice(&self.warnings);
        if !self.ignored.is_empty() {
            let fields = Vec::from_iter(self.ignored.iter().map(String::as_str)).join(", ");
            let warning = format!("these fields of the external records were not compared: {fields}");
            report.warnings.push(warning);
        }
    }
}

fn items(fields: &mut Fields) -> Result<BTreeMap<crate::types::Item, Amount>, BadField> {
    let items: BTreeMap<String, super::Amount> = fields.get("items")?;
    let checked = items.into_iter().map(|(item, amount)| {
        let item =
            crate::types::Item::new(item).map_err(|error| BadField::new("items", error.to_string()))?;
        Ok((item, amount.0))
    });
    checked.collect()
}

/// A string or a number, as text: other systems write ids as either.
fn scalar(fields: &mut Fields, field: &str) -> Result<Option<String>, BadField> {
    match fields.take(field) {
        None => Ok(None),
        Some(Value::String(text)) => Ok(Some(text)),
        Some(Value::Number(number)) => Ok(Some(match number.as_f64() {
            Some(float) if number.is_f64() && float.abs() < EXACT_MAX => float.to_string(),
            Some(_) | None => number.to_string(),
        })),
        Some(_) => Err(BadField::new(field, "expected a string or a number")),
    }
}

fn integer(fields: &mut Fields, field: &str) -> Result<Option<i64>, BadField> {
    let problem =
        "expected a 64-bit integer in the ledger's unit, such as 9900 for 99.00 if the unit is cents";
    let parse = |text: String| text.trim().parse().map_err(|_| BadField::new(field, problem));
    scalar(fields, field)?.map(parse).transpose()
}
