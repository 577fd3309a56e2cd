//! A sequence of keys with their values. It is the body of a journal record, of a page of grants and of an index block.
//!
//! An entry has three LEB128 numbers: the bytes that its key shares with the previous key, the length of the rest of the
//! key, and the length of the value plus one, or zero for a removal. The rest of the key and the value follow.

use std::io;
use std::ops::Range;

#[derive(Debug, Default)]
pub(super) struct BlockWriter {
    bytes: Vec<u8>,
    last_key: Vec<u8>,
    entries: usize,
}

impl BlockWriter {
    pub(super) fn push(&mut self, key: &[u8], value: Option<&[u8]>) {
        let shared = match self.entries {
            0 => 0,
            _ => self.shared_with_last(key),
        };
        let (_, rest) = key.split_at(shared);
        for number in [shared, rest.len(), value.map_or(0, |value| value.len() + 1)] {
            put_number(&mut self.bytes, number);
        }
        self.bytes.extend_from_slice(rest);
        self.bytes.extend_from_slice(value.unwrap_or_default());
        self.last_key.truncate(shared);
        self.last_key.extend_from_slice(rest);
        self.entries += 1;
    }

    /// The length of the prefix that `key` shares with the last key, which may be in the previous block.
    pub(super) fn shared_with_last(&self, key: &[u8]) -> usize {
        key.iter().zip(&self.last_key).take_while(|(a, b)| a == b).count()
    }

    pub(super) const fn entries(&self) -> usize {
        self.entries
    }

    pub(super) const fn size(&self) -> usize {
        self.bytes.len()
    }

    pub(super) fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }

    /// Returns the block's length (4 bytes, little-endian) and its LZ4 compression, and starts a new block.
    pub(super) fn take_compressed(&mut self) -> Vec<u8> {
        let compressed = lz4_flex::block::compress_prepend_size(&self.bytes);
        self.bytes.clear();
        self.entries = 0;
        compressed
    }
}

/// The inverse of [`BlockWriter::take_compressed`].
pub(super) fn decompress(bytes: &[u8]) -> io::Result<Vec<u8>> {
    lz4_flex::block::decompress_size_prepended(bytes).map_err(io::Error::other)
}

/// A position in a block. It starts before the first entry.
#[derive(Debug)]
pub(super) struct BlockReader<B> {
    bytes: B,
    next: usize,
    key: Vec<u8>,
    value: Option<Range<usize>>,
}

impl<B: AsRef<[u8]>> BlockReader<B> {
    pub(super) fn new(bytes: B) -> Self {
        Self {
            bytes,
            next: 0,
            key: Vec::with_capacity(64),
            value: None,
        }
    }

    /// Moves to the next entry, and returns whether there is one.
    pub(super) fn advance(&mut self) -> io::Result<bool> {
        if self.next == self.bytes.as_ref().len() {
            return Ok(false);
        }
        self.read_entry()
            .ok_or_else(|| io::Error::other("an entry is truncated"))?;
        Ok(true)
    }

    fn read_entry(&mut self) -> Option<()> {
        let bytes = self.bytes.as_ref();
        let mut rest = bytes.get(self.next..)?;
        let shared = take_number(&mut rest)?;
        let key_len = take_number(&mut rest)?;
        let value_len = take_number(&mut rest)?.checked_sub(1);
        self.key.truncate(shared);
        self.key.extend_from_slice(rest.split_off(..key_len)?);
        rest.split_off(..value_len.unwrap_or(0))?;
        self.next = bytes.len() - rest.len();
        self.value = value_len.map(|len| self.next - len..self.next);
        Some(())
    }

    pub(super) fn key(&self) -> &[u8] {
        &self.key
    }

    /// `None` for a removal.
    pub(super) fn value(&self) -> Option<&[u8]> {
        self.bytes.as_ref().get(self.value.clone()?)
    }
}

fn put_number(bytes: &mut Vec<u8>, mut number: usize) {
    loop {
        let [low, ..] = number.to_le_bytes();
        number >>= 7;
        if number == 0 {
            return bytes.push(low);
        }
        bytes.push(low | 0x80);
    }
}

#[inline]
fn take_number(bytes: &mut &[u8]) -> Option<usize> {
    let (mut number, mut shift) = (0, 0);
    loop {
        let byte = *bytes.split_off_first()?;
        number |= usize::from(byte & 0x7f).checked_shl(shift)?;
        if byte < 0x80 {
            return Some(number);
        }
        shift += 7;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_layout_does_not_change() {
        let mut block = BlockWriter::default();
        block.push(b"abc", Some(b"1"));
        block.push(b"abd", None);
        block.push(b"a", Some(&[7; 127]));
        let expected = [b"\0\x03\x02abc1\x02\x01\0d\x01\0\x80\x01".as_slice(), &[7; 127]].concat();
        assert_eq!(block.into_bytes(), expected);
    }
}
