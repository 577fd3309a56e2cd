//! The bytes of a receipt.
//!
//! Receipts are stored and returned indefinitely, so they have a fixed layout that depends on no library:
//! version (1 byte); claim id, time in milliseconds, player, amount, token (8 bytes each, big-endian, token 0 for an
//! unfenced claim); then resource, event, item, attempt, each with its length in 2 bytes before it.
//!
//! The player is its key. A receipt that needs more is version 2, which continues with optional fields in the order of
//! their tags: a tag (1 byte), then up to two values with their lengths as above.

use lease_core::{Fence, FenceToken, LeaseName};
use thiserror::Error;

use super::receipt::Grant;
use super::{
    ADOPTED, Amount, AttemptId, Authority, Claim, ClaimId, ClaimKind, ClaimSummary, Extras, InvalidField,
    Item, PlayerId, SpendPart, UnixMillis,
};
use crate::event_id::RewardEventId;
use crate::limits::RECORD_BYTES_MAX;

const VERSION: u8 = 1;
const VERSION_WITH_TAGS: u8 = 2;
/// The player id, unless it is the key in decimal.
const PLAYER: u8 = 1;
const SOURCE_KEY: u8 = 2;
/// Position and size, a byte each.
const BUNDLE: u8 = 3;
/// Key and value, repeated for each entry.
const METADATA: u8 = 4;
/// No value.
const SOURCE_ONCE: u8 = 5;
/// The [`SpendPart`], in one byte. Releases without spends reject the tag as trailing bytes.
///
/// [`ClaimSummary::read`], `reward_receipt_kind` and `reward_may_have_parts` assume that no tag follows this one.
const SPEND: u8 = 6;
/// What stands in the token's place where there is none: no issuer gives out token 0.
const NO_TOKEN: u64 = 0;

/// An error decoding a receipt.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub(crate) enum InvalidReceipt {
    /// The format version is not supported.
    #[error("receipt version {found} is unknown")]
    Version {
        /// Version found.
        found: u8,
    },
    /// The input is truncated.
    #[error("the receipt is truncated")]
    Short,
    /// The input has trailing bytes.
    #[error("the receipt has trailing bytes: {bytes}")]
    Trailing {
        /// The number of trailing bytes.
        bytes: usize,
    },
    /// The input exceeds the maximum receipt size.
    #[error("the receipt has {len} bytes, and the limit is {max}")]
    Long {
        /// The maximum length in bytes.
        max: usize,
        /// The actual length in bytes.
        len: usize,
    },
    /// A string field is not valid UTF-8.
    #[error("the receipt's {what} is not UTF-8")]
    Text {
        /// The field's name.
        what: &'static str,
    },
    /// A field is invalid.
    #[error("the receipt has an invalid value")]
    Field(#[from] InvalidField),
    /// The token or resource is invalid, or only one of them is present.
    #[error("the receipt's fence is not valid")]
    Fence,
}

pub(super) fn encode(grant: &Grant) -> Vec<u8> {
    let claim = &grant.claim;
    let (resource, token): (&[u8], u64) = match &claim.authority {
        Authority::Fenced(fence) => (fence.resource.as_bytes(), fence.token.get()),
        Authority::Unfenced => (&[], NO_TOKEN),
    };
    let mut out = Vec::with_capacity(256);
    let tagged = tagged(claim);
    out.push(if tagged.is_empty() {
        VERSION
    } else {
        VERSION_WITH_TAGS
    });
    out.extend_from_slice(&grant.claim_id.get().to_be_bytes());
    out.extend_from_slice(&grant.recorded_at.get().to_be_bytes());
    out.extend_from_slice(&claim.player.key().to_be_bytes());
    out.extend_from_slice(&claim.amount.get().to_be_bytes());
    out.extend_from_slice(&token.to_be_bytes());
    for text in [
        resource,
        claim.event.as_str().as_bytes(),
        claim.item.as_str().as_bytes(),
        claim.attempt.as_str().as_bytes(),
    ] {
        put_counted(&mut out, text);
    }
    out.extend(tagged);
    out
}

fn tagged(claim: &Claim) -> Vec<u8> {
    let mut out = Vec::new();
    let mut put = |tag, values: &[&[u8]]| {
        out.push(tag);
        values.iter().for_each(|value| put_counted(&mut out, value));
    };
    if let Some(text) = claim.player.text() {
        put(PLAYER, &[text.as_bytes()]);
    }
    if let Some(key) = &claim.extras.source_key {
        put(SOURCE_KEY, &[key.as_bytes()]);
    }
    if let Some((position, size)) = claim.extras.bundle {
        put(BUNDLE, &[&[position, size]]);
    }
    for (key, value) in &claim.extras.metadata {
        put(METADATA, &[key.as_bytes(), value.as_bytes()]);
    }
    if claim.extras.source_once {
        put(SOURCE_ONCE, &[]);
    }
    if let Some(part) = claim.extras.spend {
        put(SPEND, &[&[part as u8]]);
    }
    out
}

fn put_counted(out: &mut Vec<u8>, value: &[u8]) {
    let len = u16::try_from(value.len()).unwrap_or(u16::MAX);
    debug_assert_eq!(
        usize::from(len),
        value.len(),
        "the limits keep every field below 64 KiB"
    );
    out.extend_from_slice(&len.to_be_bytes());
    out.extend_from_slice(value);
}

pub(super) fn decode(bytes: &[u8]) -> Result<Grant, InvalidReceipt> {
    if bytes.len() > RECORD_BYTES_MAX {
        return Err(InvalidReceipt::Long {
            max: RECORD_BYTES_MAX,
            len: bytes.len(),
        });
    }
    let mut rest = Rest(bytes);
    let [version] = rest.array()?;
    if version != VERSION && version != VERSION_WITH_TAGS {
        return Err(InvalidReceipt::Version { found: version });
    }
    let claim_id = ClaimId::new(u64::from_be_bytes(rest.array()?));
    let recorded_at = UnixMillis::new(u64::from_be_bytes(rest.array()?));
    let mut player = PlayerId::new(i64::from_be_bytes(rest.array()?));
    let amount = Amount::new(i64::from_be_bytes(rest.array()?))?;
    let token = u64::from_be_bytes(rest.array()?);
    let authority = authority(rest.counted()?, token)?;
    let event = RewardEventId::stored(rest.text("event")?)?;
    let item = Item::new(rest.text("item")?)?;
    let attempt = AttemptId::new(rest.text("attempt")?)?;
    let extras = match version {
        VERSION => Extras::default(),
        _ => rest.tagged(&mut player)?,
    };
    let claim = Claim {
        authority,
        player,
        event: event.of(player),
        item,
        amount,
        attempt,
        extras,
    };
    match rest.0.len() {
        0 => Ok(Grant {
            claim_id,
            recorded_at,
            claim,
        }),
        bytes => Err(InvalidReceipt::Trailing { bytes }),
    }
}

impl<'a> ClaimSummary<'a> {
    /// Reads a stored receipt, without validating its fields.
    pub(crate) fn read(bytes: &'a [u8]) -> Result<Self, InvalidReceipt> {
        let mut rest = Rest(bytes);
        let _version: [u8; 1] = rest.array()?;
        let id = ClaimId::new(u64::from_be_bytes(rest.array()?));
        let recorded_at = UnixMillis::new(u64::from_be_bytes(rest.array()?));
        let _player: [u8; 8] = rest.array()?;
        let amount = i64::from_be_bytes(rest.array()?);
        let _token: [u8; 8] = rest.array()?;
        let (_resource, _event) = (rest.counted()?, rest.counted()?);
        let (item, _attempt) = (rest.text("item")?, rest.counted()?);
        if rest.has_tag(PLAYER) {
            rest.counted()?;
        }
        let source_key = rest.has_tag(SOURCE_KEY).then(|| rest.text("source key"));
        let source_key = source_key.transpose()?;
        let is_later_item = rest.has_tag(BUNDLE) && !rest.counted()?.starts_with(&[1]);
        let mut is_adopted = false;
        while rest.has_tag(METADATA) {
            is_adopted |= (rest.counted()?, rest.counted()?) == (ADOPTED.0.as_bytes(), ADOPTED.1.as_bytes());
        }
        let source_once = rest.has_tag(SOURCE_ONCE);
        let part = rest.has_tag(SPEND).then(|| rest.counted()).transpose()?;
        let kind = match part.map(spend_part).transpose()? {
            Some(SpendPart::Cost) => ClaimKind::Cost,
            Some(SpendPart::Item) => ClaimKind::Exchange,
            Some(SpendPart::Refund) => ClaimKind::PartialRefund,
            None if source_key.is_some() => ClaimKind::Purchase,
            None => ClaimKind::Grant,
        };
        let is_first_grant = match kind == ClaimKind::Purchase && !is_later_item {
            true => source_once.then_some(true),
            false => Some(false),
        };
        Ok(Self {
            id,
            recorded_at,
            item,
            amount,
            kind,
            is_adopted,
            source_key,
            is_first_grant,
        })
    }
}

fn authority(resource: &[u8], token: u64) -> Result<Authority, InvalidReceipt> {
    if token == NO_TOKEN && resource.is_empty() {
        return Ok(Authority::Unfenced);
    }
    let token = FenceToken::new(token).map_err(|_| InvalidReceipt::Fence)?;
    let resource = LeaseName::new(resource).map_err(|_| InvalidReceipt::Fence)?;
    Ok(Authority::Fenced(Fence::new(resource, token)))
}

fn spend_part(value: &[u8]) -> Result<SpendPart, InvalidField> {
    <[u8; 1]>::try_from(value)
        .ok()
        .and_then(|[number]| SpendPart::numbered(number.into()))
        .ok_or(InvalidField::Format {
            what: "spend tag",
            problem: "is unknown",
        })
}

/// What is not yet read.
struct Rest<'a>(&'a [u8]);

impl<'a> Rest<'a> {
    fn array<const N: usize>(&mut self) -> Result<[u8; N], InvalidReceipt> {
        let (head, tail) = self.0.split_first_chunk().ok_or(InvalidReceipt::Short)?;
        self.0 = tail;
        Ok(*head)
    }

    fn counted(&mut self) -> Result<&'a [u8], InvalidReceipt> {
        let len = u16::from_be_bytes(self.array()?);
        self.0.split_off(..usize::from(len)).ok_or(InvalidReceipt::Short)
    }

    fn has_tag(&mut self, tag: u8) -> bool {
        self.0.strip_prefix(&[tag]).map(|rest| self.0 = rest).is_some()
    }

    fn tagged(&mut self, player: &mut PlayerId) -> Result<Extras, InvalidReceipt> {
        if self.0.is_empty() {
            return Err(InvalidReceipt::Short);
        }
        let mut extras = Extras::default();
        if self.has_tag(PLAYER) {
            let key = player.key();
            *player = PlayerId::stored_under(key, self.text("player")?)?;
            if player.key() != key {
                return Err(InvalidField::Format {
                    what: "player id",
                    problem: "does not match its key",
                }
                .into());
            }
        }
        if self.has_tag(SOURCE_KEY) {
            extras.source_key = Some(self.text("source key")?.to_owned());
        }
        if self.has_tag(BUNDLE) {
            let part: [u8; 2] = self.counted()?.try_into().map_err(|_| InvalidReceipt::Short)?;
            extras.bundle = Some(part.into());
        }
        while self.has_tag(METADATA) {
            extras.metadata.insert(
                self.text("metadata")?.to_owned(),
                self.text("metadata")?.to_owned(),
            );
        }
        extras.source_once = self.has_tag(SOURCE_ONCE);
        if self.has_tag(SPEND) {
            extras.spend = Some(spend_part(self.counted()?)?);
        }
        extras.check()?;
        Ok(extras)
    }

    fn text(&mut self, what: &'static str) -> Result<&'a str, InvalidReceipt> {
        std::str::from_utf8(self.counted()?).map_err(|_| InvalidReceipt::Text { what })
    }
}
