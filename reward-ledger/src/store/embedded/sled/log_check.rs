//! Checks the checksums of sled's log before sled reads it.
//!
//! sled takes a bad checksum for the end of a segment, and continues with the next one. Some pages then return to older
//! versions. sled may panic over such a tree, search it without end, or return outdated rows. It also erases the segments
//! that it no longer finds a use for.
//!
//! Source: `pagecache/logger.rs` and `serialization.rs` of sled 0.34.7. The file is a sequence of segments. Each is all
//! zeros, or has a header and then messages.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::ops::Range;
use std::path::Path;

use super::damage::is_bad_block;
use super::directory::Ending;

const SEGMENT_HEADER_BYTES: usize = 20;
/// sled may leave this much unused at the end of a segment.
const MESSAGE_HEADER_BYTES_MAX: usize = 32;
const KIND_LAST_OF_SEGMENT: u8 = 2;
const KIND_MAX: u8 = 11;

/// Describes the first damage in the database at `path`. A tail that a crash left unfinished is not damage.
pub(super) fn find_damage(path: &Path, segment_bytes: usize, ending: Ending) -> io::Result<Option<String>> {
    match find_bad_offset(path, segment_bytes, ending) {
        Ok(offset) => Ok(offset.map(describe)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) if is_bad_block(&error) => Ok(Some(format!("a file in sled/ is unreadable: {error}"))),
        Err(error) => Err(error),
    }
}

pub(super) fn describe(offset: u64) -> String {
    format!("sled/db has a bad checksum after byte {offset}")
}

/// Replaces `bytes` with `len` bytes of the file. Those beyond its end are zeros.
pub(super) fn read_padded(mut file: &File, offset: u64, len: usize, bytes: &mut Vec<u8>) -> io::Result<()> {
    bytes.clear();
    bytes.reserve(len);
    file.seek(SeekFrom::Start(offset))?;
    file.take(len as u64).read_to_end(bytes)?;
    bytes.resize(len, 0);
    Ok(())
}

/// How much of a segment is intact, if it should have the position `start`.
pub(super) fn intact_bytes(segment: &[u8], start: u64) -> usize {
    match SegmentHeader::read(segment) {
        Some(header) if header.start == start => first_bad_message(segment, start).unwrap_or(segment.len()),
        Some(_) | None => 0,
    }
}

fn find_bad_offset(path: &Path, segment_bytes: usize, ending: Ending) -> io::Result<Option<u64>> {
    let file = File::open(path.join("db"))?;
    let offsets = (0..file.metadata()?.len()).step_by(segment_bytes);
    let mut bytes = Vec::new();

    let (mut stable, mut starts) = (snapshot_position(path)?, BTreeSet::new());
    for offset in offsets.clone() {
        read_padded(&file, offset, SEGMENT_HEADER_BYTES, &mut bytes)?;
        if let Some(header) = SegmentHeader::read(&bytes) {
            stable = stable.max(header.stable);
            if ending == Ending::Closed {
                stable = stable.max(header.start);
            }
            if !starts.insert(header.start) {
                return Ok(Some(offset));
            }
        }
    }

    let zeros = vec![0; segment_bytes];
    for offset in offsets {
        read_padded(&file, offset, segment_bytes, &mut bytes)?;
        let bad = match SegmentHeader::read(&bytes) {
            Some(SegmentHeader { start, .. }) => first_bad_message(&bytes, start).filter(|at| {
                let (number, rest) = (start / segment_bytes as u64, bytes.get(*at..).unwrap_or_default());
                // A closed log ends at its first bad message, unless damage hides later ones.
                start + (*at as u64) < stable
                    || (ending == Ending::Closed
                        && !zeros.starts_with(rest)
                        && has_message(rest, number..number + 1))
            }),
            None => (bytes != zeros).then_some(0),
        };
        if let Some(bad) = bad
            && (ending == Ending::Closed || !has_message_after(&bytes, stable))
        {
            return Ok(Some(offset + bad as u64));
        }
    }
    Ok(None)
}

/// The position in the log up to which the last start recovered. It is the name of that start's snapshot.
fn snapshot_position(path: &Path) -> io::Result<u64> {
    let mut newest = 0;
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        let name = entry.file_name();
        // sled verifies its other files, but would report a bad block in them like a failed write.
        if name != "db" && entry.file_type()?.is_file() {
            io::copy(&mut File::open(entry.path())?, &mut io::sink())?;
        }
        let digits = name.to_str().and_then(|name| name.strip_prefix("snap."));
        let position = digits.and_then(|digits| u64::from_str_radix(digits, 16).ok());
        newest = newest.max(position.unwrap_or(0));
    }
    Ok(newest)
}

/// Positions count the bytes of the log since its creation.
struct SegmentHeader {
    start: u64,
    /// Everything before this position was written when the segment was started.
    stable: u64,
}

impl SegmentHeader {
    fn read(segment: &[u8]) -> Option<Self> {
        let (checksum, rest) = segment.split_first_chunk()?;
        let fields: &[[u8; 8]; 2] = rest.as_chunks().0.first_chunk()?;
        let position = |field| u64::try_from(i64::from_le_bytes(field) ^ i64::MAX).unwrap_or(0);
        let [start, stable] = fields.map(position);
        let is_intact = !u32::from_le_bytes(*checksum) == crc32fast::hash(fields.as_flattened());
        is_intact.then_some(Self { start, stable })
    }
}

/// The offset of the first message that is corrupt or missing, in the segment that has the position `start`.
fn first_bad_message(segment: &[u8], start: u64) -> Option<usize> {
    let number = start / segment.len() as u64;
    let mut rest = segment.get(SEGMENT_HEADER_BYTES..)?;
    while rest.len() > MESSAGE_HEADER_BYTES_MAX {
        match read_message(rest, |found| found == number) {
            Some((KIND_LAST_OF_SEGMENT, _)) => break,
            Some((_, following)) => rest = following,
            None => return Some(segment.len() - rest.len()),
        }
    }
    None
}

/// Whether a crash interrupted the reuse of this segment. Its parts are written in any order.
fn has_message_after(segment: &[u8], stable: u64) -> bool {
    let first = stable.div_ceil(segment.len() as u64);
    // The upper bound only saves computing the checksums of random bytes.
    has_message(segment, first..first + u64::from(u8::MAX))
}

/// Whether an intact message of one of these segments starts anywhere in `bytes`.
fn has_message(bytes: &[u8], segments: Range<u64>) -> bool {
    let mut tails = (0..bytes.len()).filter_map(|offset| bytes.get(offset..));
    tails.any(|tail| read_message(tail, |number| segments.contains(&number)).is_some())
}

/// Returns the kind of an intact message whose segment number is wanted, and the bytes after it.
fn read_message(bytes: &[u8], is_wanted: impl Fn(u64) -> bool) -> Option<(u8, &[u8])> {
    let (checksum, fields) = bytes.split_first_chunk()?;
    let mut rest = fields;
    let kind = *rest
        .split_off_first()
        .filter(|kind| (1..=KIND_MAX).contains(kind))?;
    let len = usize::try_from(take_number(&mut rest)?).ok()?;
    take_number(&mut rest).filter(|segment| is_wanted(*segment))?;
    let _page = take_number(&mut rest)?;
    let (body, following) = rest.split_at_checked(len)?;

    let mut hasher = crc32fast::Hasher::new();
    hasher.update(body);
    hasher.update(fields.get(..fields.len() - rest.len())?);
    (!hasher.finalize() == u32::from_le_bytes(*checksum)).then_some((kind, following))
}

fn take_number(bytes: &mut &[u8]) -> Option<u64> {
    let mut byte = || bytes.split_off_first().map(|byte| u64::from(*byte));
    match byte()? {
        first @ 0..=240 => Some(first),
        first @ 241..=248 => Some(240 + 256 * (first - 241) + byte()?),
        249 => Some(2_288 + 256 * byte()? + byte()?),
        first => (0..first - 247).try_fold(0, |number, place| Some(number | byte()? << (8 * place))),
    }
}
