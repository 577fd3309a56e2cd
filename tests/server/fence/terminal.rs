//! `fence lock` on a terminal, where the job shares its process group with `fence` and the caller.

use std::process::Command;

use reward_ledger::testing::server::skip;
use rustix::process::{Signal, kill_process};
use tests::clock::wait_until;
use tests::{Launch, Node};

use super::job::{is_running, wait_for_end};
use super::job_end::is_root_or_skip;
use super::session::{CTRL_C, CTRL_Z, Place};
use super::{SHORT_TTL, run};

/// Has a worker in its own process group, and one in another.
const TWO_WORKERS: &str = r#"#!/bin/sh
    sh -c 'echo $$ is near; exec sleep 100' &
    timeout 100 sh -c 'echo $$ is far; exec sleep 100' &
    echo $PPID is the reaper; echo $(cut -d' ' -f4 /proc/$PPID/stat) is fence; wait"#;

fn wait_until_released(node: &Node) {
    wait_until("it is released", || {
        (node.client().say("GET job") == "nil").then_some(())
    });
}

#[test]
fn the_caller_gets_the_terminal_back_from_an_interactive_shell_that_was_killed() {
    let node = Launch::in_memory().start();
    let job = "#!/bin/sh\nPS1=prompt: exec bash --norc -i";
    let caller = format!(
        r#"set -m; sh -c 'fence lock job --ttl {SHORT_TTL} -- job; echo name?; read name; echo "hello $name"'; read"#
    );
    let mut terminal = Place::new(&node, job).on_terminal(&caller);
    terminal.wait_for_text("prompt:");
    run(&node, "force job --reason test").expect_clean();
    terminal.wait_for_text("name?");
    terminal.press("you\n");
    terminal.wait_for_text("hello you");
}

#[test]
fn the_job_ends_with_its_lease_and_the_rest_of_the_group_survives() {
    let node = Launch::in_memory().start();
    // `fence` inherits a child, and writes into a pipeline.
    let script = format!(
        r#"(sleep 100 >&- & echo $! is inherited; exec fence lock job --ttl {SHORT_TTL} -- job) | cat
        echo "code ${{PIPESTATUS[*]}}"; read answer; echo "heard $answer"; read"#
    );
    for (victim, code) in [
        (Some(("fence", Signal::TERM)), 143),
        (Some(("fence", Signal::KILL)), 137),
        (Some(("the reaper", Signal::KILL)), 125),
        (None, 124),
    ] {
        let mut terminal = Place::new(&node, TWO_WORKERS).on_terminal(&script);
        let [near, far, inherited] = ["near", "far", "inherited"].map(|name| terminal.printed(name));
        match victim {
            Some((name, signal)) => kill_process(terminal.printed(name), signal).unwrap(),
            None => run(&node, "force job --reason test").expect_clean(),
        }
        terminal.wait_for_text(&format!("code {code} 0"));
        terminal.press("you\n");
        terminal.wait_for_text("heard you");
        assert!(!is_running(near) && !is_running(far), "{victim:?}");
        assert!(is_running(inherited), "{victim:?}");
        kill_process(inherited, Signal::KILL).unwrap();
        node.client().say("DEL job");
    }
}

#[test]
fn a_suspended_job_is_killed_at_its_deadline() {
    let node = Launch::in_memory().start();
    let script = format!(r#"set -m; fence lock job --ttl {SHORT_TTL} -- job; read; fg; echo "code $?""#);
    let mut terminal = Place::new(&node, TWO_WORKERS).on_terminal(&script);
    let [near, far, _] = ["near", "far", "fence"].map(|name| terminal.printed(name));
    terminal.press(CTRL_Z);
    wait_for_end(near);
    wait_for_end(far);
    terminal.press("\n");
    terminal.wait_for_text("the command was killed\r\ncode 124");
}

#[test]
fn a_hangup_ends_the_job() {
    let node = Launch::in_memory().start();
    let mut terminal =
        Place::new(&node, TWO_WORKERS).on_terminal("exec fence lock job --ttl 1h --kill-after 1h -- job");
    let workers = ["near", "far"].map(|name| terminal.printed(name));
    terminal.hang_up();
    wait_until_released(&node);
    assert!(!workers.into_iter().any(is_running));
}

#[test]
fn ctrl_c_ends_the_wait_for_the_rest_of_the_job_and_the_callers_loop() {
    let node = Launch::in_memory().start();
    let script = r#"trap : INT; bash -c 'for _ in 1 2; do $LOCK job; done'; echo "code $?""#;
    let mut terminal = Place::new(&node, "#!/bin/sh\nsleep 100 & echo $! is left").on_terminal(script);
    let worker = terminal.printed("left");
    terminal.wait_for_text("keeping the lease");
    terminal.press(CTRL_C);
    terminal.wait_for_text("code 130");
    assert!(terminal.shown.contains("sending SIGTERM"), "{}", terminal.shown);
    assert!(!is_running(worker));
    assert_eq!(node.client().say("GET job"), "nil");
}

#[test]
fn ctrl_c_does_not_start_the_time_of_kill_after() {
    let node = Launch::in_memory().start();
    let job =
        "#!/bin/sh\ntrap 'sleep 0.5; echo carried on; exit' INT; echo runs; while :; do sleep 0.1; done";
    let mut terminal = Place::new(&node, job).on_terminal("exec fence lock job --kill-after 10ms -- job");
    terminal.wait_for_text("runs");
    terminal.press(CTRL_C);
    terminal.wait_for_text("carried on");
}

#[test]
#[ignore = "needs root"]
fn what_su_leaves_after_ctrl_c_ends_with_the_lease() {
    if !is_root_or_skip() {
        return;
    }
    let node = Launch::in_memory().start();
    let job = "#!/bin/sh\nexec su nobody -s /bin/sh -c 'sleep 100 & echo $! is left; wait'";
    let mut terminal =
        Place::new(&node, job).on_terminal("exec fence lock job --ttl 1h --kill-after 10ms -- job");
    let worker = terminal.printed("left");
    terminal.press(CTRL_C);
    wait_until_released(&node);
    assert!(!is_running(worker));
}

/// The start of a command line that runs a program in a new PID namespace, if this user may create one.
fn unshare_or_skip() -> Option<&'static str> {
    let unshare = "unshare --map-current-user --pid --fork";
    let probe = Command::new("sh")
        .args(["-c", &format!("{unshare} --mount-proc true")])
        .output();
    let is_allowed = probe.unwrap().status.success();
    if !is_allowed {
        skip("cannot create a PID namespace");
    }
    is_allowed.then_some(unshare)
}

#[test]
#[ignore = "needs unshare"]
fn a_command_runs_in_a_pid_namespace_that_hides_the_group_of_fence() {
    let Some(unshare) = unshare_or_skip() else {
        return;
    };
    let node = Launch::in_memory().start();
    let script = format!(r#"{unshare} --mount-proc $LOCK job; echo "code $?""#);
    let mut terminal = Place::new(&node, "#!/bin/sh\nexit 7").on_terminal(&script);
    terminal.wait_for_text("code 7");
    assert_eq!(node.client().say("LEASE.GET job"), "nil");
}

#[test]
#[ignore = "needs unshare"]
fn without_proc_the_job_has_its_own_group_and_borrows_the_terminal() {
    let Some(unshare) = unshare_or_skip() else {
        return;
    };
    let node = Launch::in_memory().start();
    let job = r#"#!/bin/sh
        sleep 100 & echo $! >worker; echo first?; read first; echo second?; read second; echo "heard $first $second"; wait"#;
    // The namespace keeps the outer `/proc`, whose ids mean other processes.
    let script = format!(
        r#"{unshare} bash -c 'set -m; (fence lock job --ttl {SHORT_TTL} -- job; echo "code $?"
            read answer; kill -0 $(cat worker) || echo "gone, heard $answer"); :'"#
    );
    let mut terminal = Place::new(&node, job).on_terminal(&script);
    for (text, keys) in [("first?", "one\n"), ("second?", CTRL_Z), ("^Z", "two\n")] {
        terminal.wait_for_text(text);
        terminal.press(keys);
    }
    terminal.wait_for_text("heard one two");
    run(&node, "force job --reason test").expect_clean();
    terminal.wait_for_text("code 124");
    terminal.press("you\n");
    terminal.wait_for_text("gone, heard you");
}
