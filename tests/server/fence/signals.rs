//! `fence lock`: the wait for the rest of a job, and what signals do before, during and after the command.

use rustix::process::{Signal, kill_process};
use tests::clock::wait_until;
use tests::fence::fence;
use tests::{Launch, Node};

use super::job::{WORKER, is_running, printed, wait_for_end};
use super::job_end::STUBBORN;
use super::lock::lock;
use super::session::Place;
use super::{SHORT_TTL, run};

fn wait_until_queued(node: &Node) {
    wait_until("it waits", || {
        node.client()
            .say("LEASE.GET job")
            .contains(", :1, ")
            .then_some(())
    });
}

#[test]
fn after_a_success_the_rest_of_the_job_is_named_and_keeps_the_lease() {
    let node = Launch::in_memory().start();
    let running = fence(
        node.resp(),
        lock(&["--kill-after", "1ms"], &format!("{WORKER} &")),
    );
    let worker = printed(&running, "worker");
    running
        .stderr()
        .wait_for_text(&format!(" ({})", worker.as_raw_nonzero()));
    assert_eq!(run(&node, "lock job --wait 500ms -- true").code, Some(75));
    assert!(is_running(worker));
    kill_process(worker, Signal::KILL).unwrap();
    running.wait().expect_clean();
    assert_eq!(node.client().say("GET job"), "nil");
}

#[test]
fn a_freeze_during_the_wait_is_reported_as_a_loss() {
    let node = Launch::in_memory().start();
    let running = fence(node.resp(), lock(&["--ttl", SHORT_TTL], &format!("{WORKER} &")));
    let worker = printed(&running, "worker");
    running.stderr().wait_for_text("keeping the lease");
    running.signal(Signal::STOP);
    wait_for_end(worker);
    running.signal(Signal::CONT);
    let exit = running.wait();
    assert_eq!(exit.code, Some(124), "{exit:?}");
    assert!(exit.stderr.contains("killed"), "{exit:?}");
}

#[test]
fn after_a_failure_the_rest_of_the_job_is_killed_and_named() {
    let node = Launch::in_memory().start();
    let script = "sleep 100 & echo worker=$!; exit 3";
    let running = fence(node.resp(), lock(&["--kill-after", "100ms"], script));
    let worker = printed(&running, "worker");
    let exit = running.wait();
    assert_eq!(exit.code, Some(3), "{exit:?}");
    exit.expect_failure(&["SIGKILL", &format!(" ({})", worker.as_raw_nonzero())]);
    assert_eq!(node.client().say("GET job"), "nil");
}

#[test]
fn a_signal_ends_the_wait_and_the_job_has_not_succeeded() {
    let node = Launch::in_memory().start();
    for signal in [Signal::TERM, Signal::HUP, Signal::QUIT, Signal::INT] {
        let script = "trap '' HUP; sleep 100 &";
        let running = fence(node.resp(), lock(&["--kill-after", "1h"], script));
        running.stderr().wait_for_text("keeping the lease");
        running.signal(signal);
        let exit = running.wait();
        match signal {
            Signal::INT => assert_eq!(exit.signal, Some(2), "{exit:?}"),
            _ => assert_eq!(exit.code, Some(128 + signal.as_raw()), "{exit:?}"),
        }
        assert!(exit.stderr.contains("sending SIGTERM"), "{exit:?}");
        assert_eq!(node.client().say("GET job"), "nil");
    }
}

#[test]
fn a_signal_that_came_before_the_commands_exit_does_not_end_the_wait() {
    let node = Launch::in_memory().start();
    let script = format!("trap 'exit 0' USR2; trap '' HUP; echo command=$$; {WORKER} & wait");
    let running = fence(node.resp(), lock(&["--ttl", "1h"], &script));
    let (command, worker) = (printed(&running, "command"), printed(&running, "worker"));
    // `fence` finds both events when it continues.
    running.signal(Signal::STOP);
    running.signal(Signal::HUP);
    kill_process(command, Signal::USR2).unwrap();
    wait_for_end(command);
    running.signal(Signal::CONT);
    running.stderr().wait_for_text("keeping the lease");
    kill_process(worker, Signal::KILL).unwrap();
    running.wait().expect_clean();
}

#[test]
fn a_sigterm_that_overtakes_the_report_of_the_commands_exit_is_not_a_success() {
    let node = Launch::in_memory().start();
    let script = "trap 'exit 0' USR2; sleep 100 & echo command=$$; wait";
    let running = fence(node.resp(), lock(&["--ttl", "1h"], script));
    let command = printed(&running, "command");
    running.signal(Signal::STOP);
    kill_process(command, Signal::USR2).unwrap();
    wait_for_end(command);
    running.signal(Signal::TERM);
    running.signal(Signal::CONT);
    let exit = running.wait();
    assert_eq!(exit.code, Some(143), "{exit:?}");
    assert!(exit.stderr.contains("sending SIGTERM"), "{exit:?}");
}

#[test]
fn a_ctrl_c_is_not_forwarded_after_the_shell_has_taken_the_terminal_back() {
    let node = Launch::in_memory().start();
    let job = "#!/bin/sh\ntrap 'keys=again' INT; trap 'echo \"${keys:-once}\" >log; mv log done; exit' USR1\n\
               touch started; while [ -e job ]; do sleep 0.05; done";
    // The calling script has ended when `fence` gets the signal.
    let caller = "set -m; sh -c 'env --default-signal $LOCK job & echo $! >id; await started'; \
                  kill -INT $(<id); kill -USR1 $(<id); await done; echo \"$(<done) in all\"";
    let mut terminal = Place::new(&node, job).on_terminal(caller);
    terminal.wait_for_text(" in all");
    assert!(terminal.shown.contains("once in all"), "{}", terminal.shown);
}

#[test]
fn only_the_first_sigterm_is_forwarded() {
    let node = Launch::in_memory().start();
    let script = "trap 'echo term' TERM; trap 'echo mark' USR1; trap 'exit 7' QUIT; \
                  echo runs; while :; do sleep 0.05; done";
    let running = fence(node.resp(), lock(&["--kill-after", "1h"], script));
    running.stdout().wait_for_text("runs");
    running.signal(Signal::TERM);
    running.stdout().wait_for_text("term");
    running.signal(Signal::TERM);
    running.signal(Signal::USR1);
    running.stdout().wait_for_text("mark");
    running.signal(Signal::QUIT);
    let exit = running.wait();
    assert_eq!((exit.code, exit.stdout.as_str()), (Some(7), "runs\nterm\nmark\n"));
}

#[test]
fn a_reload_does_not_start_the_time_of_kill_after() {
    let node = Launch::in_memory().start();
    let script = "trap 'sleep 0.5; exit 7' HUP; echo runs; while :; do sleep 0.05; done";
    let running = fence(node.resp(), lock(&["--kill-after", "1ms"], script));
    running.stdout().wait_for_text("runs");
    running.signal(Signal::HUP);
    assert_eq!(running.wait().code, Some(7));
}

#[test]
fn a_reload_does_not_end_a_wait_for_the_lease_but_sigint_does() {
    let node = Launch::in_memory().start();
    run(&node, "acquire job --ttl 1h").expect_clean();
    let waiting = fence(node.resp(), lock(&["--wait", "1h"], "true"));
    wait_until_queued(&node);
    for signal in [Signal::HUP, Signal::USR1, Signal::USR2] {
        waiting.signal(signal);
    }
    assert_eq!(run(&node, "lock job --wait 200ms -- true").code, Some(75));
    waiting.signal(Signal::INT);
    assert_eq!(waiting.wait().signal, Some(2));
}

#[test]
fn a_session_that_starts_after_one_signal_is_orphaned_by_the_next_and_stays_in_the_job() {
    let node = Launch::in_memory().start();
    for second in [Signal::QUIT, Signal::HUP, Signal::USR1] {
        // As `su` does, `setsid` waits for a process in a new session.
        let script = format!(
            "ulimit -c 0; work() {{ exec setsid --fork --wait {}; }}; trap work TERM; echo command=$$; while :; do sleep 0.05; done",
            STUBBORN.replace("TERM", "TERM QUIT")
        );
        let running = fence(node.resp(), lock(&["--kill-after", "1h"], &script));
        let command = printed(&running, "command");
        running.signal(Signal::TERM);
        let worker = printed(&running, "worker");
        running.signal(second);
        wait_for_end(command);
        running.stderr().wait_for_text("keeping the lease");
        kill_process(worker, Signal::KILL).unwrap();
        assert_eq!(running.wait().code, Some(128 + second.as_raw()));
    }
}

#[test]
fn a_daemon_that_starts_after_a_signal_survives_the_kill() {
    let node = Launch::in_memory().start();
    let script = format!(
        "restart() {{ setsid -w sh -c '\"$@\" &' - {WORKER}; echo reaper=$PPID; }}; trap restart TERM; \
         echo runs; while :; do sleep 0.05; done"
    );
    for victim in ["fence", "reaper"] {
        let running = fence(node.resp(), lock(&["--kill-after", "1h"], &script));
        running.stdout().wait_for_text("runs");
        running.signal(Signal::TERM);
        let (daemon, reaper) = (printed(&running, "worker"), printed(&running, "reaper"));
        match victim {
            "fence" => running.signal(Signal::KILL),
            _ => kill_process(reaper, Signal::KILL).unwrap(),
        }
        let exit = running.wait();
        assert!(exit.stderr.contains("job was killed"), "{exit:?}");
        assert!(is_running(daemon), "{victim}");
        kill_process(daemon, Signal::KILL).unwrap();
        node.client().say("DEL job");
    }
}
