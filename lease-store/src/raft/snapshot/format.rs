//! The snapshot format: [`crate::disk::blocks`] with a magic number, and a header that holds the snapshot's
//! metadata.

use std::io::{self, Read, Write};

use super::super::codec;
use super::super::records::SnapshotRecord;
use crate::disk::blocks::{BlockReader, BlockWriter, Magic};

const MAGIC: Magic = *b"LEASSNP1";

/// The size limit of the header, which lists the cluster's members.
const HEAD_BYTES_MAX: usize = 1_024 * 1_024;

/// Writes the header, and returns the writer for the state.
pub(in crate::raft) fn write_head<W: Write>(out: W, head: &SnapshotRecord) -> io::Result<BlockWriter<W>> {
    BlockWriter::begin(out, MAGIC, codec::encode(head)?)
}

/// Reads the header, and returns it with the reader for the state.
pub(in crate::raft) fn read_head<R: Read>(from: R) -> io::Result<(SnapshotRecord, BlockReader<R>)> {
    let (head, reader) = BlockReader::begin(from, MAGIC)?;
    Ok((codec::decode(&head, HEAD_BYTES_MAX)?, reader))
}
