//! Reads a snapshot in chunks, for sending to a peer.

use std::io::Read;

use bytes::Bytes;

use super::{SnapshotData, SnapshotError, length_of};

/// A snapshot that is being sent. Reading it blocks.
pub(in crate::raft) struct Outgoing {
    data: SnapshotData,
    reader: Box<dyn Read + Send>,
    bytes: u64,
    sent: u64,
}

impl SnapshotData {
    /// Opens the snapshot for sending.
    ///
    /// # Errors
    /// The file cannot be opened, for example because it was superseded and removed.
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
    /// The total size of the snapshot.
    pub(in crate::raft) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Reads the next chunk of at most `bytes_max` bytes. An empty chunk marks the end.
    ///
    /// # Errors
    /// The disk failed, or the file has been truncated.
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
