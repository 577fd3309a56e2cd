//! Converts between columns and the ledger's types.

use lease_core::FenceToken;
use tokio_postgres::Row;
use tokio_postgres::types::FromSql;

use super::transaction_error::failed;
use crate::error::{Cause, StorageFailure};
use crate::store::records::{AnswerRow, AttemptRow, ReceiptShown};
use crate::store::{ArchivedAttempt, corrupt};
use crate::types::{
    AttemptId, ClaimId, FenceReset, FenceState, Partition, PlayerId, Reason, Receipt, Reversal, UnixMillis,
};

pub(super) type Decoded<T> = Result<T, StorageFailure>;

/// One array parameter for each expression, with an element for each row.
macro_rules! columns {
    ($rows:expr, |$row:pat_param| [$($column:expr),+ $(,)?]) => {
        [$(&Vec::from_iter($rows.iter().map(|$row| $column)) as &(dyn tokio_postgres::types::ToSql + Sync)),+]
    };
}
pub(super) use columns;

/// Reads the columns of a row from left to right.
pub(super) struct Fields<'a> {
    row: &'a Row,
    next: usize,
}

impl<'a> Fields<'a> {
    pub(super) const fn of(row: &'a Row) -> Self {
        Self { row, next: 0 }
    }

    pub(super) fn get<T: FromSql<'a>>(&mut self) -> Decoded<T> {
        self.next += 1;
        column(self.row, self.next - 1)
    }

    /// Skips `count` columns if the first of them is null, as it is where an outer join found nothing.
    pub(super) fn skip_missing<T: FromSql<'a>>(&mut self, count: usize) -> Decoded<Option<T>> {
        let first: Option<T> = self.get()?;
        self.next += first.as_ref().map_or(count - 1, |_| 0);
        Ok(first)
    }

    /// A count or a time, which is never negative.
    pub(super) fn number(&mut self) -> Decoded<Option<u64>> {
        let value: Option<i64> = self.get()?;
        let number = value.map(|value| u64::try_from(value).map_err(|error| corrupt("number", value, error)));
        number.transpose()
    }

    pub(super) fn count(&mut self) -> Decoded<u64> {
        Ok(self.number()?.unwrap_or(0))
    }

    pub(super) fn id(&mut self) -> Decoded<ClaimId> {
        self.count().map(ClaimId::new)
    }

    pub(super) fn time(&mut self) -> Decoded<Option<UnixMillis>> {
        Ok(self.number()?.map(UnixMillis::new))
    }

    /// Null and 0 stand for none.
    pub(super) fn token(&mut self) -> Decoded<Option<FenceToken>> {
        Ok(FenceToken::new(self.count()?).ok())
    }

    /// A text that `parse` accepts, unless the row is corrupt.
    pub(super) fn parsed<T, E: Into<Cause>>(
        &mut self,
        parse: impl Fn(&'a str) -> Result<T, E>,
    ) -> Decoded<Option<T>> {
        let name = self
            .row
            .columns()
            .get(self.next)
            .map_or("", |column| column.name());
        let parse =
            |text| parse(text).map_err(|error| corrupt("ledger", format!("with {name} {text:?}"), error));
        self.get::<Option<&str>>()?.map(parse).transpose()
    }

    pub(super) fn receipt(&mut self) -> Decoded<Option<Receipt>> {
        let decode = |bytes: &[u8]| {
            // The bytes that hold the claim id.
            let id = bytes.get(1..9).and_then(|id| id.try_into().ok());
            Receipt::from_bytes(bytes)
                .map_err(|error| corrupt("claim", id.map_or(0, u64::from_be_bytes), error))
        };
        self.get::<Option<&[u8]>>()?.map(decode).transpose()
    }

    /// `token, reset_from, reset_at_ms, reset_reason`; `None` for a fence that was only created to be locked.
    pub(super) fn fence(&mut self) -> Decoded<Option<FenceState>> {
        let (seen, from, at) = (self.token()?, self.token()?, self.time()?);
        let reset = at.zip(self.get::<Option<&str>>()?);
        let reset = reset.map(|(at, reason)| FenceReset::new(from, at, reason.into()));
        Ok((seen.is_some() || reset.is_some()).then(|| FenceState::new(seen, reset)))
    }

    /// `at_ms, reason`.
    pub(super) fn reason(&mut self) -> Decoded<Option<(UnixMillis, Reason)>> {
        Ok(self.time()?.zip(self.parsed(Reason::new)?))
    }

    /// `reversal_id, at_ms, reason` of this claim.
    pub(super) fn reversal(&mut self, claim: Option<&Receipt>) -> Decoded<Option<Reversal>> {
        let (id, reason) = (self.id()?, self.reason()?);
        Ok(claim
            .zip(reason)
            .map(|(claim, (at, reason))| Reversal::new(claim, id, at, reason)))
    }

    /// An answer with its attempt, as `audit_answers.sql` selects it.
    pub(super) fn answer(&mut self) -> Decoded<ArchivedAttempt> {
        let (id, token): (&str, _) = (self.get()?, self.token()?);
        let answer = match (
            self.get()?,
            self.number()?,
            self.get()?,
            self.get::<Option<i16>>()?,
        ) {
            ("accepted", None, None, None) => AnswerRow::Accepted,
            ("stale", Some(seen), Some(shown), None) => AnswerRow::Stale {
                seen,
                receipt: if shown {
                    ReceiptShown::Yes
                } else {
                    ReceiptShown::No
                },
            },
            ("conflict", None, None, Some(fields)) => AnswerRow::EventConflict {
                fields: u8::try_from(fields).map_err(|error| corrupt("attempt", id, error))?,
            },
            _ => return Err(corrupt("attempt", id, INCONSISTENT)),
        };
        let row = AttemptRow {
            at_ms: self.count()?,
            resource: self.get()?,
            player: self.get()?,
            event: self.get()?,
            item: self.get()?,
            amount: self.get()?,
            answer,
        };
        let attempt = AttemptId::new(id).map_err(|error| corrupt("attempt", id, error))?;
        row.archived(&attempt, token)
            .map_err(|error| corrupt("attempt", id, error))
    }
}

pub(super) const INCONSISTENT: &str = "its columns are inconsistent";

/// A column of the type that our own table gives it.
pub(super) fn column<'a, T: FromSql<'a>>(row: &'a Row, at: usize) -> Decoded<T> {
    row.try_get(at).map_err(|error| failed("read a row", error))
}

/// A player's partition in a column.
pub(super) fn part_of(player: PlayerId) -> i16 {
    Partition::of(player).get().cast_signed()
}

/// A time in a column; later ones than a column holds become its last.
pub(super) fn millis(at: UnixMillis) -> i64 {
    /// Year 200,000: the dates of PostgreSQL end at year 294,276.
    const LAST: i64 = 6_249_223_180_800_000;
    signed(at.get()).min(LAST)
}

/// A count, token or id in a column: none is above 2^63 - 1.
pub(super) fn signed(number: impl TryInto<i64>) -> i64 {
    number.try_into().unwrap_or(i64::MAX)
}

/// A claim id in a column, where 0 stands for none.
pub(super) fn id_column(id: impl Into<Option<ClaimId>>) -> i64 {
    id.into().map_or(0, |id| signed(id.get()))
}

/// A token in a column, where 0 stands for none.
pub(super) fn token_column(token: impl Into<Option<FenceToken>>) -> i64 {
    token.into().map_or(0, |token| signed(token.get()))
}
