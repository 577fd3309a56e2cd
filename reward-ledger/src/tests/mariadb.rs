//! Runs `sql/mariadb.sql` on a temporary MariaDB server (the Debian package `mariadb-server`), through its command-line client.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use test_servers::clock::wait_until;

use crate::testing::server::skip;

const FENCE: &str = include_str!("../../sql/mariadb.sql");
/// A supervisor script. It runs the server until standard input closes, even if that is because the parent
/// was killed, and then removes the directory.
const KEEPER: &str = "dir=$1; shift; \"$@\" >\"$dir/log\" 2>&1 & server=$!; read -r _; kill -KILL $server; wait $server; rm -rf \"$dir\"";

struct Server {
    dir: PathBuf,
    /// Its standard input is the leash.
    keeper: Child,
}

impl Server {
    fn start_or_skip() -> Option<Self> {
        if Command::new("mariadbd").arg("--version").output().is_err() {
            skip("MariaDB's server is not on the path; on Debian, mariadb-server puts it in /usr/sbin");
            return None;
        }
        Some(Self::start())
    }

    fn start() -> Self {
        let dir = tempfile::Builder::new()
            .prefix("ledger-mariadb-")
            .tempdir()
            .unwrap()
            .keep();
        fs::create_dir(dir.join("data")).unwrap();
        // A starting server deletes the temporary tables of any other that shares its directory.
        let tmpdir = format!("--tmpdir={}", dir.display());
        let made = Command::new("mariadb-install-db")
            .args([
                "--no-defaults",
                "--auth-root-authentication-method=normal",
                "--skip-test-db",
            ])
            .arg(format!("--datadir={}", dir.join("data").display()))
            .arg(&tmpdir)
            .output()
            .unwrap();
        assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
        let keeper = Command::new("sh")
            .args(["-c", KEEPER, "sh"])
            .arg(&dir)
            .args(["mariadbd", "--no-defaults", "--user=root", "--skip-networking"])
            .arg(format!("--datadir={}", dir.join("data").display()))
            .arg(&tmpdir)
            .arg(format!("--socket={}", dir.join("socket").display()))
            .stdin(Stdio::piped())
            .spawn()
            .unwrap();
        let server = Self { dir, keeper };
        // Looking for the socket costs far less than starting a client.
        wait_until("MariaDB has a socket or has failed", || {
            let log = fs::read_to_string(server.dir.join("log")).unwrap_or_default();
            (server.dir.join("socket").exists() || log.contains("Aborting")).then_some(())
        });
        server
    }

    fn session(&self) -> Session {
        Session::open(&self.dir)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        drop(self.keeper.stdin.take());
        let _gone = self.keeper.wait();
    }
}

/// A session of the command line client.
struct Session {
    client: Child,
    into: ChildStdin,
    from: BufReader<ChildStdout>,
}

impl Session {
    /// Waits until the server answers: the client is asked again until it does.
    fn open(dir: &Path) -> Self {
        loop {
            let mut client = Command::new("sh")
                .arg("-c")
                .arg("exec mariadb --no-defaults --default-character-set=utf8mb4 --socket=\"$0\" -u root -N -B -f -n 2>&1")
                .arg(dir.join("socket"))
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .spawn()
                .unwrap();
            let (into, from) = (client.stdin.take().unwrap(), client.stdout.take().unwrap());
            let mut session = Self {
                client,
                into,
                from: BufReader::new(from),
            };
            if session.ask("SELECT 1").is_some_and(|lines| lines == ["1"]) {
                return session;
            }
            let log = fs::read_to_string(dir.join("log")).unwrap_or_default();
            assert!(!log.contains("Aborting"), "{log}");
        }
    }

    fn send(&mut self, text: &str) -> Option<()> {
        // A script ends with its own delimiter.
        let end = if text.ends_with('\n') { "" } else { ";\n" };
        let text = format!("{text}{end}SELECT '@done';\n");
        self.into
            .write_all(text.as_bytes())
            .and_then(|()| self.into.flush())
            .ok()
    }

    fn answer(&mut self) -> Option<Vec<String>> {
        let mut lines = Vec::new();
        loop {
            let mut line = String::new();
            if self.from.read_line(&mut line).ok()? == 0 {
                return None;
            }
            match line.trim_end() {
                "@done" => return Some(lines),
                line => lines.push(line.to_owned()),
            }
        }
    }

    fn ask(&mut self, text: &str) -> Option<Vec<String>> {
        self.send(text)?;
        self.answer()
    }

    fn run(&mut self, text: &str) -> Vec<String> {
        self.ask(text).expect("the server answers")
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        let _gone = self.client.kill();
        let _gone = self.client.wait();
    }
}

#[track_caller]
fn failed(state: &str, lines: &[String]) {
    let state = format!("({state})");
    assert!(
        lines.iter().any(|line| line.contains(&state)),
        "{state}: {lines:?}"
    );
}

#[test]
#[ignore = "needs MariaDB"]
fn mariadb_refuses_a_stale_token_and_holds_the_fence_until_the_commit() {
    let Some(server) = Server::start_or_skip() else {
        return;
    };
    let (mut a, mut b) = (server.session(), server.session());
    a.run("CREATE DATABASE game; USE game");
    b.run("USE game");
    assert_eq!(a.run(FENCE), [""; 0]);
    let stale = |lines: Vec<String>| failed("45001", &lines);
    let advance = |name, token| format!("START TRANSACTION; CALL fence_advance('{name}', {token}); COMMIT");

    failed("25000", &a.run("CALL fence_advance('lock', 200)"));
    assert_eq!(a.run(&advance("lock", 101)), [""; 0]);
    assert_eq!(a.run(&advance("lock", 101)), [""; 0]);
    assert_eq!(
        b.run("SET autocommit = 0; CALL fence_advance('lock', 102); COMMIT"),
        [""; 0]
    );
    stale(a.run(&advance("lock", 101)));
    failed("45002", &a.run(&advance("lock", 0)));
    for (token, is_accepted) in crate::tests::co_holders::writes() {
        let errors = a.run(&advance("season", token.get()));
        assert_eq!(errors.is_empty(), is_accepted, "{token}");
    }

    // A writes under 103 and has not committed; B's 104 waits for it. A stale transaction changes nothing.
    a.run("START TRANSACTION; CALL fence_advance('lock', 103)");
    b.send(&advance("lock", 104)).unwrap();
    // The server refreshes `innodb_trx` only if it has not been read for 100 ms.
    let waits =
        "DO SLEEP(0.2); SELECT count(*) FROM information_schema.innodb_trx WHERE trx_state = 'LOCK WAIT'";
    let waited = (0..300).any(|_| a.run(waits) == ["1"]);
    assert!(waited, "B waits for the commit");
    a.run("COMMIT");
    assert_eq!(b.answer().unwrap(), [""; 0]);
    stale(a.run(&advance("lock", 103)));
    assert_eq!(a.run("SELECT token FROM fence WHERE resource = 'lock'"), ["104"]);
}
