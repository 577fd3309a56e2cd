//! A scratch copy of the receipts of all packed grants, for reads in any other order than by id.
//!
//! sled decodes a whole page to return one row, which costs several times as much as reading a receipt from here. The file
//! has no name and is never synced: it is written again at each open. A record is the receipt's length (2 bytes, big-endian),
//! its CRC-32, and the receipt.

use std::cell::RefCell;
use std::fs::{self, File};
use std::io::{self, BufReader, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::Path;

use super::failed;
use crate::error::{Cause, StorageFailure};
use crate::types::Receipt;

/// Decoded receipts that are kept, since the rows of one claim are usually read together. A prime spreads the offsets.
const RECENT: u16 = 1_021;
/// Enough for most records to take one read.
const READ_BYTES: usize = 256;

#[derive(Debug)]
pub(super) struct Receipts {
    file: File,
    /// The length of the file, once `pending` is written.
    len: u64,
    pending: Vec<u8>,
    recent: RefCell<Vec<Option<(u64, Receipt)>>>,
}

impl Receipts {
    pub(super) fn create(dir: &Path) -> io::Result<Self> {
        let path = dir.join("receipts");
        let mut options = File::options();
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
        let file = options.read(true).append(true).create(true).open(&path)?;
        fs::remove_file(path)?;
        Ok(Self {
            len: file.metadata()?.len(),
            file,
            pending: Vec::new(),
            recent: RefCell::new(vec![None; RECENT.into()]),
        })
    }

    /// Adds a receipt, and returns the offset at which it can be read after [`Receipts::flush`].
    pub(super) fn push(&mut self, receipt: &Receipt) -> u64 {
        let (bytes, offset, before) = (receipt.as_bytes(), self.len, self.pending.len());
        self.pending
            .extend(u16::try_from(bytes.len()).unwrap_or(u16::MAX).to_be_bytes());
        self.pending.extend(crc32fast::hash(bytes).to_be_bytes());
        self.pending.extend(bytes);
        self.len += (self.pending.len() - before) as u64;
        offset
    }

    pub(super) fn flush(&mut self) -> Result<(), StorageFailure> {
        let written = self.file.write_all(&std::mem::take(&mut self.pending));
        written.map_err(failed("write the receipt cache"))
    }

    pub(super) fn get(&self, offset: u64) -> Result<Receipt, StorageFailure> {
        let mut recent = self.recent.borrow_mut();
        let place = usize::try_from(offset % u64::from(RECENT)).ok();
        match place.and_then(|place| recent.get_mut(place)) {
            Some(Some((cached, receipt))) if *cached == offset => Ok(receipt.clone()),
            place => {
                let receipt = self.read(offset).map_err(failed("read the receipt cache"))?;
                place
                    .into_iter()
                    .for_each(|place| *place = Some((offset, receipt.clone())));
                Ok(receipt)
            }
        }
    }

    fn read(&self, offset: u64) -> Result<Receipt, Cause> {
        (&self.file).seek(SeekFrom::Start(offset))?;
        let mut file = BufReader::with_capacity(READ_BYTES, &self.file);
        let mut header = [0; 6];
        file.read_exact(&mut header)?;
        let [high, low, checksum @ ..] = header;
        let mut bytes = vec![0; u16::from_be_bytes([high, low]).into()];
        file.read_exact(&mut bytes)?;
        if crc32fast::hash(&bytes).to_be_bytes() != checksum {
            return Err("checksum mismatch".into());
        }
        Ok(Receipt::from_bytes(&bytes)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Claim, ClaimId, UnixMillis};

    #[test]
    fn a_receipt_is_read_back_and_a_damaged_one_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        let mut receipts = Receipts::create(dir.path()).unwrap();
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
        let event = crate::RewardEventId::parse("x".repeat(READ_BYTES)).unwrap();
        let claim = Claim::unfenced_builder(42, event, 1).build().unwrap();
        let receipt = Receipt::issue(&claim, ClaimId::new(1), UnixMillis::new(0));
        let [first, second] = [(); 2].map(|()| receipts.push(&receipt));
        *receipts.pending.last_mut().unwrap() ^= 1;
        receipts.flush().unwrap();
        assert_eq!(receipts.get(first).unwrap(), receipt);
        let failure = lease_core::error_chain(&receipts.get(second).unwrap_err());
        assert!(failure.contains("checksum"), "{failure}");
    }
}
