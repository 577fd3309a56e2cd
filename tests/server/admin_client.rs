//! The admin commands against servers that answer wrongly.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{Shutdown, TcpListener};
use std::os::unix::fs::PermissionsExt as _;
use std::{fs, thread};

use rustix::process::Signal;
use tests::clock::wait_until;
use tests::launch::server_command;
use tests::{Exit, Launch, Node, artifact, run_command};

/// Runs a command against a server that sends `response` and closes the connection.
fn run_against(response: &'static str, arguments: &[&str]) -> Exit {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let admin = listener.local_addr().unwrap().to_string();
    thread::spawn(move || {
        let (mut socket, _) = listener.accept().unwrap();
        BufReader::new(&socket).read_line(&mut String::new()).unwrap();
        socket.write_all(response.as_bytes()).unwrap();
        socket.shutdown(Shutdown::Write).unwrap();
        // Closing with unread input would reset the connection.
        io::copy(&mut socket, &mut io::sink())
    });
    run_command(arguments.iter().copied().chain(["--admin", &admin]))
}

#[test]
fn a_foreign_or_incomplete_response_is_explained() {
    for (response, expected) in [
        ("", "unexpected response"),
        ("-ERR unknown command\r\n", "unexpected response"),
        ("HTTP/1.1 200 OK\r\n\r\n<html>", "unexpected response"),
        ("HTTP/1.1 401 Unauthorized\r\n\r\n", "--password-file"),
        ("HTTP/1.1 502 Bad Gateway\r\n\r\n", "unexpected response"),
        (
            "HTTP/1.1 409 Conflict\r\n\r\n{\"detail\": \"not a member\"}",
            "not a member",
        ),
        (
            "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n{",
            "may have been applied",
        ),
    ] {
        run_against(response, &["cluster", "remove", "2"]).expect_failure(&[expected]);
    }
}

#[test]
fn an_interrupted_download_keeps_the_previous_backup() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("backup");
    fs::write(&file, "previous").unwrap();
    let response = "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2\r\nab\r\n";
    run_against(response, &["backup", file.to_str().unwrap()]).expect_failure(&["nothing was saved"]);
    assert_eq!(fs::read_to_string(&file).unwrap(), "previous");
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
}

#[test]
fn a_stopped_backup_removes_its_draft() {
    for signal in [Signal::TERM, Signal::INT, Signal::HUP, Signal::QUIT] {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("backup");
        fs::write(&file, "previous").unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let wrapper = ["env", "--default-signal"].map(str::to_owned);
        let mut command = server_command(&wrapper, artifact::server_binary());
        command.args(["backup", "--admin", &listener.local_addr().unwrap().to_string()]);
        let backup = Node::spawn(command.arg(&file));
        let (mut socket, _) = listener.accept().unwrap();
        BufReader::new(&socket).read_line(&mut String::new()).unwrap();
        write!(socket, "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nab").unwrap();
        let files = || fs::read_dir(folder.path()).unwrap().count();
        wait_until("the draft exists", || (files() == 2).then_some(()));
        backup.signal(signal);
        let exit = backup.wait();
        assert_eq!(files(), 1, "{signal:?}");
        exit.expect_failure(&["stopped by SIG"]);
        assert_eq!(fs::read_to_string(&file).unwrap(), "previous");
    }
}

#[test]
fn a_replaced_backup_or_certificate_keeps_its_mode() {
    let (node, folder) = (Launch::in_memory().start(), tempfile::tempdir().unwrap());
    let (dir, admin) = (folder.path().to_str().unwrap(), node.admin().to_string());
    run_command(["certs", "--dir", dir]).expect_clean();
    let files = ["backup", "node-1.key", "node-1.pem"].map(|name| folder.path().join(name));
    for file in &files {
        fs::write(file, "previous").unwrap();
        fs::set_permissions(file, fs::Permissions::from_mode(0o640)).unwrap();
    }
    run_command(["backup", files[0].to_str().unwrap(), "--admin", &admin]).expect_clean();
    run_command(["certs", "--dir", dir, "--node", "1"]).expect_clean();
    assert!(files.iter().all(|file| fs::read(file).unwrap() != b"previous"));
    let modes = files.map(|file| file.metadata().unwrap().permissions().mode() & 0o777);
    assert_eq!(modes, [0o640; 3]);
}
