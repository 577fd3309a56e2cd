use super::AnswerError;
use super::fields::{Fields, write_reason, write_token};
use crate::types::{FenceToken, OwnerId, Timestamp};
use crate::wire::{LeaseVerb, LossReason, Reply};

/// The type of a lease event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum HistoryEvent {
    /// A lease was granted.
    Granted,
    /// A lease ended; the entry has its reason.
    Ended,
    /// An unrecognized event type from a newer server.
    Unknown,
}

impl HistoryEvent {
    /// Returns the wire representation.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Granted => "granted",
            Self::Ended => "ended",
            Self::Unknown => "unknown",
        }
    }

    /// Parses the wire representation.
    #[must_use]
    pub fn parse(word: &[u8]) -> Self {
        match word {
            b"granted" => Self::Granted,
            b"ended" => Self::Ended,
            _ => Self::Unknown,
        }
    }
}

/// One event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HistoryEntry {
    /// The event type.
    pub event: HistoryEvent,
    /// The token of the affected grant.
    pub token: FenceToken,
    /// The holder's owner id.
    pub owner: OwnerId,
    /// The time of the event, in cluster time.
    pub at: Timestamp,
    /// Why the lease ended, or `None` for other events.
    pub reason: Option<LossReason>,
}

/// The reply to `LEASE.HISTORY`, newest event first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HistoryReply {
    /// The events that the responding node retains.
    pub events: Vec<HistoryEntry>,
}

impl HistoryReply {
    /// Converts this value into a RESP reply.
    #[must_use]
    pub fn to_reply(&self) -> Reply {
        Reply::Array(
            self.events
                .iter()
                .map(|entry| {
                    Reply::Array(vec![
                        Reply::word(entry.event.word()),
                        write_token(Some(entry.token)),
                        Reply::bulk(entry.owner.as_bytes()),
                        Reply::count(entry.at.as_millis()),
                        entry.reason.as_ref().map_or(Reply::Nil, write_reason),
                    ])
                })
                .collect(),
        )
    }

    /// Parses a RESP reply.
    ///
    /// # Errors
    /// [`AnswerError`] for an error reply or an unexpected format. The command is read-only, so nothing was applied.
    pub fn from_reply(reply: Reply) -> Result<Self, AnswerError> {
        let fields = Fields::of(LeaseVerb::History, reply)?;
        let events = fields.rest().map(read_entry).collect::<Result<_, _>>()?;
        Ok(Self { events })
    }
}

fn read_entry(reply: Reply) -> Result<HistoryEntry, AnswerError> {
    let mut fields = Fields::of(LeaseVerb::History, reply)?;
    Ok(HistoryEntry {
        event: HistoryEvent::parse(&fields.bytes()?),
        token: fields.token()?,
        owner: fields.owner()?,
        at: Timestamp::from_millis(fields.count()?),
        reason: fields.bytes_or_nil()?.map(|text| LossReason::parse(&text)),
    })
}
