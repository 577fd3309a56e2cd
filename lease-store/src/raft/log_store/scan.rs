//! Scans a log file, and distinguishes a group that a crash left incomplete from damage.

use std::io::{self, Read};

use super::sectors::{self, SECTOR_BYTES, Sector, SectorBytes};

/// The result of scanning a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Scanned {
    /// The number of sectors up to the end of the last complete group.
    pub(super) sectors: u64,
    /// The number of the next group.
    pub(super) next_group: u64,
    pub(super) tail: Tail,
}

/// What follows the last complete group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Tail {
    /// Only zeros, or the end of the file.
    Free,
    /// Part of a group that was never synced, and therefore never acknowledged.
    CutOff,
}

/// Reads a file that starts at `first_group`. Calls `on_group` with the position of each complete group's
/// first sector, and its content.
///
/// A group is written only after the previous one is synced, so only the last group may lack sectors. Any
/// other gap is an error, and so is any sector with a bad checksum.
pub(super) fn scan(
    from: &mut impl Read,
    first_group: u64,
    mut on_group: impl FnMut(u64, &[u8]) -> io::Result<()>,
) -> io::Result<Scanned> {
    let mut found = Scanned {
        sectors: 0,
        next_group: first_group,
        tail: Tail::Free,
    };
    // The content of the current group so far, and the `left` value that its next sector must have.
    let mut content = Vec::new();
    let mut due: Option<u32> = None;
    let mut any_missing = false;
    let mut place = 0_u64;
    while let Some(bytes) = next_sector(from)? {
        match sectors::read(&bytes, place) {
            Sector::Zeros => any_missing = true,
            Sector::Written { group, .. } if group != found.next_group => {
                let wanted = found.next_group;
                return Err(damaged(&format!(
                    "sector {place} belongs to group {group}, expected {wanted}"
                )));
            }
            Sector::Written { .. } if any_missing => found.tail = Tail::CutOff,
            Sector::Written { left, .. } if due.is_some_and(|due| due != left) => {
                return Err(damaged(&format!("sector {place} is out of sequence")));
            }
            Sector::Written {
                left, content: piece, ..
            } => {
                content.extend_from_slice(piece);
                due = left.checked_sub(1);
                if due.is_none() {
                    on_group(found.sectors, &content)?;
                    content.clear();
                    found.sectors = place.saturating_add(1);
                    found.next_group = found.next_group.saturating_add(1);
                }
            }
            Sector::Damaged => return Err(damaged(&format!("checksum mismatch in sector {place}"))),
        }
        place = place.saturating_add(1);
    }
    if !content.is_empty() {
        found.tail = Tail::CutOff;
    }
    Ok(found)
}

/// Returns the next sector, or `None` at the end of the file. A partial sector there is ignored, because it
/// was never synced.
fn next_sector(from: &mut impl Read) -> io::Result<Option<SectorBytes>> {
    let mut bytes = [0; SECTOR_BYTES];
    match from.read_exact(&mut bytes) {
        Ok(()) => Ok(Some(bytes)),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
        Err(error) => Err(error),
    }
}

pub(super) fn damaged(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what.to_owned())
}

#[cfg(test)]
mod tests {
    use super::super::sectors::{CONTENT_BYTES, lay_out};
    use super::*;

    const FIRST: u64 = 7;

    fn written(groups: &[Vec<u8>]) -> Vec<u8> {
        let mut file = Vec::new();
        for (group, number) in groups.iter().zip(FIRST..) {
            let place = (file.len() / SECTOR_BYTES) as u64;
            lay_out(group, number, place, &mut file);
        }
        file
    }

    /// Returns the groups in `file`, with their padding, and the state of its tail.
    fn found(file: &[u8]) -> io::Result<(Vec<Vec<u8>>, Tail)> {
        let mut groups = Vec::new();
        let scanned = scan(&mut &*file, FIRST, |_, content| {
            groups.push(content.to_vec());
            Ok(())
        })?;
        assert_eq!(scanned.next_group, FIRST + groups.len() as u64);
        Ok((groups, scanned.tail))
    }

    fn groups() -> Vec<Vec<u8>> {
        [1, CONTENT_BYTES, 3 * CONTENT_BYTES - 1, 4 * CONTENT_BYTES + 1]
            .iter()
            .zip(1_u8..)
            .map(|(&bytes, value)| vec![value; bytes])
            .collect()
    }

    fn starts_of(groups: &[Vec<u8>], wanted: &[Vec<u8>]) -> bool {
        groups.len() == wanted.len()
            && groups
                .iter()
                .zip(wanted)
                .all(|(group, wanted)| group.starts_with(wanted))
    }

    #[test]
    fn whatever_part_of_the_last_group_reached_the_disk_the_others_are_there_and_it_is_not() {
        let groups = groups();
        let (last, before) = groups.split_last().unwrap();
        let whole = written(&groups);
        let begins = written(before).len();
        let sectors = last.len().div_ceil(CONTENT_BYTES);
        for kept in 0..(1_u32 << sectors) {
            for room in [0, 3 * SECTOR_BYTES] {
                let mut file = whole.clone();
                file.resize(whole.len() + room, 0);
                for sector in (0..sectors).filter(|sector| kept & (1 << sector) == 0) {
                    let at = begins + sector * SECTOR_BYTES;
                    file[at..at + SECTOR_BYTES].fill(0);
                }
                let (found, tail) = found(&file).unwrap();
                let all = kept + 1 == 1 << sectors;
                let wanted = if all { groups.as_slice() } else { before };
                assert!(starts_of(&found, wanted), "{kept:b}");
                let cut_off = if all || kept == 0 {
                    Tail::Free
                } else {
                    Tail::CutOff
                };
                assert_eq!(tail, cut_off, "{kept:b}");
            }
        }
    }

    #[test]
    fn a_file_that_ends_anywhere_in_its_last_group_has_the_others() {
        let groups = groups();
        let (_, before) = groups.split_last().unwrap();
        let whole = written(&groups);
        for end in written(before).len()..whole.len() {
            assert!(starts_of(&found(&whole[..end]).unwrap().0, before), "{end}");
        }
    }

    #[test]
    fn a_sector_that_is_missing_before_the_last_group_is_damage() {
        let groups = groups();
        let whole = written(&groups);
        let last_begins = written(groups.split_last().unwrap().1).len();
        for at in (0..last_begins).step_by(SECTOR_BYTES) {
            let mut file = whole.clone();
            file[at..at + SECTOR_BYTES].fill(0);
            assert!(found(&file).is_err(), "sector {}", at / SECTOR_BYTES);
        }
    }

    #[test]
    fn every_flipped_bit_is_damage_also_in_the_last_group_and_in_the_room_behind_it() {
        let mut file = written(&groups());
        file.resize(file.len() + SECTOR_BYTES, 0);
        for position in 0..file.len() {
            for bit in 0..8 {
                file[position] ^= 1 << bit;
                assert!(found(&file).is_err(), "bit {bit} of byte {position}");
                file[position] ^= 1 << bit;
            }
        }
        assert!(found(&file).is_ok());
    }

    #[test]
    fn a_sector_in_the_place_of_another_is_damage() {
        let whole = written(&groups());
        for (from, to) in [(2, 3), (5, 6), (0, 1), (8, 7)] {
            let mut file = whole.clone();
            let sector = whole[from * SECTOR_BYTES..][..SECTOR_BYTES].to_vec();
            file[to * SECTOR_BYTES..][..SECTOR_BYTES].copy_from_slice(&sector);
            assert!(found(&file).is_err(), "{from} at {to}");
        }
    }
}
