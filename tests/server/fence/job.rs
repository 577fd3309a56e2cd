//! `fence lock`: the whole job ends before the lease is free, in whichever process group it runs.

use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use tests::artifact::fence_binary;
use tests::clock::{Deadline, SOON, wait_until};
use tests::fence::{fence, fence_under};
use tests::{Launch, Node};

use super::lock::lock;
use super::{SHORT_TTL, run};

/// Prints its process id and keeps running, without holding the test's pipes open.
pub(super) const WORKER: &str = "sh -c 'echo worker=$$; exec sleep 100 >/dev/null 2>&1'";

/// Scripts that run a worker outside their process group. In the first one, it has a session of its own, as under `su`.
/// In the last one, its parent has exited.
fn scripts() -> [String; 4] {
    [
        format!("setsid --fork --wait {WORKER}; true"),
        format!("timeout 100 {WORKER} 2>&-; true"),
        format!("exec bash -c 'set -m; \"$@\" & wait' - {WORKER}"),
        format!("(timeout 100 {WORKER} 2>&- &); exec sleep 100"),
    ]
}

/// The process whose id the job has printed as `NAME=ID`.
pub(super) fn printed(fence: &Node, name: &str) -> Pid {
    let id = fence.stdout().wait_for(Deadline::after(SOON), |text| {
        let (id, _) = text.split_once(&format!("{name}="))?.1.split_once('\n')?;
        Pid::from_raw(id.parse().ok()?)
    });
    id.unwrap_or_else(|| panic!("no {name}: {}", fence.stderr().text()))
}

pub(super) fn state(process: Pid) -> Option<char> {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", process.as_raw_nonzero())).ok()?;
    stat.rsplit_once(") ")?.1.chars().next()
}

pub(super) fn is_running(process: Pid) -> bool {
    state(process).is_some_and(|state| !['Z', 'X'].contains(&state))
}

pub(super) fn wait_for_end(process: Pid) {
    wait_until("the process ends", || (!is_running(process)).then_some(()));
}

#[test]
fn a_signal_ends_every_process_group_of_the_job() {
    let node = Launch::in_memory().start();
    for script in scripts() {
        let running = fence(node.resp(), lock(&["--kill-after", "1h"], &script));
        let worker = printed(&running, "worker");
        running.signal(Signal::TERM);
        wait_until("it is released", || {
            (node.client().say("GET job") == "nil").then_some(())
        });
        assert!(!is_running(worker), "{script}");
        assert_eq!(running.wait().code, Some(128 + 15), "{script}");
    }
}

#[test]
fn a_loss_kills_every_process_group_of_the_job() {
    let node = Launch::in_memory().start();
    for script in scripts() {
        let running = fence(node.resp(), lock(&["--ttl", SHORT_TTL], &script));
        let worker = printed(&running, "worker");
        run(&node, "force job --reason test").expect_clean();
        assert_eq!(running.wait().code, Some(124), "{script}");
        assert!(!is_running(worker), "{script}");
    }
}

#[test]
fn a_process_left_in_another_group_keeps_the_lease_until_it_has_ended() {
    let node = Launch::in_memory().start();
    let stubborn = "sh -c 'trap \"\" TERM; echo worker=$$; exec sleep 100 >/dev/null 2>&1'";
    let script = format!("exec bash -c 'set -m; \"$@\" & echo shell=$$; wait' - {stubborn}");
    let running = fence(node.resp(), lock(&["--kill-after", "1h"], &script));
    let (shell, worker) = (printed(&running, "shell"), printed(&running, "worker"));
    kill_process(shell, Signal::KILL).unwrap();
    wait_for_end(shell);
    assert_eq!(run(&node, "lock job --wait 500ms -- true").code, Some(75));
    kill_process(worker, Signal::KILL).unwrap();
    assert_eq!(running.wait().code, Some(128 + 9));
    assert_eq!(node.client().say("GET job"), "nil");
}

#[test]
fn the_job_dies_with_the_process_group_of_fence() {
    let node = Launch::in_memory().start();
    for script in scripts() {
        let running = fence(node.resp(), lock(&["--ttl", "1h"], &script));
        let worker = printed(&running, "worker");
        let group = Pid::from_raw(running.process_id().try_into().unwrap()).unwrap();
        kill_process_group(group, Signal::KILL).unwrap();
        wait_for_end(worker);
        assert_eq!(running.wait().signal, Some(9));
        assert_eq!(node.client().say("DEL job"), ":1");
    }
}

#[test]
fn the_job_dies_with_its_reaper_and_the_lease_is_left_to_expire() {
    let node = Launch::in_memory().start();
    for script in scripts() {
        let script = format!("echo reaper=$PPID; {script}");
        let running = fence(node.resp(), lock(&["--ttl", "1h"], &script));
        let worker = printed(&running, "worker");
        kill_process(printed(&running, "reaper"), Signal::KILL).unwrap();
        assert_eq!(running.wait().code, Some(125), "{script}");
        assert!(!is_running(worker), "{script}");
        assert_eq!(node.client().say("DEL job"), ":1");
    }
}

#[test]
fn the_job_dies_with_a_reaper_that_has_not_reported_its_start() {
    let node = Launch::in_memory().start();
    // On one CPU and without preemption at wake-up, the command usually runs before the reaper continues.
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let cpus = status.split_once("Cpus_allowed_list:").unwrap().1.trim_start();
    let cpu = cpus.split([',', '-', '\n']).next().unwrap();
    let wrapper = ["taskset", "--cpu-list", cpu, "chrt", "--batch", "0"];
    let script = "echo worker=$$; kill -KILL $PPID; exec sleep 100 >/dev/null 2>&1";
    for _ in 0..10 {
        let running = fence_under(&wrapper, node.resp(), lock(&["--ttl", "1h"], script));
        let worker = printed(&running, "worker");
        assert_eq!(running.wait().code, Some(125));
        assert!(!is_running(worker));
        assert_eq!(node.client().say("DEL job"), ":1");
    }
}

#[test]
fn a_process_that_outlives_the_command_dies_with_the_reaper() {
    let node = Launch::in_memory().start();
    let script = format!("trap '' TERM; echo reaper=$PPID; echo shell=$$; {WORKER} &");
    let running = fence(node.resp(), lock(&["--kill-after", "1h"], &script));
    let worker = printed(&running, "worker");
    let shell = printed(&running, "shell");
    wait_until("the command is reaped", || state(shell).is_none().then_some(()));
    kill_process(printed(&running, "reaper"), Signal::KILL).unwrap();
    assert_eq!(running.wait().code, Some(125));
    assert!(!is_running(worker));
}

#[test]
fn the_end_of_the_command_is_noticed_if_sigchld_was_blocked() {
    let node = Launch::in_memory().start();
    let wrapper = ["env", "--block-signal=CHLD"];
    let exit = fence_under(&wrapper, node.resp(), lock(&[], "exit 7")).wait();
    assert_eq!(exit.code, Some(7), "{exit:?}");
    assert_eq!(node.client().say("GET job"), "nil");
}

#[test]
fn user_signals_reach_the_command_and_do_not_end_it() {
    let node = Launch::in_memory().start();
    let script = "trap 'echo one' USR1; trap 'echo two' USR2; trap 'exit 7' TERM; \
                  sleep 100 >/dev/null 2>&1 & echo worker=$!; for _ in 1 2 3; do wait; done";
    let running = fence(node.resp(), lock(&["--kill-after", "1h"], script));
    let worker = printed(&running, "worker");
    for (signal, answer) in [(Signal::USR1, "one"), (Signal::USR2, "two")] {
        running.signal(signal);
        running.stdout().wait_for_text(answer);
    }
    assert!(is_running(worker));
    running.signal(Signal::TERM);
    assert_eq!(running.wait().code, Some(7));
}

#[test]
fn a_nested_job_gets_signals_only_from_its_own_fence() {
    let node = Launch::in_memory().start();
    let inner = format!(
        "{} --servers {} lock inner -- env --default-signal=TERM sh -c 'echo worker=$$; exec sleep 100 >/dev/null 2>&1'",
        fence_binary().display(),
        node.resp()
    );
    // The inner `fence` ignores SIGTERM, so it forwards none.
    let script = format!(
        "trap 'echo stopping' TERM; trap 'echo mark' USR1; (trap '' TERM; {inner}; echo inner=$?) & wait; wait; wait"
    );
    let running = fence(node.resp(), lock(&["--kill-after", "1h"], &script));
    let worker = printed(&running, "worker");
    running.signal(Signal::TERM);
    running.stdout().wait_for_text("stopping");
    // `fence` forwards this once it has signalled the whole job.
    running.signal(Signal::USR1);
    running.stdout().wait_for_text("mark");
    kill_process(worker, Signal::KILL).unwrap();
    let exit = running.wait();
    assert!(exit.stdout.contains(&format!("inner={}", 128 + 9)), "{exit:#?}");
}

#[test]
fn a_daemon_and_the_children_that_fence_inherited_survive() {
    let node = Launch::in_memory().start();
    let wrapper = [
        "bash",
        "-c",
        "sleep 100 >&- 2>&- & echo near=$!; set -m; sleep 100 >&- 2>&- & echo far=$!; exec \"$@\"",
        "bash",
    ];
    let script = format!("setsid -w sh -c '\"$@\" &' - {WORKER}; echo reaper=$PPID; exec sleep 100");
    for (victim, signal) in [
        ("fence", Signal::TERM),
        ("fence", Signal::KILL),
        ("reaper", Signal::KILL),
    ] {
        let running = fence_under(&wrapper, node.resp(), lock(&[], &script));
        let survivors = ["worker", "near", "far"].map(|name| printed(&running, name));
        // The worker's parent has exited by now.
        let reaper = printed(&running, "reaper");
        match victim {
            "fence" => running.signal(signal),
            _ => kill_process(reaper, signal).unwrap(),
        }
        drop(running.wait());
        for survivor in survivors {
            assert!(is_running(survivor), "{victim}, {signal:?}");
            kill_process(survivor, Signal::KILL).unwrap();
        }
        node.client().say("DEL job");
    }
}

#[test]
fn the_orphan_of_an_inherited_child_does_not_stay_a_zombie() {
    let node = Launch::in_memory().start();
    let parent = format!("({WORKER} & wait) 2>&- & echo parent=$!; exec \"$@\"");
    let script = "echo command=$$; exec sleep 100";
    let running = fence_under(&["sh", "-c", &parent, "sh"], node.resp(), lock(&[], script));
    let [parent, worker, _] = ["parent", "worker", "command"].map(|name| printed(&running, name));
    kill_process(parent, Signal::KILL).unwrap();
    wait_for_end(parent);
    kill_process(worker, Signal::KILL).unwrap();
    wait_until("the orphan is reaped", || state(worker).is_none().then_some(()));
    running.signal(Signal::TERM);
    assert_eq!(running.wait().code, Some(128 + 15));
}
