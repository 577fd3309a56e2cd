//! What version 3 adds to scripts: the wall clock, computed command names, `pairs` and deferral.

use super::collections::lab;
use super::scripts::{eval, replied};
use crate::lua::{Program, ScriptDigest, ScriptReply};
use crate::machine::{Command, Operation, Outcome, Preview, Reach, RunScript, ScriptAccess, ScriptSource};
use crate::types::Timestamp;

#[test]
fn scripts_read_the_clock_of_their_entry() {
    let mut lab = lab();
    let text = "local now = redis.call('time') redis.call('set', 'k', 1, 'pxat', now[1] * 1000 + 1000)
        return now[2] .. ' ' .. redis.call('pttl', 'k') .. ' ' .. redis.call('expiretime', 'k')";
    assert_eq!(
        replied(&lab.script(eval(text, &[], &[]))),
        "250000 750 1800000001"
    );
    for text in [
        "return redis.call('time')",
        "return redis.call('pexpireat', 'k', 5, 'LT')",
    ] {
        assert_eq!(
            lab.machine.preview(Timestamp::ZERO, &eval(text, &[], &[])),
            Preview::Changes,
            "{text}"
        );
    }
}

#[test]
fn the_error_for_an_entry_without_a_clock_is_the_same_in_every_release() {
    let script = eval("return redis.pcall('time')", &[], &[]);
    let applied = lab().machine.apply(Timestamp::ZERO, &[script.into()]).unwrap();
    let text = "TRYAGAIN the leader has not put its clock in this log entry";
    assert_eq!(
        applied.outcomes,
        [Outcome::Replied(ScriptReply::Error(text.into()))]
    );
}

#[test]
fn a_computed_command_obeys_permissions_and_read_only_mode() {
    let named = |arguments: &[&str]| eval("return redis.call(unpack(ARGV))", &[], arguments);
    let within = |script| RunScript {
        reach: Some(Reach {
            names: vec!["a*".into()],
            channels: Vec::new(),
        }),
        ..script
    };
    let read_only = |script| RunScript {
        access: ScriptAccess::ReadOnly,
        ..script
    };
    for (script, expected) in [
        (within(named(&["HSET", "a", "f", "1"])), "1"),
        (within(named(&["hset", "b", "f", "1"])), "NOPERM"),
        (within(named(&["zinterstore", "a", "2", "a", "b"])), "NOPERM"),
        (within(named(&["blpop", "a", "b", "0"])), "NOPERM"),
        (within(named(&["publish", "a", "m"])), "NOPERM"),
        (within(named(&["keys", "*"])), "NOPERM"),
        (read_only(named(&["incr", "a"])), "ERR Write commands"),
        (read_only(named(&["del", "a"])), "ERR Write commands"),
        (named(&["flushall"]), "ERR Unknown Redis command"),
        (named(&["hget", "a"]), "ERR Wrong number of args"),
        (named(&[]), "ERR Please specify"),
    ] {
        let reply = replied(&lab().script(script));
        assert!(reply.starts_with(expected), "{reply}, not {expected}");
    }
}

#[test]
fn pairs_visits_items_and_then_sorted_keys() {
    let text = "redis.replicate_commands() local t, seen = {'x', 'y', b = 1, a = 2, c = 3}, ''
        for k, v in pairs(t) do seen = seen .. k .. v t.c = nil end return seen";
    assert_eq!(replied(&lab().script(eval(text, &[], &[]))), "1x2ya2b1");
    for (text, since) in [
        (text, 3),
        ("redis.call(ARGV[1])", 3),
        ("redis.call('hlen', 'k')", 3),
        ("redis.call('sadd', 'k', 1)", 1),
        ("redis.call('zrank', 'k', 1)", 3),
        ("redis.pcall('ltrim', 'k', 0, 0) redis.call('hlen', 'k')", 5),
        ("local format = string.format return format('')", 5),
    ] {
        assert_eq!(
            Program::parse(text.as_bytes()).unwrap().since().get(),
            since,
            "{text}"
        );
    }
}

#[test]
fn busy_scripts_defer_the_rest_of_their_entry_in_order_and_only_runaways_are_refused() {
    let batch = eval(
        "for i = 1, 300 do redis.call('hexists', 'L', 'f') end return redis.call('incr', 'n')",
        &[],
        &[],
    );
    let source = ScriptSource::Given {
        digest: ScriptDigest::new([9; 20]),
        program: Program::parse(b"while true do end").unwrap().into(),
    };
    let endless = RunScript {
        source,
        ..batch.clone()
    };
    let pairs = (0..64).flat_map(|_| [endless.clone(), batch.clone()]);
    let entry: Vec<Operation> = pairs.map(|script| Command::RunScript(script).into()).collect();
    let (outcomes, slices) = lab().operations(0, &entry);
    for (number, pair) in (1..).zip(outcomes.chunks(2)) {
        assert!(replied(&pair[0]).starts_with("LIMIT"));
        assert_eq!(replied(&pair[1]), format!("{number}"));
    }
    assert!(
        (5..=8).contains(&slices),
        "{slices} slices; unbounded runaways would take over 20"
    );
}
