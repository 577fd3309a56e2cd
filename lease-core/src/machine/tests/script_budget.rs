//! From version 5, a script's budget grows with its data.

use super::lock_words::latest;
use super::scripts::{eval, replied};
use super::words::Lab;
use crate::lua::{Program, ScriptDigest};
use crate::machine::{Command, Operation, Quota, RunScript, ScriptSource};
use crate::types::Timestamp;

// A read lock is a hash that counts each reader's entries, and one key for each entry.
const ENTER: &str = "for i = 1, #ARGV do
    local entry = redis.call('hincrby', KEYS[1], ARGV[i], 1)
    redis.call('set', KEYS[1] .. ':' .. ARGV[i] .. ':entry:' .. entry, 1, 'px', 100) end";
const RENEW: &str = "for i = 1, #ARGV do
    for entry = 1, redis.call('hget', KEYS[1], ARGV[i]) or 0 do
        redis.call('pexpire', KEYS[1] .. ':' .. ARGV[i] .. ':entry:' .. entry, 900) end end
    return redis.call('pexpire', KEYS[1], 900)";
const LONGEST: &str = "local longest = 0
    for _, reader in ipairs(redis.call('hkeys', KEYS[1])) do
        for entry = 1, redis.call('hget', KEYS[1], reader) do
            longest = math.max(longest, redis.call('pttl', KEYS[1] .. ':' .. reader .. ':entry:' .. entry)) end end
    return longest";

fn readers(count: usize) -> Vec<String> {
    let reader = |number| format!("0b0e4f1c-7d0a-4c55-9a53-2f6f0c1d8e77:{number}");
    (0..count).map(reader).collect()
}

fn script(text: &str, name: &str, readers: &[String]) -> RunScript {
    eval(text, &[name], &Vec::from_iter(readers.iter().map(String::as_str)))
}

fn enter(lab: &mut Lab, name: &str, readers: &[String]) {
    let scripts = readers.chunks(100).map(|some| script(ENTER, name, some));
    let entry = Vec::from_iter(scripts.map(|script| Command::RunScript(script).into()));
    assert!(
        lab.operations(0, &entry)
            .0
            .iter()
            .all(|outcome| replied(outcome) == "nil")
    );
}

#[test]
fn a_read_lock_is_renewed_and_left_whatever_its_readers_entries_and_name() {
    let long = "n".repeat(900);
    for (name, count, entries) in [
        ("L", 1_000, 1),
        ("L", 50_000, 1),
        ("L", 1, 5_000),
        (&long, 5_000, 1),
    ] {
        let (mut lab, readers) = (latest(), readers(count));
        enter(&mut lab, name, &vec![readers.clone(); entries].concat());
        assert_eq!(
            replied(&lab.script(script(RENEW, name, &readers))),
            "1",
            "{count} x {entries}"
        );
        assert_eq!(
            replied(&lab.script(script(LONGEST, name, &[]))),
            "900",
            "{count} x {entries}"
        );
        assert_eq!(lab.machine.next_due(), Some(Timestamp::from_millis(900)));
    }
}

#[test]
fn readers_that_have_gone_do_not_cost_the_last_one_its_renewal() {
    let (mut lab, readers) = (latest(), readers(20_000));
    enter(&mut lab, "L", &readers[19_999..]);
    assert_eq!(replied(&lab.script(script(RENEW, "L", &readers))), "1");
}

#[test]
fn large_values_may_be_compared() {
    let (mut lab, value) = (latest(), "v".repeat(1 << 20));
    let large = |text| RunScript {
        value_bytes_max: 1 << 20,
        ..eval(text, &[], &[&value])
    };
    for name in 0..10 {
        lab.script(RunScript {
            keys: vec![name.to_string().as_str().into()],
            ..large("redis.call('set', KEYS[1], ARGV[1])")
        });
    }
    let all_own = "for i = 0, 9 do if redis.call('get', i) ~= ARGV[1] then return 0 end end return 1";
    assert_eq!(replied(&lab.script(large(all_own))), "1");
}

/// Each round of these loops draws a token, so the counter shows how long they ran.
#[test]
fn an_endless_script_earns_nothing_by_repeating_itself_or_by_its_own_keys() {
    for (round, arguments, rounds_max) in [
        ("redis.call('set', 'k', i)", 0, 3_000),
        (
            "redis.call('set', 'new' .. i, 1) redis.call('get', 'new' .. i)",
            0,
            3_000,
        ),
        ("redis.call('hset', 'L', i, 1) redis.call('hlen', 'L')", 0, 3_000),
        ("redis.call('set', 'new' .. i, 1)", 65_000, 50_000),
    ] {
        let mut lab = latest();
        enter(&mut lab, "L", &readers(10));
        let quota = Quota {
            prefix: "new".into(),
            leases_max: Some(1_000_000),
            waiters_max: None,
        };
        lab.at(0, Command::SetQuotas(vec![quota]));
        let (before, endless) = (lab.machine.stats(), format!("for i = 1, 1/0 do {round} end"));
        let reply = replied(&lab.script(script(&endless, "L", &readers(arguments))));
        assert!(reply.starts_with("LIMIT the script takes more than"), "{reply}");
        let after = lab.machine.stats();
        assert_eq!(after.leases, before.leases);
        assert!(
            after.last_token - before.last_token < rounds_max,
            "{round}: {after:?}"
        );
    }
}

#[test]
fn one_runaway_with_much_data_cuts_its_other_runs_short_but_no_renewal() {
    let (mut lab, readers) = (latest(), readers(5_000));
    enter(&mut lab, "L", &readers);
    let source = ScriptSource::Given {
        digest: ScriptDigest::new([9; 20]),
        program: Program::parse(b"redis.call('hlen', 'L') while true do end")
            .unwrap()
            .into(),
    };
    let endless = RunScript {
        source,
        ..script("", "L", &[])
    };
    let scripts = [endless.clone(), endless, script(RENEW, "L", &readers)];
    let entry = scripts.map(|script| Operation::from(Command::RunScript(script)));
    let replies = Vec::from_iter(lab.operations(0, &entry).0.iter().map(replied));
    assert!(
        replies[0].starts_with("LIMIT the script takes more than"),
        "{replies:?}"
    );
    assert!(
        replies[1].starts_with("LIMIT the scripts of this moment"),
        "{replies:?}"
    );
    assert_eq!(replies[2], "1");
}
