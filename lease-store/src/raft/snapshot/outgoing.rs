//! The bytes of a snapshot as they leave for a peer, piece by piece.

use std::io::Read;

use bytes::Bytes;

use super::{SnapshotData, SnapshotError, length_of};

/// A snapshot that is being sent. Everything about it blocks.
pub(in crate::raft) struct Outgoing {
    data: SnapshotData,
    reader: Box<dyn Read + Send>,
    bytes: u64,
    sent: u64,
}

impl SnapshotData {
    /// Opens the snapshot to be sent.
    ///
    /// # Errors
    /// It cannot be opened: it may have been superseded and cleared.
    pub(in crate::raft) fn outgoing(&self) -> Result<Outgoing, SnapshotError> {
        Ok(Outgoing {
            reader: self.open()?,
            bytes: length_of(self)?,
            data: self.clone(),
            sent: 0,
        })
    }
}

impl Outgoing {
    /// Bytes in all.
    pub(in crate::raft) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The next bytes, at most `bytes_max`; none at the end.
    ///
    /// # Errors
    /// The disk failed, or the file is shorter than it was.
    pub(in crate::raft) fn next(&mut self, bytes_max: usize) -> Result<Bytes, SnapshotError> {
        let left = self.bytes.saturating_sub(self.sent);
        let length = usize::try_from(left).unwrap_or(usize::MAX).min(bytes_max);
        let mut piece = vec![0; length];
        let read = self.reader.read_exact(&mut piece);
        read.map_err(|error| self.data.io("read", error))?;
        self.sent = self.sent.saturating_add(piece.len() as u64);
        Ok(piece.into())
    }
}
