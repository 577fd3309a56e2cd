//! Tokens, the floor, versions and total bounds.

use super::words::*;
use crate::limits::ISSUED_TOKEN_MAX;
use crate::machine::{Command, LimitKind, Limits, MachineVersion, Outcome, Refusal, SetCondition};
use crate::types::Timestamp;

fn raise(floor: u64) -> Command {
    Command::RaiseTokenFloor { floor }
}

#[test]
fn nothing_is_granted_before_a_floor() {
    let mut lab = Lab::before_any_floor();
    let closed = refused(Refusal::NoTokenFloor);
    assert_eq!(lab.at(0, ask("L", "a", 50)), closed);
    assert_eq!(lab.at(0, ask("L", "a", 50).requested("r")), closed);
    assert_eq!(lab.at(0, set("L", "a", px(50), SetCondition::Always)), closed);
    assert_eq!(lab.effects, []);
    let stats = lab.machine.stats();
    assert_eq!(
        (stats.leases, stats.requests, stats.bytes),
        (0, 0, 0),
        "and nothing is kept of it"
    );
    lab.at(1, raise(41));
    assert_eq!(lab.grant(1, ask("L", "a", 50).requested("r")), token(42));
}

#[test]
fn while_grants_are_held_off_nothing_takes_a_token_and_what_stands_goes_on() {
    let mut lab = Lab::new();
    let t = lab.grant(0, ask("L", "a", 9_000));
    lab.at(10, Command::HoldOff { for_ms: 1_000 });
    let held_off = |remaining_ms| refused(Refusal::HeldOff { remaining_ms });
    assert_eq!(lab.at(11, ask("M", "a", 50)), held_off(999));
    assert_eq!(lab.at(12, ask("M", "a", 50).requested("r")), held_off(998));
    assert_eq!(
        lab.at(13, set("M", "a", px(50), SetCondition::Always)),
        held_off(997)
    );
    assert!(matches!(
        lab.at(14, renew("L", t, 9_000)),
        Outcome::Renewed { .. }
    ));
    assert_eq!(lab.at(15, release("L", t)), Outcome::Released { token: t });
    lab.at(16, Command::HoldOff { for_ms: 1 });
    let read = reloaded(&lab.machine);
    assert_eq!(
        read.held_off_ms(),
        994,
        "a shorter one takes nothing off, and a snapshot keeps it"
    );
    assert_eq!(lab.grant(1_010, ask("M", "a", 50)), token(2));
}

#[test]
fn a_floor_lifts_the_counter_and_never_lowers_it() {
    let mut lab = Lab::new();
    lab.at(0, raise(100));
    assert_eq!(lab.grant(0, ask("A", "a", 50)), token(101));
    lab.at(0, raise(7));
    assert_eq!(lab.grant(0, ask("B", "a", 50)), token(102));
    lab.at(0, raise(0));
    assert_eq!(lab.grant(0, ask("C", "a", 50)), token(103));
}

#[test]
fn tokens_never_fall_over_release_expiry_floor_and_snapshot() {
    let mut lab = Lab::new();
    let mut last = 0;
    let mut next = |lab: &mut Lab, at: u64| {
        let t = lab.grant(at, ask("L", "a", 50)).get();
        assert!(t > last, "{t} after {last}");
        last = t;
        token(t)
    };
    let t = next(&mut lab, 0);
    lab.at(1, release("L", t));
    next(&mut lab, 2);
    lab.at(60, Command::Tick);
    next(&mut lab, 61);
    lab.at(62, force("L", ""));
    next(&mut lab, 63);
    lab.at(64, raise(1));
    lab.at(65, delete("L"));
    next(&mut lab, 66);
    lab.at(67, delete("L"));
    lab.machine = reloaded(&lab.machine);
    next(&mut lab, 68);
    lab.at(69, raise(1_000));
    lab.at(200, Command::Tick);
    assert_eq!(next(&mut lab, 201), token(1_001));
}

#[test]
fn only_a_grant_takes_a_token() {
    let mut lab = Lab::new();
    let t = lab.grant(0, ask("L", "a", 50).requested("r"));
    let takes_none: [Command; 11] = [
        renew("L", t, 50),
        Command::RenewMany(vec![renewal("L", t, 50)]),
        ask("L", "a", 50).requested("r").into(),
        ask("L", "b", 50).into(),
        ask("L", "b", 50).waiting(9, caller(1)).into(),
        set("L", "a", px(50), SetCondition::IfPresent),
        set("L", "b", px(50), SetCondition::IfAbsent),
        pexpire("L", 60),
        Command::Touch { key: key("L") },
        Command::Tick,
        release("L", t),
    ];
    for command in takes_none {
        lab.at(1, command);
    }
    // The release granted b from the queue: one more, and no more than one.
    assert_eq!(lab.machine.stats().last_token, 2);
}

#[test]
fn at_the_end_of_the_range_a_typed_refusal() {
    let mut lab = Lab::new();
    lab.at(0, raise(ISSUED_TOKEN_MAX - 1));
    let t = lab.grant(0, ask("A", "a", 50));
    assert_eq!(t.get(), (1 << 53) - 1);
    let exhausted = refused(Refusal::TokensExhausted);
    assert_eq!(lab.at(1, ask("B", "a", 50)), exhausted);
    assert_eq!(
        lab.at(1, set("B", "a", px(50), SetCondition::IfAbsent)),
        exhausted
    );
    assert_eq!(lab.at(1, set("A", "b", px(50), SetCondition::Always)), exhausted);
    assert_eq!(
        lab.holder("A").as_deref(),
        Some("a"),
        "a refused SET takes nothing away"
    );
    assert!(matches!(lab.at(2, renew("A", t, 50)), Outcome::Renewed { .. }));
    lab.at(3, raise(u64::MAX));
    assert_eq!(lab.at(4, ask("B", "a", 50)), exhausted);
}

#[test]
fn a_version_that_this_build_does_not_know_applies_nothing() {
    let mut lab = Lab::new();
    let before = lab.snapshot();
    let unknown = MachineVersion::new(MachineVersion::LATEST.get() + 1);
    let commands = [ask("L", "a", 50).into(), Command::Activate { version: unknown }];
    let error = lab
        .machine
        .apply(Timestamp::from_millis(9), &commands)
        .unwrap_err();
    assert_eq!((error.asked, error.known), (unknown, MachineVersion::LATEST));
    assert_eq!(lab.snapshot(), before);
}

#[test]
fn a_version_below_the_active_one_is_refused() {
    let mut lab = Lab::new();
    let below = Command::Activate {
        version: MachineVersion::new(0),
    };
    let active = MachineVersion::FIRST;
    assert_eq!(lab.at(0, below), refused(Refusal::VersionBelowActive { active }));
    let same = Command::Activate { version: active };
    assert_eq!(lab.at(0, same), Outcome::Done);
}

/// A lab in which each bound is what `change` makes of it.
fn bounded(change: impl FnOnce(&mut Limits)) -> Lab {
    let mut lab = Lab::new();
    let mut limits = Limits::default();
    change(&mut limits);
    assert_eq!(lab.at(0, Command::SetLimits(limits)), Outcome::Done);
    assert_eq!(lab.machine.limits(), limits);
    lab
}

fn limit(kind: LimitKind, max: u64) -> Outcome {
    refused(Refusal::Limit { kind, max })
}

#[test]
fn leases_are_bounded_and_one_that_ends_makes_room() {
    let mut lab = bounded(|limits| limits.leases_max = 2);
    let t = lab.grant(0, ask("A", "a", 50));
    lab.at(0, set("B", "a", px(50), SetCondition::IfAbsent));
    let full = limit(LimitKind::Leases, 2);
    assert_eq!(lab.at(1, ask("C", "a", 50)), full);
    assert_eq!(lab.at(1, set("C", "a", px(50), SetCondition::Always)), full);
    let superseded = lab.at(1, set("B", "b", px(50), SetCondition::Always));
    assert!(
        matches!(superseded, Outcome::Stored { .. }),
        "no more leases than before"
    );
    lab.at(2, release("A", t));
    lab.grant(2, ask("C", "a", 50));
}

#[test]
fn callers_in_line_are_bounded_in_all_and_for_each_name() {
    let mut lab = bounded(|limits| {
        limits.waiters_max = 3;
        limits.waiters_per_name_max = 2;
    });
    lab.grant(0, ask("A", "a", 500));
    lab.grant(0, ask("B", "a", 500));
    let wait = |name, number| ask(name, "w", 5).waiting(100, caller(number));
    assert_eq!(lab.at(1, wait("A", 1)), Outcome::Queued);
    assert_eq!(lab.at(1, wait("A", 2)), Outcome::Queued);
    assert_eq!(lab.at(1, wait("A", 3)), limit(LimitKind::WaitersPerName, 2));
    assert_eq!(lab.at(1, wait("B", 4)), Outcome::Queued);
    assert_eq!(lab.at(1, wait("B", 5)), limit(LimitKind::Waiters, 3));
    lab.at(101, Command::Tick);
    assert_eq!(lab.at(101, wait("B", 6)), Outcome::Queued);
}

#[test]
fn a_caller_in_line_is_granted_also_at_the_bound_on_leases() {
    let mut lab = bounded(|limits| limits.leases_max = 1);
    lab.grant(0, ask("A", "a", 50));
    lab.at(1, ask("A", "b", 50).waiting(100, caller(1)));
    lab.at(50, Command::Tick);
    assert_eq!(granted(lab.told(caller(1)).unwrap()), token(2));
}

#[test]
fn bytes_are_counted_to_the_last_one_and_given_back() {
    // Name 1, owner 2, metadata 3; the request again name and owner, and its id of 1.
    let mut lab = bounded(|limits| limits.bytes_max = 20);
    let first = ask("A", "aa", 50).with_metadata("mmm").requested("r");
    let t = lab.grant(0, first);
    assert_eq!(lab.machine.stats().bytes, 10);
    // A wait: owner 4, metadata 2; its name is there already.
    let wait = ask("A", "wwww", 50).with_metadata("mm").waiting(100, caller(1));
    assert_eq!(lab.at(1, wait), Outcome::Queued);
    assert_eq!(lab.machine.stats().bytes, 16);
    assert_eq!(lab.at(2, ask("B", "bbbb", 50)), limit(LimitKind::Bytes, 20));
    let longer_wait = ask("A", "xxxxx", 50).waiting(100, caller(2));
    assert_eq!(lab.at(2, longer_wait), limit(LimitKind::Bytes, 20));
    lab.grant(2, ask("B", "bbb", 50));
    assert_eq!(lab.machine.stats().bytes, 20);
    assert_eq!(lab.at(3, cancel("B", "b", "r")), limit(LimitKind::Bytes, 20));
    let longer = set("B", "bbbb", px(50), SetCondition::Always);
    assert_eq!(lab.at(3, longer), limit(LimitKind::Bytes, 20));
    let as_long = set("B", "xyz", px(50), SetCondition::Always);
    assert!(matches!(lab.at(3, as_long), Outcome::Stored { .. }));
    lab.at(4, release("A", t));
    assert_eq!(lab.machine.stats().bytes, 15, "the hold's 5 are gone");
    lab.at(5, delete("A"));
    lab.at(5, delete("B"));
    assert_eq!(
        lab.machine.stats().bytes,
        4,
        "the request is remembered for a while"
    );
    lab.at(4 + 60_001, Command::Tick);
    assert_eq!(lab.machine.stats().bytes, 0);
}

/// The record is most of a lease's memory, and a new field would make it grow unnoticed.
#[test]
fn the_record_of_a_lease_stays_small() {
    let record = size_of::<Option<crate::state::tables::Record>>();
    assert!(record <= 112, "{record} bytes");
}

#[test]
fn a_refused_command_leaves_nothing_behind() {
    let usual = Limits::default();
    let refuses: [(Limits, Command); 4] = [
        (
            Limits {
                leases_max: 1,
                ..usual
            },
            ask("B", "b", 5).requested("r").into(),
        ),
        (
            Limits {
                bytes_max: 3,
                ..usual
            },
            ask("B", "b", 5).requested("r").into(),
        ),
        (
            Limits {
                requests_max: 0,
                ..usual
            },
            ask("B", "b", 5).requested("r").into(),
        ),
        (
            Limits {
                waiters_max: 0,
                ..usual
            },
            ask("A", "b", 5).waiting(9, caller(1)).requested("r").into(),
        ),
    ];
    for (limits, command) in refuses {
        let mut lab = bounded(|to| *to = limits);
        lab.grant(1, ask("A", "a", 50));
        let before = lab.snapshot();
        let outcome = lab.at(1, command);
        assert!(matches!(outcome, Outcome::Refused(_)), "{outcome:?}");
        assert_eq!(lab.snapshot(), before);
    }
}

#[test]
fn a_bound_that_is_lowered_drops_nothing_that_exists() {
    let mut lab = Lab::new();
    let t = lab.grant(0, ask("A", "a", 50).requested("r"));
    lab.at(0, ask("A", "b", 50).waiting(100, caller(1)).requested("r"));
    let nothing = Limits {
        leases_max: 0,
        bytes_max: 0,
        waiters_max: 0,
        waiters_per_name_max: 0,
        requests_max: 0,
        ..Limits::default()
    };
    lab.at(1, Command::SetLimits(nothing));
    assert!(matches!(lab.at(2, renew("A", t, 50)), Outcome::Renewed { .. }));
    let again = ask("A", "b", 50).waiting(100, caller(2)).requested("r");
    assert_eq!(lab.at(3, again), Outcome::Queued);
    lab.at(4, release("A", t));
    assert_eq!(granted(lab.told(caller(2)).unwrap()), token(2));
    let shorter = set("A", "", px(50), SetCondition::Always);
    assert!(matches!(lab.at(5, shorter), Outcome::Stored { .. }));
}
