//! A backup's name holds a whole export or nothing, and `verify` tells which files are whole.

use std::fs::{self, Permissions};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, getegid, geteuid, kill_process};
use test_servers::launch::{server_command, without_settings};

use super::import::{fails, fill, saved_forms, sled};
use crate::program::{Exit, run, run_to_end};
use crate::{claim, done};

const EXPORT: &str = include_str!("../../data/0.6.0/sled.jsonl");

fn verify(export: impl AsRef<[u8]>) -> Exit {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, export).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_reward-ledger"));
    without_settings(&mut command);
    command.arg("verify").arg(file.path());
    run_to_end(command)
}

fn files_in(dir: &Path) -> usize {
    fs::read_dir(dir).unwrap().count()
}

fn start_export(file: &Path, flags: &[&str], length: usize, body: &str) -> (Child, TcpStream) {
    start_export_under(&["env", "--default-signal"], file, flags, length, body)
}

/// Starts an export from a mock service, which announces `length` bytes and sends `body`.
fn start_export_under(
    wrapper: &[&str],
    file: &Path,
    flags: &[&str],
    length: usize,
    body: &str,
) -> (Child, TcpStream) {
    let service = TcpListener::bind("127.0.0.1:0").unwrap();
    let wrapper = Vec::from_iter(wrapper.iter().map(ToString::to_string));
    let mut command = server_command(&wrapper, env!("CARGO_BIN_EXE_reward-ledger"));
    command.args([
        "export",
        "--store",
        &format!("http://{}", service.local_addr().unwrap()),
    ]);
    command.arg("--to").arg(file).args(flags).env("NO_PROXY", "*");
    let child = command.stderr(Stdio::null()).spawn().unwrap();
    reply(
        &service,
        "ledger-version: 1\r\nconnection: close\r\ncontent-length: 2",
        "{}",
    );
    (child, reply(&service, &format!("content-length: {length}"), body))
}

/// Replies to the request of the next connection.
fn reply(service: &TcpListener, headers: &str, body: &str) -> TcpStream {
    let (mut socket, _) = service.accept().unwrap();
    let mut request = BufReader::new(&socket).lines();
    while !request.next().unwrap().unwrap().is_empty() {}
    write!(socket, "HTTP/1.1 200 OK\r\n{headers}\r\n\r\n{body}").unwrap();
    socket
}

#[test]
fn a_service_that_reports_no_version_gets_no_command() {
    let service = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", service.local_addr().unwrap());
    let older = std::thread::spawn(move || drop(reply(&service, "content-length: 2", "{}")));
    let exit = run(&url, &["reverse", "--event", "pack", "--reason", "bug"]);
    fails(&exit, 2, "older than this program");
    older.join().unwrap();
}

#[test]
fn a_stopped_export_leaves_no_file_or_the_last_good_one() {
    for signal in [Signal::TERM, Signal::INT, Signal::HUP, Signal::QUIT, Signal::KILL] {
        for (last, flags) in [(None, &[][..]), (Some(EXPORT), &["--replace"])] {
            let dir = tempfile::tempdir().unwrap();
            let file = dir.path().join("backup");
            last.inspect(|last| fs::write(&file, last).unwrap());
            let (mut export, _open) = start_export(&file, flags, EXPORT.len(), &EXPORT[..1_000]);
            kill_process(Pid::from_child(&export), signal).unwrap();
            assert!(!export.wait().unwrap().success());
            assert_eq!(fs::read_to_string(&file).ok().as_deref(), last, "{signal:?}");
            if signal != Signal::KILL {
                assert_eq!(files_in(dir.path()), usize::from(last.is_some()), "{signal:?}");
            }
        }
    }
}

#[test]
fn an_export_under_nohup_survives_a_hangup() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("backup");
    let (mut export, mut socket) = start_export_under(&["nohup"], &file, &[], EXPORT.len(), "");
    kill_process(Pid::from_child(&export), Signal::HUP).unwrap();
    socket.write_all(EXPORT.as_bytes()).unwrap();
    assert!(export.wait().unwrap().success());
    assert_eq!(fs::read_to_string(&file).unwrap(), EXPORT);
}

/// A shell script starts its background jobs with SIGINT ignored.
#[test]
fn a_script_can_interrupt_an_export_that_it_runs_in_the_background() {
    let dir = tempfile::tempdir().unwrap();
    let ignoring = ["sh", "-c", "trap '' INT; exec \"$0\" \"$@\""];
    let (mut export, _socket) =
        start_export_under(&ignoring, &dir.path().join("backup"), &[], EXPORT.len(), "");
    kill_process(Pid::from_child(&export), Signal::INT).unwrap();
    assert!(!export.wait().unwrap().success());
    assert_eq!(fs::read_dir(&dir).unwrap().count(), 0);
}

/// The mode, owner and group.
fn permissions(file: &Path) -> (u32, u32, u32) {
    let found = fs::metadata(file).unwrap();
    (found.mode() & 0o777, found.uid(), found.gid())
}

#[test]
fn a_replaced_backup_keeps_its_permissions_and_its_draft_is_private() {
    let (owner, group) = match geteuid().is_root() {
        true => (1_234, 5_678),
        false => (geteuid().as_raw(), getegid().as_raw()),
    };
    for mode in [0o640, 0o400, 0o664] {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("backup");
        fs::write(&file, "previous").unwrap();
        fs::set_permissions(&file, Permissions::from_mode(mode)).unwrap();
        chown(&file, Some(owner), Some(group)).unwrap();
        let (mut export, mut socket) = start_export(&file, &["--replace"], EXPORT.len(), "");
        let mut paths = fs::read_dir(&dir).unwrap().map(|entry| entry.unwrap().path());
        assert_eq!(permissions(&paths.find(|path| *path != file).unwrap()).0, 0o600);
        socket.write_all(EXPORT.as_bytes()).unwrap();
        assert!(export.wait().unwrap().success());
        assert_eq!(permissions(&file), (mode, owner, group));
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_group_that_cannot_be_kept_gives_nobody_more_access() {
    use crate::sled::repair::{NOBODY, without_root};

    if !geteuid().is_root() {
        return eprintln!("skipped: only root can make a file of another group");
    }
    let dir = tempfile::tempdir_in("/tmp").unwrap();
    chown(&dir, Some(NOBODY), None).unwrap();
    let file = dir.path().join("backup");
    for (before, after) in [(0o640, 0o600), (0o604, 0o600), (0o664, 0o644)] {
        fs::write(&file, "previous").unwrap();
        fs::set_permissions(&file, Permissions::from_mode(before)).unwrap();
        chown(&file, Some(1_234), Some(5_678)).unwrap();
        let (mut command, _program) = without_root("memory:", &["export", "--replace"]);
        command.arg("--to").arg(&file);
        let exit = run_to_end(command);
        exit.expect_clean();
        assert!(exit.stderr.contains("cannot keep the file's group"), "{exit:#?}");
        assert_eq!(permissions(&file), (after, NOBODY, NOBODY));
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_replaced_backup_keeps_its_acl_and_inherits_none() {
    use rustix::fs::{XattrFlags, getxattr, setxattr};
    use rustix::io::Errno;

    const ACCESS: &str = "system.posix_acl_access";
    // user::rw-, user:1234:r--, group::---, mask::r--, other::---
    let entries = [
        (1, 6, u32::MAX),
        (2, 4, 1_234),
        (4, 0, u32::MAX),
        (16, 4, u32::MAX),
        (32, 0, u32::MAX),
    ];
    let entries = entries.map(|(tag, access, id)| [[tag, 0, access, 0], id.to_le_bytes()].concat());
    let acl = [vec![2, 0, 0, 0], entries.concat()].concat();
    let dir = tempfile::tempdir().unwrap();
    let [with, without] = ["with", "without"].map(|name| dir.path().join(name));
    fs::write(&with, "previous").unwrap();
    fs::write(&without, "previous").unwrap();
    match setxattr(&with, ACCESS, &acl, XattrFlags::empty()) {
        Err(Errno::NOTSUP) => return eprintln!("skipped: this file system has no ACLs"),
        set => set.unwrap(),
    }
    let acl_after_export = |file: &Path| {
        run(
            "memory:",
            &["export", "--replace", "--to", file.to_str().unwrap()],
        )
        .expect_clean();
        let mut found = [0; 100];
        getxattr(file, ACCESS, &mut found).map(|length| found[..length].to_vec())
    };
    assert_eq!(acl_after_export(&with), Ok(acl.clone()));
    setxattr(dir.path(), "system.posix_acl_default", &acl, XattrFlags::empty()).unwrap();
    assert_eq!(acl_after_export(&without), Err(Errno::NODATA));
}

#[test]
fn a_damaged_export_does_not_replace_the_last_good_one() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("backup");
    fs::write(&file, EXPORT).unwrap();
    let damaged = EXPORT.replacen("lock:42", "lock:24", 1);
    let (mut export, _open) = start_export(&file, &["--replace"], damaged.len(), &damaged);
    assert_eq!(export.wait().unwrap().code(), Some(1));
    assert_eq!(fs::read_to_string(&file).unwrap(), EXPORT);
    assert_eq!(files_in(dir.path()), 1);
}

#[test]
fn a_file_that_appears_during_an_export_is_not_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("backup");
    let (mut export, mut socket) = start_export(&file, &[], EXPORT.len(), "");
    fs::write(&file, "other").unwrap();
    socket.write_all(EXPORT.as_bytes()).unwrap();
    assert_eq!(export.wait().unwrap().code(), Some(1));
    assert_eq!(fs::read_to_string(&file).unwrap(), "other");
}

#[test]
fn a_backup_is_replaced_only_on_request_and_through_its_link() {
    let dir = tempfile::tempdir().unwrap();
    let (store, file, link) = (
        sled(dir.path()),
        dir.path().join("backup"),
        dir.path().join("latest"),
    );
    let export = |to: &Path, flags: &[&str]| {
        run(
            &store,
            &[&["export", "--to", to.to_str().unwrap()], flags].concat(),
        )
    };
    fill(&store);
    done(&export(&file, &["--replace"]), "");
    let first = fs::read(&file).unwrap();
    done(&verify(&first), "16 rows");

    done(&claim(&store, "9", "second-day", "5"), "");
    fails(&export(&file, &[]), 1, "pass --replace");
    fails(&export(dir.path(), &["--replace"]), 1, "not a regular file");
    assert_eq!(fs::read(&file).unwrap(), first);

    std::os::unix::fs::symlink(&file, &link).unwrap();
    done(&export(&link, &["--replace"]), "");
    assert!(link.is_symlink());
    done(&verify(fs::read(&file).unwrap()), "19 rows");
}

#[test]
fn verify_accepts_an_export_however_it_was_saved_and_nothing_less() {
    let lines = Vec::from_iter(EXPORT.split_inclusive('\n'));
    for form in saved_forms(EXPORT) {
        done(&verify(form), "the export is valid: 22 rows as of 20");
    }
    for (damaged, cause) in [
        (String::new(), "the input is empty"),
        (lines[1..].concat(), "not the first line"),
        (lines[..lines.len() - 1].concat(), "cut off"),
        (EXPORT[..EXPORT.len() / 2].to_owned(), "cut off"),
        (EXPORT.replace(lines[3], ""), "lines were removed"),
        (EXPORT.replacen("lock:42", "lock:24", 1), "checksum"),
        (EXPORT.repeat(2), "lines were removed or added"),
    ] {
        fails(&verify(damaged), 1, cause);
    }
    let oldest = verify(include_str!("../../data/0.1.0/export.jsonl"));
    done(&oldest, "16 rows");
    assert!(oldest.stderr.contains("no checksums"), "{oldest:#?}");
}
