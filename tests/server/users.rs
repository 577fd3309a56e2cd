//! Users: their permissions, attempts to bypass them, and sessions whose password is revoked.

use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use fence_client::{FenceClient, ShortDurations as _};
use lease_core::error_chain;
use rustix::process::Signal;
use tests::clock::wait_until;
use tests::{Client, Launch, Node, http};

const WRONG: &str = "-WRONGPASS invalid username-password pair or user is disabled.";

pub(super) struct Guarded {
    pub(super) node: Node,
    pub(super) file: PathBuf,
    _directory: tempfile::TempDir,
}

impl Guarded {
    pub(super) fn with(users: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("users");
        std::fs::write(&file, users).unwrap();
        let node = Launch::in_memory()
            .args(["--users-file".as_ref(), file.as_os_str()])
            .start();
        Self {
            node,
            file,
            _directory: directory,
        }
    }

    pub(super) fn user(&self, name: &str) -> Client {
        let mut client = self.node.client();
        assert_eq!(client.say(&format!("AUTH {name} {name}-pass")), "+OK");
        client
    }

    pub(super) fn wait_for_log(&self, words: &str) {
        self.node.stderr().wait_for_text(words);
    }
}

/// Returns the line for a user with the password `NAME-pass`, generated as in the operating guide.
fn line(name: &str, rules: &str) -> String {
    let command = format!("printf %s {name}-pass | sha256sum");
    let output = Command::new("sh")
        .args(["-c", &command])
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let digest = text.split_whitespace().next().unwrap();
    format!("user {name} on #{digest} {rules}\n")
}

pub(super) fn usual() -> String {
    line("worker", "~lock:reward:* &lease:lock:reward:* +@hold")
        + &line("looker", "~* &* +@read")
        + &line("oncall", "~* &* +@force")
        + &line("ops", "~* &* +@all")
}

fn denied(answer: &str) -> bool {
    answer.starts_with("-NOPERM ") || answer.contains("NOPERM")
}

#[test]
fn each_user_may_do_what_is_permitted_and_is_refused_the_rest() {
    let guarded = Guarded::with(&usual());
    let mut nobody = guarded.node.client();
    assert_eq!(nobody.say("GET a"), "-NOAUTH Authentication required.");
    assert_eq!(nobody.say("AUTH worker wrong"), WRONG);
    assert_eq!(nobody.say("AUTH stranger worker-pass"), WRONG);
    assert_eq!(nobody.say("AUTH worker-pass"), WRONG);
    assert!(nobody.say("HELLO 3 AUTH worker worker-pass").contains("proto"));
    let mut worker = guarded.user("worker");
    assert_eq!(worker.say("SET lock:reward:1 me NX PX 60000"), "+OK");
    assert_eq!(
        worker.say("SET lock:order:1 me NX PX 60000"),
        "-NOPERM User worker has no permissions to access the 'lock:order:1' key"
    );
    for command in [
        "MSET lock:reward:1 a other b",
        "DEL lock:reward:1 other",
        "GET other",
        "LEASE.ACQUIRE other me 1000",
        "LEASE.MRENEW lock:reward:1 1 other 2",
        "LEASE.LIST",
        "LEASE.LIST PREFIX lock:",
        "KEYS *",
        "SCAN 0",
        "SCAN 0 MATCH lock:reward:* MATCH *",
        "DBSIZE",
        "WATCH other",
        "FLUSHALL",
        "SCRIPT FLUSH",
    ] {
        assert!(denied(&worker.say(command)), "{command}");
    }
    for command in [
        "LEASE.LIST PREFIX lock:reward:",
        "KEYS lock:reward:*",
        "SCAN 0 MATCH lock:reward:*",
    ] {
        assert!(worker.say(command).contains("lock:reward:1"), "{command}");
    }
    assert_eq!(
        worker.say("LEASE.FORCE lock:reward:1"),
        "-NOPERM User worker has no permissions to run the 'lease.force' command"
    );
    let mut looker = guarded.user("looker");
    assert_eq!(looker.say("GET lock:reward:1"), "\"me\"");
    assert!(denied(&looker.say("DEL lock:reward:1")) && denied(&looker.say("EVAL return 0")));
    let mut oncall = guarded.user("oncall");
    assert!(denied(&oncall.say("DEL lock:reward:1")));
    assert!(oncall.say("LEASE.FORCE lock:reward:1 stuck").contains("released"));
    assert_eq!(guarded.user("ops").say("SCRIPT FLUSH"), "+OK");
    guarded.wait_for_log("lease force-released");
    guarded.wait_for_log("command denied");
    let log = guarded.node.stderr().text();
    let forced = log
        .lines()
        .find(|line| line.contains("lease force-released"))
        .unwrap();
    for words in ["oncall", "lock:reward:1", "stuck", "released"] {
        assert!(forced.contains(words), "{forced}");
    }
    assert!(
        !log.contains("worker-pass") && !log.contains("oncall-pass"),
        "no password is in the log"
    );
}

#[test]
fn scripts_transactions_and_channels_are_no_way_around() {
    let guarded = Guarded::with(&usual());
    let mut ops = guarded.user("ops");
    assert_eq!(ops.say("SET other theirs"), "+OK");
    let mut worker = guarded.user("worker");
    let mut eval = |script: &str, keys: &[&str]| {
        let count = keys.len().to_string();
        let call = [&["EVAL", script, &count][..], keys].concat();
        tests::show::show(&worker.call_args(&call))
    };
    assert!(denied(&eval("return redis.call('GET', KEYS[1])", &["other"])));
    // Undeclared keys, and denials that the script catches.
    assert!(denied(&eval("return redis.call('GET', 'ot' .. 'her')", &[])));
    assert!(denied(&eval("return redis.call('DEL', 'other')", &[])));
    eval("redis.pcall('DEL', 'other') return 1", &[]);
    eval("redis.pcall('SET', 'other', 'mine') return 1", &["lock:reward:1"]);
    eval(
        "redis.call('SELECT', 0) redis.pcall('DEL', 'other') return 1",
        &[],
    );
    assert!(denied(&eval("return redis.call('PUBLISH', 'news', 'x')", &[])));
    assert_eq!(
        eval(
            "redis.call('SET', KEYS[1], 'me') return redis.call('GET', KEYS[1])",
            &["lock:reward:1"]
        ),
        "\"me\""
    );
    assert_eq!(worker.say("MULTI"), "+OK");
    assert!(denied(&worker.say("DEL other")));
    assert!(worker.say("EXEC").starts_with("-EXECABORT"));
    for command in [
        "SUBSCRIBE lease:other",
        "SUBSCRIBE lease:lock:reward:1 lease:other",
        "PSUBSCRIBE *",
        "PSUBSCRIBE lease:*",
        "PUBSUB CHANNELS",
        "PUBLISH news x",
    ] {
        assert!(denied(&worker.say(command)), "{command}");
    }
    assert!(
        worker
            .say("PSUBSCRIBE lease:lock:reward:*")
            .contains("psubscribe")
    );
    assert_eq!(ops.say("GET other"), "\"theirs\"");
}

#[test]
fn c42_the_client_library_reports_revoked_credentials() {
    let guarded = Guarded::with(&usual());
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let builder = FenceClient::builder().user("worker").password("worker-pass");
        let client = builder.connect(&guarded.node.resp().to_string()).await.unwrap();
        let lease = client
            .lease("lock:reward:2")
            .ttl(2.secs())
            .wait(30.secs())
            .acquire()
            .await
            .unwrap();
        std::fs::write(&guarded.file, "").unwrap();
        guarded.node.signal(Signal::HUP);
        guarded.wait_for_log("reloaded credentials");
        tokio::time::timeout(Duration::from_secs(30), lease.lost())
            .await
            .unwrap();
        let refused = client.lease("lock:reward:2").acquire().await.unwrap_err();
        let text = error_chain(&refused);
        assert!(text.contains("NOAUTH") || text.contains("WRONGPASS"), "{text}");
    });
}

#[test]
fn a_users_file_that_is_not_understood_changes_nothing_and_ends_a_start() {
    let guarded = Guarded::with(&usual());
    let mut worker = guarded.user("worker");
    std::fs::write(&guarded.file, "user worker on\nuser x -@dangerous\n").unwrap();
    guarded.wait_for_log("keeping the previous credentials");
    assert!(guarded.node.stderr().text().contains(":2: "));
    assert_eq!(worker.say("SET lock:reward:1 me"), "+OK");
    let start = Launch::in_memory().args(["--users-file".as_ref(), guarded.file.as_os_str()]);
    start.run_to_end().expect_failure(&["users:2:", "-@dangerous"]);
}

/// Tests that depend on a short TTL.
mod timed {
    use super::*;

    #[test]
    fn c42_revoked_credentials_renew_nothing_and_leases_end_at_their_time() {
        let guarded = Guarded::with(&usual());
        let mut holder = guarded.user("worker");
        let granted = holder.say("LEASE.ACQUIRE lock:reward:1 me 1500");
        let token: String = granted
            .chars()
            .skip_while(|sign| *sign != ':')
            .skip(1)
            .take_while(char::is_ascii_digit)
            .collect();
        let mut waiting = guarded.user("worker");
        waiting.send_raw(&tests::resp::encoded(&[
            "LEASE.ACQUIRE",
            "lock:reward:1",
            "you",
            "1000",
            "WAIT",
            "60000",
        ]));
        let mut listening = guarded.user("worker");
        assert!(
            listening
                .say("SUBSCRIBE lease:lock:reward:1")
                .contains("subscribe")
        );
        let mut looker = guarded.user("looker");
        std::fs::write(
            &guarded.file,
            usual()
                .lines()
                .skip(1)
                .map(|line| format!("{line}\n"))
                .collect::<String>(),
        )
        .unwrap();
        guarded.node.signal(Signal::HUP);
        guarded.wait_for_log("reloaded credentials");
        // The sessions are refused with an error, which is logged. Other clients are unaffected.
        assert!(waiting.hear().starts_with("-NOAUTH "));
        listening.expect_end();
        assert!(
            holder
                .say(&format!("LEASE.RENEW lock:reward:1 {token}"))
                .starts_with("-NOAUTH ")
        );
        assert_eq!(holder.say("AUTH worker worker-pass"), WRONG);
        // The lease is not revoked, and expires at its deadline.
        wait_until("the lease ends", || {
            (looker.say("LEASE.GET lock:reward:1") == "nil").then_some(())
        });
        let mut ops = guarded.user("ops");
        assert_eq!(ops.say("SET lock:reward:1 next NX"), "+OK");
    }
}

#[test]
fn http_refuses_a_password_that_two_users_have_until_a_reload_ends_that() {
    let twin = line("ops", "~* &* +@read").replace("user ops", "user twin");
    let guarded = Guarded::with(&(usual() + &twin));
    let history = |password: &str| {
        let request = http::Request::new("GET", "/v1/history?name=job").json("");
        let request = request.header("authorization", format!("Bearer {password}"));
        request.send(guarded.node.admin()).unwrap()
    };
    let reload = |users: &str, status| {
        std::fs::write(&guarded.file, users).unwrap();
        guarded.node.signal(Signal::HUP);
        wait_until("the users are reloaded", || {
            (history("ops-pass").status == status).then_some(())
        });
    };

    let refused = history("ops-pass");
    assert_eq!(refused.status, 403, "{}", refused.body);
    assert!(
        refused.body.contains("ops, twin have the same password"),
        "{}",
        refused.body
    );
    wait_until("another password works", || {
        (history("looker-pass").status == 200).then_some(())
    });
    assert_eq!(guarded.node.client().say("AUTH twin ops-pass"), "+OK");

    reload(&usual(), 200);
    reload(&(usual() + &twin), 403);
}
