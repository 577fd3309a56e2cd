//! A run: an immutable file of sorted entries. Only its filter and the bounds of its blocks stay in memory.
//!
//! The file consists of frames: the compressed blocks, the filter, the blocks' lower bounds, the block list and the
//! [`Footer`]. The footer's offset follows. A frame ends with a checksum that also covers its offset and the run's id.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_64;

use super::files;
use super::filter::{Filter, Kinds};
use crate::store::codec::{self, Record};
use crate::store::embedded::sled::block::decompress;
use crate::store::embedded::sled::descriptors::when_free;
use crate::store::embedded::sled::on_disk;
use crate::store::embedded::sled::positioned::read_at;

/// An entry of the block list: the block's offset (8 bytes), and where its bound starts (4 bytes) and its length (2 bytes).
pub(super) const LISTED_BYTES: usize = 14;
/// Stands for the run's id in the checksum of the footer, which contains that id.
pub(super) const FOOTER_ID: u64 = 0;

/// The part of the ledger's history that a run covers.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Span {
    /// The digest at which the previous run ends, or 0.
    pub(super) from: u64,
    pub(super) to: u64,
    /// The number of tables that were merged into it.
    pub(super) tables: u64,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Footer {
    pub(super) id: u64,
    pub(super) span: Span,
    pub(super) kinds: Kinds,
    pub(super) filtered_keys: usize,
    /// The offset at which the blocks end.
    pub(super) filter_at: u64,
    pub(super) bounds_at: u64,
    pub(super) list_at: u64,
}

impl Record for Footer {
    /// Covers the whole layout of the index, including the derived entries. Another version is rebuilt.
    const VERSION: u8 = 1;
}

#[derive(derive_more::Debug)]
#[debug("{path:?}")]
pub(super) struct Run {
    pub(super) path: PathBuf,
    pub(super) footer: Footer,
    file: File,
    filter: Filter,
    bounds: Vec<u8>,
    list: Vec<u8>,
}

impl Run {
    pub(super) fn open(path: PathBuf) -> io::Result<Self> {
        let file = File::open(&path)?;
        let (end, mut footer_at) = (file.metadata()?.len().saturating_sub(8), [0; 8]);
        read_at(&file, &mut footer_at, end)?;
        let footer_at = u64::from_be_bytes(footer_at);
        let footer = read_frame(&file, FOOTER_ID, footer_at..end)?;
        let footer: Footer = codec::decode(&footer).map_err(io::Error::other)?;
        Ok(Self {
            filter: Filter(read_frame(&file, footer.id, footer.filter_at..footer.bounds_at)?),
            bounds: read_frame(&file, footer.id, footer.bounds_at..footer.list_at)?,
            list: read_frame(&file, footer.id, footer.list_at..footer_at)?,
            path,
            footer,
            file,
        })
    }

    /// The bytes of its blocks.
    pub(super) const fn size(&self) -> u64 {
        self.footer.filter_at
    }

    /// Whether it may have a key that starts with `prefix` and has this hash.
    pub(super) fn may_contain(&self, prefix: &[u8], hash: Option<u64>) -> bool {
        self.footer.kinds.may_contain(prefix) && hash.is_none_or(|hash| self.filter.may_contain(hash))
    }

    fn list(&self) -> &[[u8; LISTED_BYTES]] {
        self.list.as_chunks().0
    }

    pub(super) fn blocks(&self) -> usize {
        self.list().len()
    }

    /// The number of the block in which `key` is, or would be.
    pub(super) fn block_for(&self, key: &[u8]) -> usize {
        let following = self.list().partition_point(|&[.., a, b, c, d, high, low]| {
            let start = u32::from_be_bytes([a, b, c, d]) as usize;
            let len = usize::from(u16::from_be_bytes([high, low]));
            self.bounds.get(start..start + len) <= Some(key)
        });
        following.saturating_sub(1)
    }

    /// Checks that a start would find this run, and the frames that stay in memory. Its blocks then come from the disk too.
    pub(super) fn verify_file(&self) -> io::Result<()> {
        if !on_disk::is_in_place(&self.file, &self.path)? {
            return Err(io::Error::other("it was deleted or replaced"));
        }
        on_disk::evict(&self.file)?;
        when_free(|| Self::open(self.path.clone())).map(drop)
    }

    pub(super) fn block(&self, number: usize) -> io::Result<Vec<u8>> {
        self.frame(number)
            .and_then(|frame| decompress(&frame))
            .map_err(|error| self.corrupt(&error))
    }

    /// Describes a failed read, and makes the next start verify the whole index.
    pub(super) fn corrupt(&self, error: &io::Error) -> io::Error {
        self.path.parent().into_iter().for_each(files::suspect);
        let path = self.path.display();
        io::Error::other(format!("{path} is corrupt ({error}); the next start rebuilds it"))
    }

    pub(super) fn frame(&self, number: usize) -> io::Result<Vec<u8>> {
        let offset = |number: usize| {
            let listed = self.list().get(number).and_then(|listed| listed.first_chunk());
            listed.map_or(self.size(), |offset| u64::from_be_bytes(*offset))
        };
        read_frame(&self.file, self.footer.id, offset(number)..offset(number + 1))
    }
}

pub(super) fn checksum(id: u64, offset: u64, bytes: &[u8]) -> [u8; 8] {
    (XxHash3_64::oneshot(bytes) ^ id ^ offset).to_be_bytes()
}

fn read_frame(file: &File, id: u64, place: Range<u64>) -> io::Result<Vec<u8>> {
    let len = usize::try_from(place.end.saturating_sub(place.start)).map_err(io::Error::other)?;
    let mut frame = vec![0; len];
    read_at(file, &mut frame, place.start)?;
    let (bytes, stored) = frame.split_at(len.saturating_sub(8));
    if stored != checksum(id, place.start, bytes) {
        return Err(io::Error::other("checksum mismatch"));
    }
    frame.truncate(bytes.len());
    Ok(frame)
}
