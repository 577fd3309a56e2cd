//! `fence lock` on a terminal: the command receives input and control keys.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::process::{Child, Command, Stdio};

use reward_ledger::testing::server::skip;
use rustix::process::Pid;
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use tests::artifact::fence_binary;
use tests::clock::wait_until;
use tests::{Launch, Node};

use super::job::state;

const CTRL_C: u8 = 3;
const CTRL_Z: u8 = 26;

/// Reads the terminal's output until it contains `words`.
fn read_until(screen: &mut File, shown: &mut String, words: &str) {
    let mut some = [0; 1_024];
    while !shown.contains(words) {
        let read = screen.read(&mut some);
        let read = read.unwrap_or_else(|error| panic!("no {words:?} in {shown:?}: {error}"));
        shown.push_str(&String::from_utf8_lossy(&some[..read]));
    }
}

/// Runs a shell script in a new session on a terminal, with `fence` as `$0`. Returns the terminal's other end.
fn on_terminal(node: &Node, script: &str) -> (Child, File) {
    let screen = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
    grantpt(&screen).unwrap();
    unlockpt(&screen).unwrap();
    let path = ptsname(&screen, Vec::new()).unwrap().into_string().unwrap();
    let terminal = || Stdio::from(File::options().read(true).write(true).open(&path).unwrap());
    let session = Command::new("setsid")
        .args([
            "--ctty",
            "--wait",
            "env",
            "--default-signal",
            "bash",
            "-c",
            script,
        ])
        .arg(fence_binary())
        .env("FENCE_SERVERS", node.resp().to_string())
        .stdin(terminal())
        .stdout(terminal())
        .stderr(terminal())
        .spawn()
        .unwrap();
    (session, File::from(screen))
}

#[test]
fn ctrl_z_stops_every_process_group_of_the_job_until_it_is_resumed() {
    let node = Launch::in_memory().start();
    let script = r#"set -m
        "$0" lock job --ttl 1h -- sh -c 'timeout 100 sh -c "echo \$\$ runs; exec sleep 100" & exec cat'
        echo suspended; read; fg"#;
    let ((mut session, mut screen), mut shown) = (on_terminal(&node, script), String::new());
    read_until(&mut screen, &mut shown, " runs");
    let worker = Pid::from_raw(shown.split_once(" runs").unwrap().0.parse().unwrap()).unwrap();
    // `cat` repeats this once it has the terminal.
    screen.write_all(b"more\n").unwrap();
    read_until(&mut screen, &mut shown, "more\r\nmore");
    screen.write_all(&[CTRL_Z]).unwrap();
    read_until(&mut screen, &mut shown, "suspended");
    wait_until("the worker stops", || (state(worker) == Some('T')).then_some(()));
    screen.write_all(b"\n").unwrap();
    wait_until("the worker resumes", || {
        (state(worker) == Some('S')).then_some(())
    });
    screen.write_all(&[CTRL_C]).unwrap();
    wait_until("the key ends it", || session.try_wait().unwrap());
    assert_eq!(state(worker), None);
}

#[test]
fn a_pager_and_the_job_take_turns_at_the_terminal_and_ctrl_z_stops_them_both() {
    let node = Launch::in_memory().start();
    // `timeout` ignores the signal by which its child asks for the terminal.
    for wrapper in ["", "timeout 100"] {
        let directory = tempfile::tempdir().unwrap();
        // The job reads the terminal once the pager has opened `turn`.
        let script = format!(
            r#"set -m; cd {}; mkfifo turn
            job='echo $$; cat turn; read answer; echo "job heard $answer."; exec sleep 100'
            pager='read job; read key </dev/tty; echo "pager heard $key."; : >turn; head -n 1
                read key </dev/tty; echo "pager heard $key, job=$job."; exec cat'
            "$0" lock job --ttl 1h -- {wrapper} sh -c "$job" | sh -c "$pager"
            echo suspended; read; fg"#,
            directory.path().display()
        );
        let ((mut session, mut screen), mut shown) = (on_terminal(&node, &script), String::new());
        for (line, answer) in [
            ("one", "pager heard one."),
            ("two", "job heard two."),
            ("three", "pager heard three, job="),
        ] {
            writeln!(screen, "{line}").unwrap();
            read_until(&mut screen, &mut shown, answer);
        }
        screen.write_all(&[CTRL_Z]).unwrap();
        read_until(&mut screen, &mut shown, "suspended");
        let (id, _) = shown.split_once("job=").unwrap().1.split_once('.').unwrap();
        let worker = Pid::from_raw(id.parse().unwrap()).unwrap();
        wait_until("the job stops", || (state(worker) == Some('T')).then_some(()));
        screen.write_all(b"\n").unwrap();
        wait_until("the job resumes", || (state(worker) == Some('S')).then_some(()));
        screen.write_all(&[CTRL_C]).unwrap();
        wait_until("the key ends it", || session.try_wait().unwrap());
        wait_until("it is released", || {
            (node.client().say("GET job") == "nil").then_some(())
        });
        assert_eq!(state(worker), None);
    }
}

#[test]
fn a_piped_job_that_cannot_ask_for_the_terminal_by_sigttin_gets_it() {
    let node = Launch::in_memory().start();
    // With the signal ignored, a read fails until `fence` has passed the terminal on.
    let ask = r#"for _ in $(seq 100); do read answer && break; sleep 0.1; done; echo "heard $answer.""#;
    // An interactive bash ignores the signal in `$(..)`, and `su` stops itself instead.
    for (before, job) in [
        ("trap '' TTIN", ask.to_owned()),
        (":", format!("kill -STOP $$; {ask}")),
    ] {
        let script =
            format!(r#"set -m; ({before}; "$0" lock job -- sh -c '{job}' | cat); echo "ended with $?""#);
        let ((mut session, mut screen), mut shown) = (on_terminal(&node, &script), String::new());
        screen.write_all(b"you\n").unwrap();
        read_until(&mut screen, &mut shown, "ended with");
        assert!(shown.contains("heard you."), "{before}: {shown}");
        session.wait().unwrap();
    }
}

#[test]
fn a_piped_job_may_carry_on_after_ctrl_c() {
    let node = Launch::in_memory().start();
    let script = r#"job='trap "sleep 0.5; echo carried on; exit" INT; echo runs; while :; do sleep 0.1; done'
        trap : INT; "$0" lock job --kill-after 10ms -- sh -c "$job" | tee -i /dev/null; echo ended"#;
    let ((mut session, mut screen), mut shown) = (on_terminal(&node, script), String::new());
    read_until(&mut screen, &mut shown, "runs");
    screen.write_all(&[CTRL_C]).unwrap();
    read_until(&mut screen, &mut shown, "ended");
    assert!(shown.contains("carried on"), "{shown}");
    session.wait().unwrap();
}

#[test]
fn the_caller_gets_the_terminal_back_if_the_reaper_dies() {
    let node = Launch::in_memory().start();
    let script = r#""$0" lock job -- sh -c 'read line; kill -KILL $PPID; exec sleep 100'
        code=$?; read answer; echo "$code, heard $answer.""#;
    let ((mut session, mut screen), mut shown) = (on_terminal(&node, script), String::new());
    screen.write_all(b"first\nyou\n").unwrap();
    read_until(&mut screen, &mut shown, "125, heard you.");
    assert!(session.wait().unwrap().success(), "{shown}");
}

#[test]
#[ignore = "needs unshare"]
fn a_command_runs_in_a_pid_namespace_that_hides_the_group_of_fence() {
    let unshare = "unshare --map-current-user --pid --fork --mount-proc";
    let probe = Command::new("sh")
        .args(["-c", &format!("{unshare} true")])
        .output();
    if !probe.unwrap().status.success() {
        return skip("cannot create a PID namespace");
    }
    let node = Launch::in_memory().start();
    let script = format!(r#"{unshare} "$0" lock job -- sh -c 'exit 7'"#);
    let (mut session, _screen) = on_terminal(&node, &script);
    let ended = wait_until("it ends", || session.try_wait().unwrap());
    assert_eq!(ended.code(), Some(7));
    assert_eq!(node.client().say("LEASE.GET job"), "nil");
}

#[test]
fn a_command_reads_from_the_terminal_and_is_interrupted_by_its_key() {
    let node = Launch::in_memory().start();
    let script = r#"exec "$0" lock job -- sh -c 'echo ask; read answer; echo "heard $answer"; exec cat'"#;
    let ((mut session, mut screen), mut shown) = (on_terminal(&node, script), String::new());
    read_until(&mut screen, &mut shown, "ask");
    screen.write_all(b"you\n").unwrap();
    read_until(&mut screen, &mut shown, "heard you");
    // The text appears as the terminal's echo and as the command's output. The command has therefore replaced the
    // shell, which could miss a signal between two programs.
    screen.write_all(b"more\n").unwrap();
    read_until(&mut screen, &mut shown, "more\r\nmore");
    screen.write_all(&[CTRL_C]).unwrap();
    let ended = wait_until("the key ends it", || session.try_wait().unwrap());
    assert_eq!(ended.code(), Some(128 + 2), "{shown}");
    assert_eq!(node.client().say("LEASE.GET job"), "nil");
}
