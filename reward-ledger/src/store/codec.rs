//! The encoding of stored rows: a version, then the record. The only file that names the codec library, so that it
//! can be replaced here.

use bincode::config::{Configuration, Limit, LittleEndian, Varint};
use serde::Serialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

use super::schema::{Key, MALFORMED, Row};
use crate::error::{Cause, StorageFailure};
use crate::event_id::RewardEventId;
use crate::limits::RECORD_BYTES_MAX;
use crate::types::Receipt;

/// A kind of row.
pub(crate) trait Record: Serialize + DeserializeOwned {
    /// The version of its layout; numbers are never used again.
    const VERSION: u8;

    /// Converts the body of an older version to the current layout; `None` if that version is not supported.
    fn upgrade(_version: u8, _body: &[u8]) -> Option<Vec<u8>> {
        None
    }
}

/// Bytes that are not those of the record, or a record that has none.
#[derive(Debug, Error)]
pub(crate) enum CodecError {
    #[error("version {found} is unknown")]
    Version { found: u8 },
    #[error("it is empty")]
    Empty,
    #[error("it has trailing bytes: {bytes}")]
    Trailing { bytes: usize },
    #[error("it cannot be decoded")]
    Decode(#[source] bincode::error::DecodeError),
    #[error("it cannot be encoded")]
    Encode(#[source] bincode::error::EncodeError),
}

const CONFIG: Configuration<LittleEndian, Varint, Limit<RECORD_BYTES_MAX>> =
    bincode::config::standard().with_limit::<RECORD_BYTES_MAX>();

pub(crate) fn encode<R: Record>(record: &R) -> Result<Vec<u8>, CodecError> {
    let mut bytes = Vec::with_capacity(64);
    bytes.push(R::VERSION);
    bincode::serde::encode_into_std_write(record, &mut bytes, CONFIG).map_err(CodecError::Encode)?;
    Ok(bytes)
}

/// Reads a record back; it must use all of the bytes.
pub(crate) fn decode<R: Record>(bytes: &[u8]) -> Result<R, CodecError> {
    let (&version, body) = bytes.split_first().ok_or(CodecError::Empty)?;
    if version != R::VERSION {
        let body = R::upgrade(version, body).ok_or(CodecError::Version { found: version })?;
        return decode(&[&[R::VERSION], body.as_slice()].concat());
    }
    let (record, used) = bincode::serde::decode_from_slice(body, CONFIG).map_err(CodecError::Decode)?;
    match body.len().checked_sub(used) {
        Some(0) | None => Ok(record),
        Some(bytes) => Err(CodecError::Trailing { bytes }),
    }
}

impl Row {
    /// The value that an embedded store keeps under the row's key.
    pub(crate) fn encode(&self) -> Result<Vec<u8>, StorageFailure> {
        let encoded = match self {
            Self::Head(row) => encode(row),
            Self::Import(row) => encode(row),
            Self::Settings(row) => encode(row),
            Self::Fence(_, row) => encode(row),
            Self::Claim(.., receipt) => Ok(receipt.as_bytes().to_vec()),
            Self::Spelling(.., event) => Ok(event.as_str().into()),
            Self::Void(.., row) => encode(row),
            Self::Source(_, row) => encode(row),
            Self::Ledger(.., row) => encode(row),
            Self::Balance(.., row) => encode(row),
            Self::Outbox(_, row) => encode(row),
            Self::Reversal(_, row) => encode(row),
            Self::Attempt(.., row) => encode(row),
            Self::Payment(_, row) => encode(&**row),
            // A copy of a corrupt row stays corrupt, since no table has empty values.
            Self::Index(_) | Self::Corrupt(..) => Ok(Vec::new()),
        };
        encoded.map_err(|source| StorageFailure::Files {
            action: "encode a row",
            source: source.into(),
        })
    }

    /// The row of any stored key and value.
    pub(crate) fn decode(key: &[u8], value: &[u8]) -> Self {
        Self::with_value(Key::decode(key), value)
            .unwrap_or_else(|cause| Self::Corrupt(Key::decode(key), lease_core::error_chain(&*cause)))
    }

    fn with_value(key: Key, value: &[u8]) -> Result<Self, Cause> {
        Ok(match key {
            Key::Head() => Self::Head(decode(value)?),
            Key::Import() => Self::Import(decode(value)?),
            Key::Settings() => Self::Settings(decode(value)?),
            Key::Fence(resource) => Self::Fence(resource, decode(value)?),
            Key::Claim(player, event) => Self::Claim(player, event, Receipt::from_bytes(value)?),
            Key::Spelling(player, event) => {
                Self::Spelling(player, event, RewardEventId::stored(str::from_utf8(value)?)?)
            }
            Key::Void(player, event) => Self::Void(player, event, decode(value)?),
            Key::Source(key) => Self::Source(key, decode(value)?),
            Key::Ledger(player, id) => Self::Ledger(player, id, decode(value)?),
            Key::Balance(key, player, item) => Self::Balance(key, player, item, decode(value)?),
            Key::Outbox(id) => Self::Outbox(id, decode(value)?),
            Key::Reversal(id) => Self::Reversal(id, decode(value)?),
            Key::Attempt(attempt, token) => Self::Attempt(attempt, token, decode(value)?),
            Key::Payment(attempt) => Self::Payment(attempt, Box::new(decode(value)?)),
            Key::Index(index) => Self::Index(index),
            Key::Malformed(_) => return Err(MALFORMED.into()),
        })
    }
}
