use super::*;

#[test]
fn a_new_directory_is_made_with_those_above_it_and_opened_again() {
    let temporary = tempfile::tempdir().unwrap();
    let path = temporary.path().join("some/where/deep");
    let first = DataDir::open(&path, 7).unwrap();
    assert_eq!((first.node(), first.incarnation()), (7, 1));
    let cluster = first.cluster();
    drop(first);
    let second = DataDir::open(&path, 7).unwrap();
    assert_eq!((second.cluster(), second.incarnation()), (cluster, 2));
}

#[test]
fn the_small_files_have_the_recorded_bytes() {
    let temporary = tempfile::tempdir().unwrap();
    write_small(
        &Folder::open(temporary.path()).unwrap(),
        IDENTITY,
        "format 1\nnode 7\ncluster 00000000000000c1\n",
    )
    .unwrap();
    for folder in [LOG, SNAPSHOTS] {
        fs::create_dir(temporary.path().join(folder)).unwrap();
    }
    let directory = DataDir::open(temporary.path(), 7).unwrap();
    assert_eq!(directory.cluster(), 0xC1);
    directory.agree(0xD2, None).unwrap();
    directory.mark_member().unwrap();
    for name in [IDENTITY, INCARNATION, MEMBER, CLUSTER] {
        let bytes = fs::read(temporary.path().join(name)).unwrap();
        assert_eq!(
            crate::tests::recorded::recorded(&format!("stored/{name}"), &bytes),
            bytes
        );
    }
    assert_eq!(directory.hold_off_ms().unwrap(), None);

    directory.agree(0xD2, Some(30_000)).unwrap();
    let bytes = fs::read(temporary.path().join(CLUSTER)).unwrap();
    crate::tests::recorded::recorded("stored/cluster-with-hold-off", &bytes);
    assert_eq!(directory.agreed().unwrap(), Some(0xD2));
    assert_eq!(directory.hold_off_ms().unwrap(), Some(30_000));
}

#[test]
fn only_a_missing_file_is_reported_as_a_deletion() {
    let temporary = tempfile::tempdir().unwrap();
    let directory = DataDir::open(temporary.path(), 7).unwrap();
    directory.check_presence().unwrap();

    let lock = temporary.path().join(LOCK);
    fs::remove_file(&lock).unwrap();
    let error = directory.check_presence().unwrap_err();
    assert!(error.to_string().contains("was deleted"), "{error}");

    // A link to itself makes `stat` fail with another error.
    std::os::unix::fs::symlink(&lock, &lock).unwrap();
    let error = directory.check_presence().unwrap_err();
    assert!(error.raw_os_error().is_some(), "{error}");
}

#[test]
fn a_directory_that_takes_the_place_of_the_locked_one_is_not_written() {
    let root = tempfile::tempdir().unwrap();
    let [path, volume, hidden] = ["data", "volume", "hidden"].map(|name| root.path().join(name));
    drop(DataDir::open(&volume, 7).unwrap());
    let directory = DataDir::open(&path, 7).unwrap();
    fs::rename(&path, hidden).unwrap();
    fs::rename(volume, &path).unwrap();

    assert!(directory.agree(0xD2, None).is_err());
    assert!(directory.mark_member().is_err());
    assert!(directory.quarantine(Quarantine::LostEntries).is_err());
    assert!(directory.open_folders().is_err());
    let mut names = Folder::open(&path).unwrap().names().unwrap();
    names.sort();
    assert_eq!(names, [IDENTITY, INCARNATION, LOCK, LOG, SNAPSHOTS]);
}

#[test]
fn a_second_user_is_refused_with_an_error_that_names_the_first() {
    let temporary = tempfile::tempdir().unwrap();
    let first = DataDir::open(temporary.path(), 7).unwrap();
    let error = DataDir::open(temporary.path(), 7).unwrap_err();
    let ours = std::process::id();
    assert!(matches!(&error, DataDirError::InUse { process: Some(process), .. } if *process == ours));
    assert!(
        error
            .to_string()
            .contains(&temporary.path().canonicalize().unwrap().display().to_string())
    );
    first.release();
    assert_eq!(DataDir::open(temporary.path(), 7).unwrap().incarnation(), 2);
}

#[test]
fn a_directory_of_something_else_is_left_as_it_is() {
    let temporary = tempfile::tempdir().unwrap();
    fs::write(temporary.path().join("holiday.jpg"), b"").unwrap();
    let error = DataDir::open(temporary.path(), 7).unwrap_err();
    assert!(matches!(error, DataDirError::NotOurs { found, .. } if found == "holiday.jpg"));
    assert_eq!(fs::read_dir(temporary.path()).unwrap().count(), 1);
}

#[test]
fn another_node_is_refused() {
    let temporary = tempfile::tempdir().unwrap();
    drop(DataDir::open(temporary.path(), 7).unwrap());
    let error = DataDir::open(temporary.path(), 8).unwrap_err();
    assert!(matches!(
        error,
        DataDirError::OtherNode {
            stored: 7,
            asked: 8,
            ..
        }
    ));
}

#[test]
fn another_format_is_refused() {
    let temporary = tempfile::tempdir().unwrap();
    drop(DataDir::open(temporary.path(), 7).unwrap());
    write_small(
        &Folder::open(temporary.path()).unwrap(),
        IDENTITY,
        "format 2\nsomething new\n",
    )
    .unwrap();
    let error = DataDir::open(temporary.path(), 7).unwrap_err();
    assert!(matches!(error, DataDirError::OtherFormat { found: 2, .. }));
}

#[test]
fn a_damaged_small_file_is_refused() {
    for name in [IDENTITY, INCARNATION] {
        let temporary = tempfile::tempdir().unwrap();
        drop(DataDir::open(temporary.path(), 7).unwrap());
        let path = temporary.path().join(name);
        let whole = fs::read(&path).unwrap();
        for damaged in [
            &whole[..whole.len() - 1],
            &[&whole[..3], b"X", &whole[4..]].concat(),
            b"",
        ] {
            fs::write(&path, damaged).unwrap();
            let error = DataDir::open(temporary.path(), 7).unwrap_err();
            assert!(matches!(error, DataDirError::Damaged { .. }), "{error}");
        }
    }
}

#[test]
fn a_directory_with_a_part_missing_is_refused() {
    let temporary = tempfile::tempdir().unwrap();
    let dir = DataDir::open(temporary.path(), 7).unwrap();
    dir.mark_member().unwrap();
    dir.mark_member().unwrap();
    drop(dir);
    for name in [INCARNATION, IDENTITY] {
        let path = temporary.path().join(name);
        let away = temporary.path().join("lost+found");
        fs::rename(&path, &away).unwrap();
        assert!(matches!(
            DataDir::open(temporary.path(), 7),
            Err(DataDirError::Missing { .. })
        ));
        fs::rename(&away, &path).unwrap();
    }
    fs::remove_dir(temporary.path().join(SNAPSHOTS)).unwrap();
    assert!(matches!(
        DataDir::open(temporary.path(), 7),
        Err(DataDirError::Missing { .. })
    ));
}

#[test]
fn a_creation_that_a_crash_cut_off_is_finished() {
    let temporary = tempfile::tempdir().unwrap();
    fs::create_dir(temporary.path().join(LOG)).unwrap();
    fs::write(temporary.path().join("identity.new"), b"format 1").unwrap();
    fs::write(temporary.path().join(LOCK), b"1").unwrap();
    assert_eq!(DataDir::open(temporary.path(), 7).unwrap().incarnation(), 1);
}

#[test]
fn a_file_in_the_place_of_the_directory_is_named() {
    let temporary = tempfile::tempdir().unwrap();
    let path = temporary.path().join("file");
    fs::write(&path, b"").unwrap();
    let error = DataDir::open(&path, 7).unwrap_err();
    assert!(error.to_string().contains("file"), "{error}");
    assert!(DataDir::open(&path.join("below"), 7).is_err());
}

#[test]
fn only_a_directory_that_never_joined_a_cluster_is_reassigned() {
    for trace in [MEMBER, CLUSTER, "log/1.wal", "snapshots/1.snapshot"] {
        let dir = tempfile::tempdir().unwrap();
        drop(DataDir::open(dir.path(), 2).unwrap());
        assert_eq!(DataDir::open_or_reassign(dir.path(), 4).unwrap().node(), 4);
        fs::write(dir.path().join(trace), "").unwrap();
        let refused = DataDir::open_or_reassign(dir.path(), 5).unwrap_err();
        assert!(
            matches!(refused, DataDirError::OtherNode { stored: 4, .. }),
            "{trace}: {refused}"
        );
    }
}
