use std::fs;
use std::path::{Path, PathBuf};

use super::*;

const FILE_BYTES: usize = 3 * STEP_BYTES as usize + 5;

fn large_file(directory: &Path) -> (PathBuf, File) {
    let path = directory.join("large");
    fs::write(&path, vec![7; FILE_BYTES]).unwrap();
    let file = File::options().write(true).open(&path).unwrap();
    (path, file)
}

fn length(file: &File) -> usize {
    file.metadata().unwrap().len().try_into().unwrap()
}

#[test]
fn a_large_file_is_written_whole_with_at_most_one_step_unsynced() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("large");
    let contents = Vec::from_iter((0..=250).cycle().take(FILE_BYTES));
    let mut writer = PacedFile::buffered(File::create(&path).unwrap());
    writer.get_mut().paced_until += Duration::from_secs(3_600);
    for block in contents.chunks(64 * 1_024) {
        writer.write_all(block).unwrap();
        assert!(writer.get_ref().unsynced <= STEP_BYTES as usize);
    }
    writer.flush().unwrap();
    assert_eq!(fs::read(path).unwrap(), contents);
}

#[test]
fn a_file_that_has_taken_too_long_is_finished_without_further_steps() {
    let mut writer = PacedFile::buffered(tempfile::tempfile().unwrap());
    let file = writer.get_mut();
    file.step_began = file.paced_until;
    for _ in 0..3 {
        file.write_all(&vec![7; STEP_BYTES as usize]).unwrap();
    }
    assert_eq!(file.unsynced, 3 * STEP_BYTES as usize);
}

#[test]
fn a_removed_file_is_truncated() {
    let directory = tempfile::tempdir().unwrap();
    let (path, file) = large_file(directory.path());
    fs::remove_file(path).unwrap();
    shrink(&file, &Folder::open(directory.path()).unwrap()).unwrap();
    assert_eq!(length(&file), 0);
}

#[test]
fn a_removed_file_keeps_its_contents_for_another_link() {
    let directory = tempfile::tempdir().unwrap();
    let (path, file) = large_file(directory.path());
    fs::hard_link(&path, directory.path().join("copy")).unwrap();
    fs::remove_file(path).unwrap();
    shrink(&file, &Folder::open(directory.path()).unwrap()).unwrap();
    assert_eq!(length(&file), FILE_BYTES);
}

#[test]
fn a_removed_file_keeps_its_contents_for_a_reader() {
    let directory = tempfile::tempdir().unwrap();
    let (path, file) = large_file(directory.path());
    let reader = File::open(&path).unwrap();
    reader.lock_shared().unwrap();
    fs::remove_file(path).unwrap();
    shrink(&file, &Folder::open(directory.path()).unwrap()).unwrap();
    assert_eq!(length(&reader), FILE_BYTES);
}

#[test]
fn removal_takes_the_name_at_once_and_reports_a_missing_file() {
    let directory = tempfile::tempdir().unwrap();
    large_file(directory.path());
    let folder = Folder::open(directory.path()).unwrap();
    remove(&folder, "large").unwrap();
    assert_eq!(
        remove(&folder, "large").unwrap_err().kind(),
        io::ErrorKind::NotFound
    );
}
