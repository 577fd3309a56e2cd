//! Commands for the program that Cargo built for these tests, and shorthands for requests to its service.

use std::io::Read;
use std::net::{SocketAddr, TcpStream};
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::process::Signal;
pub(crate) use test_servers::Exit;
use test_servers::http::Request;
use test_servers::launch::without_settings;
use test_servers::service::Service;

use crate::frameworks::eventually;

/// For what is soon done, on a busy machine.
pub(crate) const SOON: Duration = Duration::from_secs(60);

/// The program with these words before `--store`. A service without tokens trusts local users.
pub(crate) fn program(store: &str, words: &[&str]) -> Command {
    let is_token = |word: &&str| word.starts_with("--token-file") || word.starts_with("--app-token-file");
    let mut command = exact_program(store, words);
    if words.first() == Some(&"serve") && !words.iter().any(is_token) {
        command.arg("--trust-local-users");
    }
    command
}

/// Like [`program`], with no further option.
pub(crate) fn exact_program(store: &str, words: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_reward-ledger"));
    without_settings(&mut command);
    command.args(words).args(["--store", store]).stdin(Stdio::null());
    command
}

/// Writes a token for the applications into `dir`, and returns the option that names it.
pub(crate) fn app_token(dir: &Path) -> String {
    let file = dir.join("app-token");
    std::fs::write(&file, "the-token-of-the-applications").unwrap();
    format!("--app-token-file={}", file.display())
}

/// Runs it to its end.
pub(crate) fn run(store: &str, words: &[&str]) -> Exit {
    run_to_end(program(store, words))
}

/// Unlike `Node::wait`, this limits neither the time nor the size of the output, which may be a whole export.
pub(crate) fn run_to_end(mut command: Command) -> Exit {
    let output = command.output().unwrap();
    Exit {
        code: output.status.code(),
        signal: output.status.signal(),
        stdout: String::from_utf8(output.stdout).unwrap(),
        stderr: String::from_utf8(output.stderr).unwrap(),
    }
}

/// A service. It is killed when this is dropped.
pub(crate) struct Serving {
    pub(crate) process: Service,
    /// Host and port that its ready line named.
    pub(crate) address: SocketAddr,
}

impl Serving {
    /// Starts it on a free port and waits for its ready line.
    pub(crate) fn start(store: &str) -> Self {
        Self::start_with(store, &[])
    }

    /// As [`Serving::start`], with these words besides.
    pub(crate) fn start_with(store: &str, words: &[&str]) -> Self {
        Self::spawn(program(
            store,
            &[&["serve", "--listen", "127.0.0.1:0"], words].concat(),
        ))
    }

    /// Runs a command that serves, and waits for its ready line.
    pub(crate) fn spawn(command: Command) -> Self {
        let process = Service::spawn(command);
        let address = process.address();
        Self { process, address }
    }

    /// A connection to it.
    pub(crate) fn connect(&self) -> TcpStream {
        let socket = TcpStream::connect(self.address).unwrap();
        socket.set_read_timeout(Some(SOON)).unwrap();
        socket
    }

    /// Posts JSON; status and body of the answer.
    pub(crate) fn post(&self, path: &str, body: &str) -> (u16, String) {
        self.ask("POST", path, None, body).unwrap()
    }

    /// Status and body of the answer.
    pub(crate) fn get(&self, path: &str) -> (u16, String) {
        self.ask("GET", path, None, "").unwrap()
    }

    /// Waits until the body at `path` contains `text`, and returns it.
    pub(crate) fn wait_for(&self, path: &str, text: &str) -> String {
        eventually(|| {
            let (status, body) = self.get(path);
            assert_eq!(status, 200, "{body}");
            if body.contains(text) { Ok(body) } else { Err(body) }
        })
    }

    /// Its metrics, including those of the store, which it omits while the store is slow to respond.
    pub(crate) fn metrics(&self) -> String {
        self.wait_for("/metrics", "\nreward_ledger_last_number ")
    }

    /// Sends a request, and returns the status and body of the response.
    pub(crate) fn ask(
        &self,
        method: &str,
        path: &str,
        authorization: Option<&str>,
        body: &str,
    ) -> std::io::Result<(u16, String)> {
        let mut request = Request::new(method, path).json(body).patience(SOON);
        if let Some(authorization) = authorization {
            request = request.header("authorization", authorization);
        }
        let answer = request.send(self.address)?;
        Ok((answer.status, answer.body))
    }

    /// Stops it, checks that it exits cleanly, and returns its whole log.
    pub(crate) fn stop_and_read_log(self) -> String {
        self.process.signal(Signal::TERM);
        let exit = self.process.wait();
        exit.expect_clean();
        exit.stderr
    }

    /// Stops it, and returns its exit code.
    pub(crate) fn stop(self) -> Option<i32> {
        self.process.signal(Signal::TERM);
        self.process.wait().code
    }
}

/// Status and body of an answer that ends with its connection, for tests that write to a socket themselves.
pub(crate) fn read_answer(socket: &mut impl Read) -> std::io::Result<(u16, String)> {
    let mut answer = String::new();
    socket.read_to_string(&mut answer)?;
    let gone = || std::io::Error::from(std::io::ErrorKind::UnexpectedEof);
    let (head, body) = answer.split_once("\r\n\r\n").ok_or_else(gone)?;
    let status = head.strip_prefix("HTTP/1.1 ").ok_or_else(gone)?;
    Ok((status[..3].parse().unwrap(), body.to_owned()))
}
