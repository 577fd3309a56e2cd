//! Writes and removes large files in small steps, so that the log's syncs never wait long for the disk.
//!
//! Syncing 64 MiB at once occupies a disk for about 100 ms, and freeing as much for about 30 ms.

#[cfg(test)]
mod tests;

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::MetadataExt as _;
use std::thread;
use std::time::Duration;

use super::folder::{Access, Folder};
use crate::runtime::{AsyncRuntime, Rt as _, Tokio};

const STEP_BYTES: u32 = 1_024 * 1_024;

/// After this time, the rest of a file is written at full speed, because a shutdown waits for it.
const PACED_MAX: Duration = Duration::from_secs(10);

/// A file that is synced after each step, and then left alone for as long as the step took.
pub(crate) struct PacedFile {
    file: File,
    unsynced: usize,
    step_began: <Tokio as AsyncRuntime>::Instant,
    paced_until: <Tokio as AsyncRuntime>::Instant,
}

impl PacedFile {
    /// The caller must still flush the writer and sync the last step.
    pub(crate) fn buffered(file: File) -> BufWriter<Self> {
        let paced = Self {
            file,
            unsynced: 0,
            step_began: Tokio::now(),
            paced_until: Tokio::now() + PACED_MAX,
        };
        BufWriter::new(paced)
    }
}

impl Write for PacedFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.unsynced >= STEP_BYTES as usize && self.step_began < self.paced_until {
            self.file.sync_data()?;
            thread::park_timeout(Tokio::now() - self.step_began);
            (self.unsynced, self.step_began) = (0, Tokio::now());
        }
        let written = self.file.write(bytes)?;
        self.unsynced = self.unsynced.saturating_add(written);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// Removes a file at once, and frees its space in the background.
///
/// A reader that must be able to finish takes a shared lock on the file.
pub(crate) fn remove(folder: &Folder, name: &str) -> io::Result<()> {
    let file = folder.file(name, Access::Write);
    folder.remove(name)?;
    // After any failure, closing the file frees its space in one step.
    if let Ok(file) = file {
        let folder = folder.clone();
        let thread = thread::Builder::new().name("remove".to_owned());
        drop(thread.spawn(move || shrink(&file, &folder)));
    }
    Ok(())
}

/// Truncates a removed file, unless it has another link or a reader.
fn shrink(file: &File, folder: &Folder) -> io::Result<()> {
    let metadata = file.metadata()?;
    let steps = metadata.len() / u64::from(STEP_BYTES);
    if steps == 0 || metadata.nlink() > 0 || file.try_lock().is_err() {
        return Ok(());
    }
    // Otherwise a crash could bring the name back with a part of the contents.
    folder.sync()?;
    for step in (0..steps).rev() {
        let began = Tokio::now();
        file.set_len(step.saturating_mul(STEP_BYTES.into()))?;
        // A journaling file system frees the blocks only when it commits.
        file.sync_all()?;
        thread::park_timeout(Tokio::now() - began);
    }
    Ok(())
}
