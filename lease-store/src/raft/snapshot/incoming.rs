//! Stores a peer's snapshot under a temporary name, and verifies all of it before Raft sees it.

use std::fs::File;
use std::io::{self, Write as _};

use super::format::read_head;
use super::{Draft, SnapshotData, SnapshotError, SnapshotStore};
use crate::disk::crash_point::CrashPoint;
use crate::raft::types::SnapshotMeta;

/// The size limit of a snapshot. It is far above what the state machine's limits allow, and bounds the space
/// that a peer can make this node use.
const BYTES_MAX: u64 = 64 * 1_024 * 1_024 * 1_024;

/// The reason that a peer's snapshot was rejected. The received data is discarded.
#[derive(Debug, thiserror::Error)]
pub(in crate::raft) enum IncomingError {
    /// The snapshot is too large, or chunks are missing, duplicated or beyond the announced size.
    #[error("the received chunks do not match the announced snapshot")]
    Pieces,
    /// The snapshot was corrupted in transit, or was already damaged on the peer.
    #[error("it is damaged: {reason}")]
    Damaged {
        /// The check that failed.
        reason: String,
    },
    /// This node's disk failed.
    #[error("it cannot be stored")]
    Storage(#[from] SnapshotError),
}

/// A snapshot that is being received. Its methods block. Dropping it removes the received data.
pub(in crate::raft) struct Incoming {
    meta: SnapshotMeta,
    bytes: u64,
    received: u64,
    sum: crc32fast::Hasher,
    held: Held,
}

enum Held {
    Memory(Vec<u8>),
    File { draft: Draft, file: File },
}

/// A complete, verified snapshot. Dropping it removes the file unless Raft has installed it.
pub(in crate::raft) struct Received {
    data: SnapshotData,
    /// Removes the file if it still has its temporary name.
    _draft: Option<Draft>,
}

impl Received {
    pub(in crate::raft) fn data(&self) -> SnapshotData {
        self.data.clone()
    }
}

impl SnapshotStore {
    /// Starts receiving a snapshot of `bytes` bytes.
    ///
    /// # Errors
    /// The snapshot is too large, or the disk failed.
    pub(in crate::raft) fn receive(
        &self,
        meta: &SnapshotMeta,
        bytes: u64,
    ) -> Result<Incoming, IncomingError> {
        if bytes > BYTES_MAX {
            return Err(IncomingError::Pieces);
        }
        let held = match &self.folder {
            None => Held::Memory(Vec::new()),
            Some(folder) => {
                let (draft, file) = Draft::create(folder, meta)?;
                Held::File { draft, file }
            }
        };
        Ok(Incoming {
            meta: meta.clone(),
            bytes,
            received: 0,
            sum: crc32fast::Hasher::new(),
            held,
        })
    }
}

impl Incoming {
    /// Appends a chunk.
    ///
    /// # Errors
    /// The chunk is out of order or exceeds the announced size, or the disk failed.
    pub(in crate::raft) fn write(&mut self, offset: u64, piece: &[u8]) -> Result<(), IncomingError> {
        let received = self.received.saturating_add(piece.len() as u64);
        if offset != self.received || received > self.bytes {
            return Err(IncomingError::Pieces);
        }
        match &mut self.held {
            Held::Memory(bytes) => bytes.extend_from_slice(piece),
            Held::File { draft, file } => file
                .write_all(piece)
                .map_err(|error| draft.error("write", error))?,
        }
        self.sum.update(piece);
        self.received = received;
        CrashPoint::SnapshotPieceReceived.pass();
        Ok(())
    }

    /// Verifies the snapshot's length, its checksum, each block, and that its metadata is as announced.
    ///
    /// # Errors
    /// A check failed, or the disk failed.
    pub(in crate::raft) fn finish(self, checksum: u32) -> Result<Received, IncomingError> {
        if self.received != self.bytes {
            return Err(IncomingError::Pieces);
        }
        if self.sum.finalize() != checksum {
            let reason = "its sum is another than its sender's".to_owned();
            return Err(IncomingError::Damaged { reason });
        }
        let (data, draft) = match self.held {
            Held::Memory(bytes) => (SnapshotData::Memory(bytes.into()), None),
            Held::File { draft, file } => {
                file.sync_all().map_err(|error| draft.error("sync", error))?;
                (SnapshotData::File(draft.path().into()), Some(draft))
            }
        };
        check(&data, &self.meta)?;
        Ok(Received { data, _draft: draft })
    }
}

/// Verifies the metadata and every block, so that a damaged file on the sender cannot stop the receiver.
fn check(data: &SnapshotData, meta: &SnapshotMeta) -> Result<(), IncomingError> {
    let damaged = |error: io::Error| IncomingError::Damaged {
        reason: error.to_string(),
    };
    let (head, mut reader) = read_head(data.open()?).map_err(damaged)?;
    if head.meta().ok().as_ref() != Some(meta) {
        let reason = "it covers something else than was announced".to_owned();
        return Err(IncomingError::Damaged { reason });
    }
    io::copy(&mut reader, &mut io::sink()).map_err(damaged)?;
    reader.finish().map_err(damaged)
}
