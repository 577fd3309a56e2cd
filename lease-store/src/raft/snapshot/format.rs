//! The bytes of a snapshot: [`crate::disk::blocks`] with a magic number, whose head says what the snapshot covers.

use std::io::{self, Read, Write};

use super::super::codec;
use super::super::records::SnapshotRecord;
use crate::disk::blocks::{BlockReader, BlockWriter, Magic};

const MAGIC: Magic = *b"LEASSNP1";

/// Bytes of the head at the most: it lists the members of the cluster.
const HEAD_BYTES_MAX: usize = 1_024 * 1_024;

/// Begins a snapshot that covers this; the state is written next.
pub(in crate::raft) fn write_head<W: Write>(out: W, head: &SnapshotRecord) -> io::Result<BlockWriter<W>> {
    BlockWriter::begin(out, MAGIC, codec::encode(head)?)
}

/// Reads what a snapshot covers; the state is read next.
pub(in crate::raft) fn read_head<R: Read>(from: R) -> io::Result<(SnapshotRecord, BlockReader<R>)> {
    let (head, reader) = BlockReader::begin(from, MAGIC)?;
    Ok((codec::decode(&head, HEAD_BYTES_MAX)?, reader))
}
