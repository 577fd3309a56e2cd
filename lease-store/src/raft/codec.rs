//! Encodes records for the disk and for peers: one format byte, followed by bincode.
//!
//! No other Raft module uses bincode, so replacing it takes only this file and a new format number. The
//! encoded types are the mirror structs of [`super::records`], never openraft's own. Those gain fields
//! between versions, and bincode stores no field names by which to detect that.

use lease_core::limits::ENTRY_BYTES_MAX;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The first byte of every record. A record with a different format byte is refused.
const FORMAT: u8 = 1;

/// The size limit of a record: the largest entry, plus room for its metadata.
pub(super) const RECORD_BYTES_MAX: usize = ENTRY_BYTES_MAX + 64 * 1_024;

const CONFIG: bincode::config::Configuration<
    bincode::config::LittleEndian,
    bincode::config::Varint,
    bincode::config::Limit<RECORD_BYTES_MAX>,
> = bincode::config::standard().with_limit::<RECORD_BYTES_MAX>();

/// A record up to this size is decoded under a smaller memory limit, so that a corrupt length field in it
/// cannot allocate as much as the largest record.
const SHORT_BYTES: usize = 64 * 1_024;
/// The memory limit for a short record. bincode counts 8 bytes for a number that may be encoded in one.
const SHORT_COUNTED_MAX: usize = 8 * SHORT_BYTES;

/// An error encoding or decoding a record.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CodecError {
    /// The record exceeds its size limit.
    #[error("record of {bytes} bytes exceeds the limit of {max}")]
    TooLong {
        /// The record's size.
        bytes: usize,
        /// The limit.
        max: usize,
    },
    /// The input is empty.
    #[error("empty record")]
    Empty,
    /// The record has a format that this build does not support.
    #[error(
        "unsupported record format {found} (this build reads format {FORMAT}); start the build that wrote \
         it, or a newer one"
    )]
    UnknownFormat {
        /// The format byte found.
        found: u8,
    },
    /// The bytes are not a valid record.
    #[error("malformed record: {reason}")]
    Malformed {
        /// The decoding error.
        reason: String,
    },
    /// The input continues after the record.
    #[error("trailing bytes after the record: {bytes}")]
    Trailing {
        /// The number of extra bytes.
        bytes: usize,
    },
}

impl CodecError {
    pub(super) fn malformed(reason: impl ToString) -> Self {
        let reason = reason.to_string();
        Self::Malformed { reason }
    }
}

impl From<CodecError> for std::io::Error {
    fn from(error: CodecError) -> Self {
        Self::new(std::io::ErrorKind::InvalidData, error)
    }
}

/// Encodes a record.
///
/// # Errors
/// The record is longer than [`RECORD_BYTES_MAX`].
pub(super) fn encode<T: Serialize>(record: &T) -> Result<Vec<u8>, CodecError> {
    let mut bytes = Vec::new();
    encode_into(record, &mut bytes)?;
    Ok(bytes)
}

/// Appends an encoded record to `out`, and returns its size.
///
/// # Errors
/// The record is longer than [`RECORD_BYTES_MAX`]. The caller must discard any bytes that were appended.
pub(super) fn encode_into<T: Serialize>(record: &T, out: &mut Vec<u8>) -> Result<usize, CodecError> {
    let start = out.len();
    out.push(FORMAT);
    bincode::serde::encode_into_std_write(record, out, CONFIG).map_err(CodecError::malformed)?;
    let bytes = out.len().saturating_sub(start);
    check_length(bytes, RECORD_BYTES_MAX)?;
    Ok(bytes)
}

/// Decodes `bytes` as exactly one record of at most `max` bytes.
///
/// # Errors
/// The input is too long, has a different format, is malformed, or continues after the record.
pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8], max: usize) -> Result<T, CodecError> {
    check_length(bytes.len(), max.min(RECORD_BYTES_MAX))?;
    let (&format, body) = bytes.split_first().ok_or(CodecError::Empty)?;
    if format != FORMAT {
        return Err(CodecError::UnknownFormat { found: format });
    }
    let read = if body.len() <= SHORT_BYTES {
        bincode::serde::decode_from_slice(body, CONFIG.with_limit::<SHORT_COUNTED_MAX>())
    } else {
        bincode::serde::decode_from_slice(body, CONFIG)
    };
    let (record, used) = read.map_err(CodecError::malformed)?;
    match body.len().checked_sub(used) {
        Some(0) => Ok(record),
        Some(bytes) => Err(CodecError::Trailing { bytes }),
        None => Err(CodecError::malformed("unexpected end of record")),
    }
}

fn check_length(bytes: usize, max: usize) -> Result<(), CodecError> {
    if bytes > max {
        return Err(CodecError::TooLong { bytes, max });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_comes_back_as_it_was() {
        let bytes = encode(&(7_u64, "name".to_owned())).unwrap();
        assert_eq!(
            decode::<(u64, String)>(&bytes, 100).unwrap(),
            (7, "name".to_owned())
        );
    }

    #[test]
    fn bytes_after_a_record_are_refused() {
        let mut bytes = encode(&7_u64).unwrap();
        bytes.push(0);
        assert_eq!(decode::<u64>(&bytes, 100), Err(CodecError::Trailing { bytes: 1 }));
    }

    #[test]
    fn another_format_is_refused() {
        let mut bytes = encode(&7_u64).unwrap();
        bytes[0] = 2;
        assert_eq!(
            decode::<u64>(&bytes, 100),
            Err(CodecError::UnknownFormat { found: 2 })
        );
        assert_eq!(decode::<u64>(&[], 100), Err(CodecError::Empty));
    }

    #[test]
    fn a_record_past_its_limit_is_refused_before_it_is_read() {
        let bytes = encode(&vec![0_u8; 50]).unwrap();
        assert!(matches!(
            decode::<Vec<u8>>(&bytes, 40),
            Err(CodecError::TooLong { max: 40, .. })
        ));
    }

    #[test]
    fn a_length_beyond_the_limit_allocates_nothing() {
        // A vector that claims 2^60 bytes.
        let mut bytes = vec![FORMAT, 253];
        bytes.extend_from_slice(&(1_u64 << 60).to_le_bytes());
        assert!(matches!(
            decode::<Vec<u8>>(&bytes, 100),
            Err(CodecError::Malformed { .. })
        ));
    }

    #[test]
    fn a_length_that_lies_takes_no_more_than_a_short_record_may() {
        // A string that claims 32 MiB, which would fit in the largest record.
        let mut bytes = vec![FORMAT, 252];
        bytes.extend_from_slice(&(32_u32 << 20).to_le_bytes());
        let refused = decode::<String>(&bytes, RECORD_BYTES_MAX).unwrap_err();
        let reason = bincode::error::DecodeError::LimitExceeded.to_string();
        assert_eq!(refused, CodecError::Malformed { reason });
        // The worst case for a valid short record: each byte counts as 8.
        let numbers = vec![1_u64; SHORT_BYTES - 10];
        let bytes = encode(&numbers).unwrap();
        assert_eq!(decode::<Vec<u64>>(&bytes, RECORD_BYTES_MAX), Ok(numbers));
    }

    #[test]
    fn every_cut_of_a_record_is_an_error() {
        let bytes = encode(&(300_u64, vec![1_u64, 2, 3], Some("x".to_owned()))).unwrap();
        for end in 0..bytes.len() {
            assert!(decode::<(u64, Vec<u64>, Option<String>)>(&bytes[..end], 100).is_err());
        }
    }
}
