//! `fence lock`: a job ends with its lease, whatever happens to `fence`, and `fence` says what it could not end.

use std::process::Command;

use reward_ledger::testing::server::skip;
use rustix::process::{Signal, geteuid, kill_process};
use tests::Launch;
use tests::clock::wait_until;
use tests::fence::{fence, fence_under};

use super::job::{WORKER, is_running, printed, state, wait_for_end};
use super::lock::lock;
use super::{SHORT_TTL, run};

/// Like [`WORKER`], but ignores SIGTERM.
pub(super) const STUBBORN: &str = "sh -c 'trap \"\" TERM; echo worker=$$; exec sleep 100 >/dev/null 2>&1'";

pub(super) fn is_root_or_skip() -> bool {
    if !geteuid().is_root() {
        skip("only root can change its user");
    }
    geteuid().is_root()
}

#[test]
#[ignore = "needs root"]
fn a_job_under_su_is_gone_before_its_name_is_free() {
    if !is_root_or_skip() {
        return;
    }
    let node = Launch::in_memory().start();
    let script = "sleep 100 >/dev/null 2>&1 & echo worker=$!; wait; true";
    for is_lost in [true, false] {
        let command = ["su", "nobody", "-s", "/bin/sh", "-c", script];
        let arguments = ["lock", "job", "--ttl", SHORT_TTL, "--"].into_iter();
        let running = fence(node.resp(), arguments.chain(command));
        let worker = printed(&running, "worker");
        if is_lost {
            run(&node, "force job --reason test").expect_clean();
        } else {
            running.signal(Signal::TERM);
        }
        let exit = running.wait();
        assert_eq!(exit.code == Some(124), is_lost, "{exit:?}");
        assert!(!is_running(worker), "{exit:?}");
    }
}

#[test]
fn a_process_that_a_signal_has_orphaned_is_no_daemon_even_if_fence_or_its_reaper_dies() {
    let node = Launch::in_memory().start();
    let script = format!("echo reaper=$PPID; echo command=$$; exec setsid --fork --wait {STUBBORN}");
    for victim in ["fence", "reaper"] {
        let running = fence(node.resp(), lock(&["--ttl", "1h", "--kill-after", "1h"], &script));
        let (command, worker) = (printed(&running, "command"), printed(&running, "worker"));
        running.signal(Signal::TERM);
        wait_for_end(command);
        assert_eq!(run(&node, "lock job --wait 200ms -- true").code, Some(75));
        match victim {
            "fence" => running.signal(Signal::KILL),
            _ => kill_process(printed(&running, "reaper"), Signal::KILL).unwrap(),
        }
        wait_for_end(worker);
        node.client().say("DEL job");
    }
}

#[test]
fn the_job_of_a_frozen_fence_is_killed_after_its_last_renewal() {
    let node = Launch::in_memory().start();
    let running = fence(
        node.resp(),
        lock(&["--ttl", SHORT_TTL], &format!("exec {WORKER}")),
    );
    let worker = printed(&running, "worker");
    // The job outlives the reaper's first deadline.
    assert_eq!(run(&node, "lock job --wait 7s -- true").code, Some(75));
    assert!(is_running(worker));
    running.signal(Signal::STOP);
    wait_for_end(worker);
    running.signal(Signal::CONT);
    let exit = running.wait();
    assert_eq!(exit.code, Some(124), "{exit:?}");
    exit.expect_failure(&["was lost", "the command was killed"]);
}

#[test]
fn ending_a_job_reads_nothing_about_other_processes() {
    const BYSTANDERS: usize = 300;
    let node = Launch::in_memory().start();
    let sleep = |_| Command::new("sleep").arg("30").spawn().unwrap();
    let bystanders = Vec::from_iter((0..BYSTANDERS).map(sleep));
    // A process's counters include those of the children that it has reaped.
    let counting = ["sh", "-c", "\"$@\"; grep syscr /proc/$$/io", "sh"];
    let exit = fence_under(&counting, node.resp(), lock(&[], "true")).wait();
    for mut bystander in bystanders {
        bystander.kill().unwrap();
        bystander.wait().unwrap();
    }
    let reads: usize = exit.stdout.trim().trim_start_matches("syscr: ").parse().unwrap();
    assert!(reads < BYSTANDERS, "{reads} reads");
}

#[test]
fn a_zombie_in_the_group_of_the_command_is_not_the_job() {
    let node = Launch::in_memory().start();
    // The zombie's parent becomes a daemon that reaps nothing.
    let parent = format!("sleep 100 >/dev/null 2>&1 & echo zombie=$!; exec setsid {WORKER}");
    let script = format!("({parent}) & echo command=$$; exec sleep 100");
    let running = fence(node.resp(), lock(&["--kill-after", "1h"], &script));
    let [zombie, daemon, command] = ["zombie", "worker", "command"].map(|name| printed(&running, name));
    let program = format!("/proc/{}/comm", daemon.as_raw_nonzero());
    wait_until("the daemon is no shell any more", || {
        (std::fs::read_to_string(&program).unwrap() == "sleep\n").then_some(())
    });
    kill_process(zombie, Signal::KILL).unwrap();
    wait_for_end(zombie);
    kill_process(command, Signal::KILL).unwrap();
    assert_eq!(running.wait().code, Some(128 + 9));
    assert_eq!(state(zombie), Some('Z'));
    assert_eq!(node.client().say("GET job"), "nil");
    kill_process(daemon, Signal::KILL).unwrap();
}

#[test]
#[ignore = "needs root"]
fn a_process_that_fence_may_not_signal_keeps_the_lease_and_is_named_at_a_loss() {
    if !is_root_or_skip() {
        return;
    }
    let node = Launch::in_memory().start();
    let script = format!("exec setpriv --reuid 65534 {WORKER}");
    let options = ["--ttl", SHORT_TTL, "--kill-after", "100ms"];
    let unprivileged = ["setpriv", "--bounding-set", "-kill", "--inh-caps", "-kill"];
    let running = fence_under(&unprivileged, node.resp(), lock(&options, &script));
    let worker = printed(&running, "worker");
    running.signal(Signal::TERM);
    running.stderr().wait_for_text("keeping the lease");
    run(&node, "force job --reason test").expect_clean();
    let exit = running.wait();
    assert!(is_running(worker));
    kill_process(worker, Signal::KILL).unwrap();
    assert_eq!(exit.code, Some(124), "{exit:?}");
    exit.expect_failure(&["survives", &format!("sleep ({})", worker.as_raw_nonzero())]);
    assert!(!exit.stderr.contains("killed"), "{exit:?}");
}

mod timed {
    use tests::proxy::Proxy;

    use super::*;

    #[test]
    fn each_of_a_hundred_jobs_is_gone_when_its_name_is_granted_again() {
        let node = Launch::in_memory().start();
        let network = Proxy::before(node.resp());
        let script = format!("timeout 100 {WORKER} 2>&-; true");
        let holders = Vec::from_iter((0..100).map(|number| {
            let name = format!("job-{number}");
            let running = fence(network.address(), ["lock", &name, "--", "sh", "-c", &script]);
            (name, printed(&running, "worker"), running)
        }));
        assert!(holders.iter().all(|(_, worker, _)| is_running(*worker)));
        // A third is frozen, a third is killed, and the rest lose the store.
        for ((_, _, running), signal) in holders
            .iter()
            .zip([Signal::STOP, Signal::KILL, Signal::CONT].iter().cycle())
        {
            running.signal(*signal);
        }
        network.cut();
        std::thread::scope(|scope| {
            for (name, worker, _) in &holders {
                let mut client = node.client();
                scope.spawn(move || {
                    let next = client.say(&format!("LEASE.ACQUIRE {name} next 5000 WAIT 30000"));
                    assert!(!is_running(*worker) && next.contains("granted"), "{name}: {next}");
                });
            }
        });
    }

    #[test]
    fn the_job_of_a_frozen_fence_is_gone_when_another_caller_is_granted() {
        let node = Launch::in_memory().start();
        let running = fence(node.resp(), lock(&["--ttl", "2s"], &format!("exec {WORKER}")));
        let worker = printed(&running, "worker");
        running.signal(Signal::STOP);
        let next = node.client().say("LEASE.ACQUIRE job next 5000 WAIT 30000");
        assert!(!is_running(worker) && next.contains("granted"), "{next}");
    }
}
