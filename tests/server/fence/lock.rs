//! `fence lock`: the command's whole process group never outlives the lease.

use rustix::process::{Pid, Signal};
use tests::clock::{Deadline, SOON, wait_until};
use tests::fence::{fence, fence_under};
use tests::launch::Launch;
use tests::node::Node;
use tests::proxy::Proxy;
use tests::show::show;

use super::{SHORT_TTL, run};

/// Prints its process id, which is also its group's, and starts a long-running background process.
const GREEDY: &str = "sleep 1000 & echo group=$$; wait";

pub(super) fn lock<'a>(options: &[&'a str], script: &'a str) -> Vec<&'a str> {
    let mut words = vec!["lock", "job"];
    words.extend(options);
    words.extend(["--", "sh", "-c", script]);
    words
}

/// The process group of the script, once it runs.
fn group_of(fence: &Node) -> Pid {
    let said = fence.stdout().wait_for(Deadline::after(SOON), |text| {
        let line = text.lines().find_map(|line| line.strip_prefix("group="))?;
        text.ends_with('\n').then(|| line.parse().ok()).flatten()
    });
    said.and_then(Pid::from_raw)
        .unwrap_or_else(|| panic!("the command does not run: {}", fence.stderr().text()))
}

/// Whether no process of the group is running. A killed process can remain as a zombie until it is reaped.
fn is_gone(group: Pid) -> bool {
    let mut stats = std::fs::read_dir("/proc").unwrap().filter_map(|entry| {
        let stat = entry.ok()?.path().join("stat");
        std::fs::read_to_string(stat).ok()
    });
    let runs = |stat: &str| {
        // After the name in parentheses: the state, the parent, the group.
        let mut fields = stat.rsplit(')').next()?.split_whitespace();
        let state = fields.next()?;
        let in_group = fields.nth(1)?.parse() == Ok(group.as_raw_nonzero().get());
        (in_group && !["Z", "X"].contains(&state)).then_some(())
    };
    !stats.any(|stat| runs(&stat).is_some())
}

#[test]
fn a_command_sees_its_token_and_its_code_is_passed_on() {
    let node = Launch::in_memory().start();
    let script = "echo $LEASE_NAME $FENCE_TOKEN; exit 7";
    let exit = fence(node.resp(), lock(&[], script)).wait();
    assert_eq!(exit.code, Some(7), "{exit:?}");
    let granted = node.client().say("LEASE.HISTORY job COUNT 2");
    let (name, token) = exit.stdout.trim().split_once(' ').unwrap();
    assert_eq!(name, "job");
    assert!(granted.contains(token), "{granted}");
    assert_eq!(run(&node, "get job").code, Some(3), "it is released");

    let killed = fence(node.resp(), lock(&[], "kill -KILL $$")).wait();
    assert_eq!(killed.code, Some(128 + 9), "{killed:?}");
    let unknown = run(&node, "lock job -- no-such-program-anywhere");
    assert_eq!(unknown.code, Some(127), "{unknown:?}");
    let no_program = run(&node, "lock job -- /");
    assert_eq!(no_program.code, Some(126), "{no_program:?}");
    assert_eq!(run(&node, "get job").code, Some(3), "it is released");
}

#[test]
fn a_second_caller_learns_the_holder_or_waits() {
    let node = Launch::in_memory().start();
    let first = fence(node.resp(), lock(&["--owner", "first"], GREEDY));
    group_of(&first);
    let second = fence(node.resp(), lock(&[], "true")).wait();
    assert_eq!(second.code, Some(75), "{second:?}");
    assert!(second.stderr.contains("held by first"), "{second:?}");
    let third = fence(node.resp(), lock(&["--wait", "30s"], "echo at last"));
    let waits = || {
        node.client()
            .say("LEASE.GET job")
            .contains(", :1, ")
            .then_some(())
    };
    wait_until("the third one stands in the queue", waits);
    first.signal(Signal::TERM);
    let third = third.wait();
    third.expect_clean();
    assert_eq!(third.stdout, "at last\n");
}

#[test]
fn c43_signals_end_the_whole_group_and_free_the_lease() {
    let node = Launch::in_memory().start();
    for signal in [Signal::TERM, Signal::HUP, Signal::QUIT, Signal::INT] {
        let running = fence(node.resp(), lock(&["--ttl", "60s", "--kill-after", "3s"], GREEDY));
        let group = group_of(&running);
        running.signal(signal);
        let exit = running.wait();
        assert!(is_gone(group), "{signal:?}");
        match signal {
            Signal::INT => assert_eq!(exit.signal, Some(2), "{exit:?}"),
            _ => assert_eq!(exit.code, Some(128 + signal.as_raw()), "{exit:?}"),
        }
        assert_eq!(
            run(&node, "get job").code,
            Some(3),
            "free at once after {signal:?}"
        );
    }
}

#[test]
fn a_job_that_ignores_sigterm_is_killed_and_the_kill_is_reported() {
    let node = Launch::in_memory().start();
    let stubborn = "trap '' TERM; echo group=$$; while :; do sleep 1000 & wait; done";
    let running = fence(node.resp(), lock(&["--kill-after", "100ms"], stubborn));
    let group = group_of(&running);
    running.signal(Signal::TERM);
    let exit = running.wait();
    assert_eq!(exit.code, Some(128 + 9));
    exit.expect_failure(&["SIGKILL", &format!("sh ({})", group.as_raw_nonzero())]);
    assert!(is_gone(group));
}

#[test]
fn quiet_hides_only_the_message_that_the_lease_is_held() {
    let node = Launch::in_memory().start();
    run(&node, "lock job --quiet -- no-such-program-anywhere").expect_failure(&["cannot run"]);
    run(&node, "acquire job --ttl 1h").expect_clean();
    for line in [
        "lock job --quiet -- true",
        "lock job --quiet --json --wait 10ms -- true",
    ] {
        let exit = run(&node, line);
        assert_eq!((exit.code, exit.stderr.as_str()), (Some(75), ""));
    }
}

#[test]
fn an_operator_ends_it_with_a_reason_that_is_shown() {
    let node = Launch::in_memory().start();
    let running = fence(node.resp(), lock(&["--ttl", SHORT_TTL], GREEDY));
    let group = group_of(&running);
    run(&node, "force job --reason maintenance").expect_clean();
    let exit = running.wait();
    assert_eq!(exit.code, Some(124), "{exit:?}");
    assert!(exit.stderr.contains("maintenance"), "{exit:?}");
    assert!(is_gone(group));
}

#[test]
fn a_command_is_asked_to_stop_before_the_loss_if_it_wants_that() {
    let node = Launch::in_memory().start();
    let network = Proxy::before(node.resp());
    let polite = "trap 'echo in time; exit 0' TERM; echo group=$$; sleep 1000 >/dev/null 2>&1 & wait";
    let options = ["--ttl", "8s", "--term-before", "4s"];
    let running = fence(network.address(), lock(&options, polite));
    group_of(&running);
    network.cut();
    let exit = running.wait();
    assert!(
        exit.stdout.contains("in time") && exit.stderr.contains("sending SIGTERM"),
        "{exit:?}"
    );
    assert_eq!(exit.code, Some(0), "{exit:?}");
}

#[test]
fn an_ignored_signal_stays_ignored_in_fence_and_the_command() {
    let node = Launch::in_memory().start();
    for (wrapper, signal) in [
        (&["nohup"][..], "HUP"),
        (&["env", "--ignore-signal=INT"], "INT"),
        (&["env", "--ignore-signal=QUIT"], "QUIT"),
        (&["env", "--ignore-signal=TERM"], "TERM"),
        (&["env", "--ignore-signal=USR1"], "USR1"),
        (&["env", "--ignore-signal=CHLD"], "CHLD"),
    ] {
        // `fence` is the parent of the command's parent.
        let script = format!("kill -{signal} $(cut -d' ' -f4 /proc/$PPID/stat) $PPID $$; exit 7");
        let exit = fence_under(wrapper, node.resp(), lock(&[], &script)).wait();
        assert_eq!(exit.code, Some(7), "{signal}: {exit:?}");
    }
}

#[test]
fn min_hold_keeps_the_lease_after_the_command_exits() {
    let node = Launch::in_memory().start();
    let mut client = node.client();
    for (ttl, command, code) in [("10s", "true", 0), ("1h", "false", 1)] {
        let line = format!("lock job --ttl {ttl} --min-hold 10m -- {command}");
        let codes = [(); 3].map(|()| run(&node, &line).code.unwrap());
        assert_eq!(codes, [code, 75, 75]);
        let left: u64 = client.say("PTTL job")[1..].parse().unwrap();
        assert!((500_000..=600_000).contains(&left), "{left}");
        client.call("DEL job");
    }
    for (line, code) in [
        ("--min-hold 10ms -- sleep 0.02", 0),
        ("--min-hold 10m -- no-such-program-anywhere", 127),
        ("--min-hold 10m --max-hold 1m -- true", 2),
    ] {
        assert_eq!(run(&node, &format!("lock job {line}")).code, Some(code));
        assert_eq!(client.say("GET job"), "nil", "{line}");
    }
}

#[test]
fn a_command_gets_a_token_for_each_name_and_is_killed_when_one_is_lost() {
    let node = Launch::in_memory().args(["--token-floor", "100"]).start();
    let script = "echo $LEASE_NAME $FENCE_TOKEN $LEASE_NAME_1 $FENCE_TOKEN_1 $LEASE_NAME_2 $FENCE_TOKEN_2";
    let exit = fence(node.resp(), lock(&["other"], script)).wait();
    assert_eq!(exit.stdout, "job 101 job 101 other 102\n", "{exit:?}");

    let running = fence(node.resp(), lock(&["other", "--ttl", SHORT_TTL], GREEDY));
    let group = group_of(&running);
    run(&node, "force other --reason test").expect_clean();
    let exit = running.wait();
    assert_eq!(exit.code, Some(124), "{exit:?}");
    assert!(
        exit.stderr.contains("other#104 was lost") && is_gone(group),
        "{exit:?}"
    );
    assert_eq!(node.client().say("DBSIZE"), ":0");
}

#[test]
fn commands_share_a_name_up_to_its_limit() {
    let node = Launch::in_memory().args(["--token-floor", "100"]).start();
    let mut client = node.client();
    client.say("LEASE.LOCK 1 job me 60000 r1 LIMIT 3 PERMITS 2");
    let attempt = |options: &[&str]| fence(node.resp(), lock(options, "echo $FENCE_TOKEN")).wait();
    assert_eq!(attempt(&["--limit", "3"]).stdout, "101\n");
    assert_eq!(attempt(&["--limit", "3", "--permits", "2"]).code, Some(75));
    assert_eq!(attempt(&[]).code, Some(75));
    let exit = attempt(&["--shared"]);
    assert_eq!(exit.code, Some(125));
    assert!(
        exit.stderr.contains("held as a semaphore with limit 3"),
        "{exit:?}"
    );

    client.say("DEL job");
    client.say("LEASE.LOCK 1 job me 60000 r2 SHARED");
    assert_eq!(attempt(&["--shared"]).stdout, "104\n");
}

/// Tests that depend on a client's safety margin.
mod timed {
    use super::*;

    #[test]
    fn c43_nothing_of_the_command_is_left_when_another_caller_is_granted() {
        let node = Launch::in_memory().start();
        let network = Proxy::before(node.resp());
        let cut_off = fence(network.address(), lock(&["--ttl", "2s"], GREEDY));
        let group = group_of(&cut_off);
        network.cut();
        let next = node.client().call("LEASE.ACQUIRE job next 5000 WAIT 30000");
        assert!(is_gone(group), "it runs while somebody else holds the lease");
        assert!(show(&next).contains("granted"), "{next:?}");
        let exit = cut_off.wait();
        assert_eq!(exit.code, Some(124), "{exit:?}");
        assert!(
            exit.stderr.contains("lost") && exit.stderr.contains("killed"),
            "{exit:?}"
        );
    }
}
