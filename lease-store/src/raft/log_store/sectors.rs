//! The layout of a log file: a sequence of sectors, each with its own checksum.
//!
//! A *group* is the unit of one write. It starts at a sector boundary, and its last sector is padded with
//! zeros. Unwritten parts of a file are zeros, and a group is written only after the previous one is synced.
//! In an undamaged file, every sector is therefore valid or all zeros, and zero sectors occur only after the
//! last synced group.
//!
//! ```text
//! checksum (u32)   CRC-32 of the sector's position in its file, followed by the fields below
//! left (u32)       the number of sectors of this group that follow
//! group (u64)      the group's number, which is one more than the previous group's
//! content          496 bytes
//! ```
//! Numbers are little-endian. The format assumes that a disk writes a 512-byte sector atomically.

pub(super) const SECTOR_BYTES: usize = 512;
/// The size of a sector's header.
const HEAD_BYTES: usize = 16;
/// The size of a sector's content.
pub(super) const CONTENT_BYTES: usize = SECTOR_BYTES - HEAD_BYTES;

pub(super) type SectorBytes = [u8; SECTOR_BYTES];

/// A decoded sector.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Sector<'bytes> {
    /// The sector was never written, or the write never reached the disk.
    Zeros,
    Written {
        group: u64,
        left: u32,
        content: &'bytes [u8],
    },
    /// The sector's checksum does not match.
    Damaged,
}

/// Appends the sectors of a group to `out`. `place` is the position of the first sector in the file.
pub(super) fn lay_out(content: &[u8], group: u64, place: u64, out: &mut Vec<u8>) {
    let pieces = content.chunks(CONTENT_BYTES);
    let count = u32::try_from(pieces.len()).unwrap_or(u32::MAX);
    for ((piece, place), left) in pieces.zip(place..).zip((0..count).rev()) {
        let mut sector = [0; SECTOR_BYTES];
        let (sum, summed) = sector.split_at_mut(4);
        let (head, room) = summed.split_at_mut(HEAD_BYTES - 4);
        let (left_at, group_at) = head.split_at_mut(4);
        left_at.copy_from_slice(&left.to_le_bytes());
        group_at.copy_from_slice(&group.to_le_bytes());
        room.split_at_mut(piece.len()).0.copy_from_slice(piece);
        sum.copy_from_slice(&checksum(place, summed));
        out.extend_from_slice(&sector);
    }
}

/// Decodes the sector at position `place` of its file.
pub(super) fn read(bytes: &SectorBytes, place: u64) -> Sector<'_> {
    if bytes == &[0; SECTOR_BYTES] {
        return Sector::Zeros;
    }
    let parts = bytes.split_first_chunk::<4>().and_then(|(sum, summed)| {
        let (left, rest) = summed.split_first_chunk::<4>()?;
        let (group, content) = rest.split_first_chunk::<8>()?;
        (*sum == checksum(place, summed)).then_some((left, group, content))
    });
    parts.map_or(Sector::Damaged, |(left, group, content)| Sector::Written {
        group: u64::from_le_bytes(*group),
        left: u32::from_le_bytes(*left),
        content,
    })
}

fn checksum(place: u64, bytes: &[u8]) -> [u8; 4] {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&place.to_le_bytes());
    hasher.update(bytes);
    hasher.finalize().to_le_bytes()
}
