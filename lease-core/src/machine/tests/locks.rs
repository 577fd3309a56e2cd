//! Several names, shared leases and semaphores: one test for each rule of `docs/leases/clients.md`.

use super::lock_words::{held_by, lock, mismatch, permits, shared, two_readers};
use super::properties::apply_operations;
use super::scripts::{eval, replied};
use super::words::*;
use crate::limits::CO_HOLDERS_MAX;
use crate::machine::{
    Command, EndReason, Holder, KeyCommand, LimitKind, Limits, Lock, LockGrant, Operation, Outcome, Quota,
    Refusal, Set, SetCondition, Wait, Watched,
};
use crate::types::SharedBytes;

#[test]
fn readers_wait_behind_an_earlier_writer() {
    let (mut lab, x, y) = two_readers();
    lab.queue(1, lock(&["A"], "writer"), 1, 1_000);
    assert_eq!(held_by(&lab.lock(2, shared(&["A"], "z"))), "shared (2 holders)");
    lab.queue(2, shared(&["A"], "u"), 2, 1_000);
    lab.queue(2, shared(&["A"], "v"), 3, 1_000);
    lab.at(3, release("A", x.token));
    assert_eq!(lab.owners("A"), ["y"]);
    lab.at(4, release("A", y.token));
    assert_eq!(lab.owners("A"), ["writer"]);
    lab.at(104, Command::Tick);
    assert_eq!(lab.owners("A"), ["u", "v"]);
}

#[test]
fn a_free_name_is_reserved_for_an_earlier_request_for_several_names() {
    let mut lab = Lab::new();
    let a = lab.grant(0, ask("A", "x", 100));
    lab.queue(1, lock(&["A", "B"], "both"), 1, 1_000);
    let reserved = Outcome::Held(Holder {
        token: a,
        owner: owner("both"),
        remaining_ms: None,
        held_for_ms: 0,
        waiters: 1,
    });
    assert_eq!(lab.at(2, ask("B", "y", 100)), reserved);
    assert_eq!(lab.lock(2, shared(&["B"], "y")), reserved);
    lab.queue(2, lock(&["B"], "y"), 2, 1_000);
    lab.at(3, release("A", a));
    assert_eq!([lab.owners("A"), lab.owners("B")], [["both"], ["both"]]);
    assert_eq!(lab.told(caller(2)), None);
}

#[test]
fn names_are_granted_together_or_not_at_all() {
    let mut lab = Lab::new();
    let b = lab.grant(0, ask("B", "x", 100));
    assert_eq!(held_by(&lab.lock(1, lock(&["A", "B"], "both"))), "x");
    lab.queue(2, lock(&["A", "B"], "both"), 1, 1_000);
    assert_eq!((lab.holder("A"), lab.machine.stats().last_token), (None, b.get()));
    lab.at(7, release("B", b));
    let grants = LockGrant::of(lab.told(caller(1)).unwrap());
    let grants = Vec::from_iter(grants.iter().map(|it| (it.token, it.fence, it.waited_ms)));
    assert_eq!(grants, [(token(2), token(2), 5), (token(3), token(3), 5)]);
    assert_eq!(lab.machine.get(&key("B")).unwrap().token, token(3));
}

#[test]
fn a_waiter_is_not_granted_while_its_second_name_is_held() {
    let mut lab = Lab::new();
    let held = lab.hold(0, lock(&["A", "B"], "x"));
    lab.queue(1, lock(&["A", "B"], "y"), 1, 1_000);
    lab.queue(1, lock(&["B", "A"], "z"), 2, 1_000);
    lab.at(2, release("A", held[0].token));
    assert_eq!(lab.holder("A"), None);
    // Opposite orders do not deadlock.
    for (at, next) in [(100, "y"), (200, "z")] {
        lab.at(at, Command::Tick);
        assert_eq!([lab.owners("A"), lab.owners("B")], [[next], [next]]);
    }
}

#[test]
fn permits_never_exceed_the_limit() {
    let mut lab = Lab::new();
    let x = lab.hold(0, permits("x", 2, 3))[0];
    assert_eq!(
        held_by(&lab.lock(0, permits("y", 2, 3))),
        "semaphore (2 of 3 permits)"
    );
    let z = lab.hold(0, permits("z", 1, 3))[0];
    assert_eq!(
        held_by(&lab.lock(0, permits("y", 1, 3))),
        "semaphore (3 of 3 permits)"
    );
    lab.queue(1, permits("large", 2, 3), 1, 1_000);
    lab.queue(1, permits("small", 1, 3), 2, 1_000);
    lab.queue(1, permits("last", 1, 3), 3, 1_000);
    lab.at(2, release("S", z.token));
    assert_eq!(lab.owners("S"), ["x"], "a small request waits behind a large one");
    lab.at(3, release("S", x.token));
    assert_eq!(lab.owners("S"), ["large", "small"]);
}

#[test]
fn a_reader_waits_while_a_name_has_the_most_holders() {
    let mut lab = Lab::new();
    let reader = |number| Operation::Lock(Box::new(shared(&["A"], &format!("reader-{number}"))));
    let readers = Vec::from_iter((0..CO_HOLDERS_MAX).map(reader));
    let first = LockGrant::of(&apply_operations(&mut lab.machine, 0, &readers).outcomes[0])[0];
    lab.queue(1, shared(&["A"], "late"), 1, 1_000);
    lab.at(2, release("A", first.token));
    assert_eq!(LockGrant::of(lab.told(caller(1)).unwrap())[0].fence, first.fence);
}

#[test]
fn another_limit_is_refused() {
    let mut lab = Lab::new();
    let x = lab.hold(0, permits("x", 1, 3))[0];
    assert_eq!(lab.lock(1, permits("y", 1, 4)), mismatch(Some(3), Some(4)));
    assert_eq!(lab.lock(1, shared(&["A", "S"], "y")), mismatch(Some(3), None));
    assert_eq!(lab.machine.stats().leases, 1);
    lab.at(2, release("S", x.token));
    lab.hold(3, permits("y", 1, 4));
}

#[test]
fn a_waiter_with_another_limit_is_refused_when_it_is_first() {
    let mut lab = Lab::new();
    lab.grant(0, ask("S", "writer", 10));
    lab.queue(1, permits("x", 1, 3), 1, 1_000);
    lab.queue(1, permits("y", 1, 4), 2, 1_000);
    lab.queue(1, permits("z", 1, 3), 3, 1_000);
    lab.at(10, Command::Tick);
    assert_eq!(lab.told(caller(2)), Some(&mismatch(Some(3), Some(4))));
    assert_eq!(lab.owners("S"), ["x", "z"]);
}

#[test]
fn a_waiter_that_reattaches_with_another_limit_does_not_block_its_second_name() {
    let mut lab = Lab::new();
    lab.grant(0, ask("A", "writer", 100));
    lab.grant(0, ask("S", "writer", 3));
    lab.queue(1, permits("y", 1, 3), 0, 1_000);
    lab.queue(1, shared(&["A", "S"], "x"), 1, 1_000);
    lab.at(2, detach(caller(1)));
    lab.at(3, Command::Tick);
    lab.queue(4, shared(&["A", "S"], "x"), 2, 1_000);
    assert_eq!(lab.told(caller(2)), Some(&mismatch(Some(3), None)));
    lab.hold(5, permits("z", 1, 3));
}

#[test]
fn co_holders_share_a_fencing_token_that_is_none_of_theirs() {
    let mut lab = Lab::new();
    let earlier = lab.grant(0, ask("A", "writer", 1));
    let x = lab.hold(1, shared(&["A"], "x"))[0];
    let y = lab.hold(1, shared(&["A"], "y"))[0];
    assert!(earlier < x.fence && x.fence == y.fence && y.fence < x.token && x.token < y.token);
    assert_eq!(lab.at(2, release("A", x.fence)), lost(EndReason::Unknown));
    assert_eq!(lab.at(2, renew("A", x.fence, 1)), lost(EndReason::Unknown));
    lab.at(10, Command::Tick);
    assert_eq!(lab.owners("A"), ["x", "y"]);
    lab.at(10, release("A", x.token));
    assert_eq!(lab.hold(10, shared(&["A"], "z"))[0].fence, x.fence);
    assert!(lab.hold(110, shared(&["A"], "later"))[0].fence > y.token);
}

#[test]
fn the_summary_of_co_holders_releases_nothing_as_an_owner() {
    let (mut lab, ..) = two_readers();
    let summary = lab.holder("A").unwrap();
    assert_eq!(lab.at(1, release_by_owner("A", &summary)), Outcome::NotFound);
    assert_eq!(lab.owners("A"), ["x", "y"]);
}

#[test]
fn a_writer_that_gives_up_lets_the_readers_behind_it_in() {
    for (at, gives_up) in [(5, cancel("A", "writer", "r")), (11, Command::Tick)] {
        let (mut lab, ..) = two_readers();
        lab.queue(1, lock(&["A"], "writer"), 1, 10);
        lab.queue(2, shared(&["A"], "u"), 2, 1_000);
        lab.queue(2, shared(&["B", "A"], "v"), 3, 1_000);
        lab.at(at, gives_up);
        assert_eq!(lab.owners("A"), ["x", "y", "u", "v"]);
    }
}

#[test]
fn readers_wait_two_seconds_for_a_writer_that_has_disconnected() {
    let (mut lab, ..) = two_readers();
    lab.queue(1, lock(&["A"], "writer"), 1, 9_000);
    lab.queue(1, shared(&["A"], "z"), 2, 9_000);
    lab.at(2, detach(caller(1)));
    assert_eq!(lab.owners("A"), ["x", "y"]);
    assert_eq!(held_by(&lab.lock(2_001, shared(&["A"], "u"))), "writer");
    assert_eq!(lab.holder("A"), None);
    lab.at(2_002, Command::Tick);
    assert_eq!(lab.owners("A"), ["z"]);
}

#[test]
fn names_stay_reserved_for_a_waiter_that_reconnects() {
    let mut lab = reserved_for_both();
    lab.at(2, detach(caller(1)));
    assert_eq!(held_by(&lab.at(10, ask("B", "y", 100))), "both");
    assert_eq!(lab.machine.stats().leases, 0);
    lab.queue(11, lock(&["A", "B"], "both"), 2, 1_000);
    assert_eq!([lab.owners("A"), lab.owners("B")], [["both"], ["both"]]);
}

#[test]
fn a_cancel_on_any_name_withdraws_the_wait_and_frees_its_reserved_names() {
    let mut lab = Lab::new();
    lab.grant(0, ask("A", "x", 100));
    lab.queue(1, lock(&["A", "B", "C"], "all"), 1, 1_000);
    lab.queue(1, lock(&["C"], "y"), 2, 1_000);
    assert_eq!(lab.at(2, cancel("B", "all", "r")), Outcome::Cancelled);
    assert_eq!(lab.owners("C"), ["y"]);
    let (token, reason) = (None, EndReason::Cancelled);
    assert_eq!(
        lab.lock(3, lock(&["A", "B", "C"], "all")),
        Outcome::Ended { token, reason }
    );
}

#[test]
fn a_wait_that_times_out_reports_the_blocking_holder() {
    let (mut lab, ..) = two_readers();
    lab.grant(0, ask("C", "writer", 100));
    lab.queue(1, shared(&["A", "B", "C"], "z"), 1, 10);
    lab.queue(1, lock(&["B", "C"], "later"), 2, 1_000);
    lab.at(11, Command::Tick);
    assert_eq!(held_by(lab.told(caller(1)).unwrap()), "writer");
}

#[test]
fn a_co_holder_cannot_renew_at_its_deadline() {
    let (mut lab, x, y) = two_readers();
    let remaining_ms = Some(50);
    assert_eq!(
        lab.at(99, renew("A", y.token, 50)),
        Outcome::Renewed { remaining_ms }
    );
    assert_eq!(lab.at(100, renew("A", x.token, 50)), lost(EndReason::Expired));
    assert_eq!(lab.owners("A"), ["y"]);
}

/// `A` is held until 10 ms, and a request for `A` and `B` waits.
fn reserved_for_both() -> Lab {
    let mut lab = Lab::new();
    lab.grant(0, ask("A", "x", 10));
    lab.queue(1, lock(&["A", "B"], "both"), 1, 1_000);
    lab
}

#[test]
fn a_script_is_not_overtaken_by_a_grant_of_several_names() {
    let mut lab = reserved_for_both();
    let text = "local before = redis.call('exists', 'B') redis.call('exists', 'A') \
        if before ~= redis.call('exists', 'B') then return 'overtaken' end \
        return redis.call('set', 'B', 'script', 'NX', 'PX', 5)";
    assert_eq!(replied(&lab.at(10, eval(text, &[], &[]))), "OK");
    assert_eq!(
        (lab.holder("A"), lab.holder("B")),
        (None, Some("script".to_owned()))
    );
    lab.at(15, Command::Tick);
    assert_eq!([lab.owners("A"), lab.owners("B")], [["both"], ["both"]]);
}

#[test]
fn a_transaction_is_not_overtaken_by_a_grant_of_several_names() {
    let mut lab = reserved_for_both();
    let watched = vec![Watched {
        key: key("B"),
        seen: None,
    }];
    let take = KeyCommand::Set(Set {
        key: key("B"),
        value: owner("multi"),
        expiry: px(5),
        condition: SetCondition::Always,
    });
    let commands = vec![KeyCommand::Look { keys: vec![key("A")] }, take];
    lab.at(10, Command::Transaction { watched, commands });
    assert_eq!(lab.owners("B"), ["multi"]);
    assert_eq!(lab.told(caller(1)), None);
}

#[test]
fn a_deferred_grant_comes_before_the_next_command_of_the_entry() {
    let mut lab = reserved_for_both();
    let take = set("B", "redis", px(5), SetCondition::IfAbsent);
    let outcomes = lab.entry(2, &[delete("A"), take]);
    let current = Some(owner("both"));
    assert_eq!(outcomes[1], Outcome::NotStored { current });
}

#[test]
fn a_retry_gets_the_same_tokens() {
    for request in [lock(&["A", "B"], "x"), shared(&["A", "B"], "x")] {
        let mut lab = Lab::new();
        let first = lab.hold(0, request.clone());
        lab.machine = reloaded(&lab.machine);
        assert_eq!(lab.hold(0, request), first);
        assert_eq!(lab.machine.stats().leases, 2);
    }
}

#[test]
fn a_request_id_is_not_reused_for_another_mode() {
    let (mut lab, ..) = two_readers();
    let reused = refused(Refusal::RequestReused);
    assert_eq!(lab.lock(1, lock(&["A"], "x")), reused);
    assert_eq!(lab.at(1, ask("A", "x", 100).requested("r")), reused);
    assert_eq!(lab.lock(1, shared(&["B", "A"], "x")), reused);
    lab.hold(1, lock(&["C"], "z"));
    assert_eq!(lab.lock(1, shared(&["C"], "z")), reused);
    lab.queue(2, lock(&["A"], "writer"), 1, 1_000);
    assert_eq!(lab.lock(3, shared(&["A"], "writer")), reused);
    assert_eq!(lab.lock(3, lock(&["A", "B"], "writer")), reused);
    assert_eq!((lab.machine.stats().leases, lab.waiters()), (3, 1));
}

/// The retry itself ends no lease. The caller releases the rest by cancelling each name.
#[test]
fn a_late_duplicate_ends_no_lease() {
    let mut lab = Lab::new();
    let held = lab.hold(0, lock(&["A", "B", "C"], "x"));
    lab.queue(1, lock(&["C"], "y"), 1, 1_000);
    lab.at(2, force("B", "stuck"));
    assert_eq!(lab.owners("A"), ["x"]);
    let (token, reason) = (Some(held[1].token), forced("stuck"));
    assert_eq!(
        lab.lock(3, lock(&["A", "B", "C"], "x")),
        Outcome::Ended { token, reason }
    );
    assert_eq!([lab.owners("A"), lab.owners("C")], [["x"], ["x"]]);
    for name in ["A", "C"] {
        lab.at(4, cancel(name, "x", "r"));
        assert_eq!(lab.end_reasons(), [EndReason::Cancelled]);
    }
    assert_eq!((lab.holder("A"), lab.holder("C")), (None, Some("y".to_owned())));
}

#[test]
fn quotas_count_every_name_and_co_holder() {
    let mut lab = Lab::new();
    let prefix = SharedBytes::from("q:");
    let quota = Quota {
        prefix: prefix.clone(),
        leases_max: Some(3),
        waiters_max: Some(2),
    };
    lab.at(0, Command::SetQuotas(vec![quota]));
    let full = |kind, max| {
        let prefix = prefix.clone();
        refused(Refusal::Quota { prefix, kind, max })
    };
    lab.hold(0, shared(&["q:a"], "x"));
    lab.hold(0, shared(&["q:a"], "y"));
    assert_eq!(
        lab.lock(0, lock(&["B", "q:b", "q:c"], "z")),
        full(LimitKind::Leases, 3)
    );
    lab.hold(0, lock(&["B", "q:b"], "z"));
    assert_eq!(lab.lock(0, shared(&["q:a"], "u")), full(LimitKind::Leases, 3));
    let wait = Some(Wait {
        for_ms: 10,
        attachment: caller(1),
    });
    let three = Lock {
        wait,
        ..lock(&["q:a", "q:b", "q:c"], "v")
    };
    assert_eq!(lab.lock(0, three), full(LimitKind::Waiters, 2));
    // A waiter's names are counted again when it is granted.
    lab.queue(0, lock(&["B", "q:c", "q:d"], "v"), 1, 1_000);
    lab.at(1, delete("B"));
    assert_eq!(lab.told(caller(1)), Some(&full(LimitKind::Leases, 3)));
    assert_eq!(lab.machine.stats().leases, 3);
}

#[test]
fn a_waiter_for_a_reserved_name_is_not_granted_beyond_a_quota() {
    let mut lab = reserved_for_both();
    let (prefix, kind, max) = (SharedBytes::from("B"), LimitKind::Leases, 1);
    let quota = Quota {
        prefix: prefix.clone(),
        leases_max: Some(max),
        waiters_max: None,
    };
    lab.at(1, Command::SetQuotas(vec![quota]));
    lab.grant(1, ask("B2", "y", 100));
    lab.queue(1, lock(&["B"], "y"), 2, 1_000);
    lab.at(2, cancel("A", "both", "r"));
    assert_eq!(
        lab.told(caller(2)),
        Some(&refused(Refusal::Quota { prefix, kind, max }))
    );
}

#[test]
fn the_limit_of_leases_counts_every_name_and_co_holder() {
    let (mut lab, ..) = two_readers();
    let (kind, max) = (LimitKind::Leases, 3);
    lab.at(
        0,
        Command::SetLimits(Limits {
            leases_max: max,
            ..Limits::default()
        }),
    );
    assert_eq!(
        lab.lock(0, lock(&["B", "C"], "z")),
        refused(Refusal::Limit { kind, max })
    );
    lab.hold(0, shared(&["A"], "z"));
}

#[test]
fn deleting_a_name_ends_all_its_co_holders() {
    let script = eval("return redis.call('del', 'A')", &[], &[]).into();
    let ways = [
        (delete("A"), EndReason::Overridden),
        (
            Command::Key(KeyCommand::Delete { keys: vec![key("A")] }),
            EndReason::Overridden,
        ),
        (script, EndReason::Overridden),
        (force("A", "stuck"), forced("stuck")),
        (
            set("A", "writer", px(5), SetCondition::Always),
            EndReason::Superseded,
        ),
    ];
    for (command, reason) in ways {
        let (mut lab, x, y) = two_readers();
        lab.queue(0, lock(&["A"], "writer"), 1, 1_000);
        lab.at(1, command);
        assert_eq!(lab.end_reasons(), [reason.clone(), reason.clone()]);
        assert_eq!(lab.owners("A"), ["writer"]);
        for grant in [x, y] {
            assert_eq!(lab.at(2, renew("A", grant.token, 100)), lost(reason.clone()));
        }
    }
}

#[test]
fn a_force_with_a_holders_own_token_ends_only_that_holder() {
    let (mut lab, x, _) = two_readers();
    let (key, token, reason) = (key("A"), Some(x.token), SharedBytes::from("stuck"));
    lab.at(1, Command::Force { key, token, reason });
    assert_eq!(lab.owners("A"), ["y"]);
}

#[test]
fn pexpire_ends_all_co_holders_unless_one_renews_or_joins_first() {
    let (mut lab, x, _) = two_readers();
    lab.at(0, pexpire("A", 10));
    lab.at(9, renew("A", x.token, 100));
    lab.at(10, pexpire("A", 10));
    lab.hold(19, shared(&["A"], "z"));
    lab.at(20, pexpire("A", 10));
    assert_eq!(lab.owners("A"), ["x", "y", "z"]);
    lab.at(30, Command::Tick);
    assert_eq!(lab.end_reasons(), vec![EndReason::Overridden; 3]);
}

#[test]
fn a_waiter_does_not_join_co_holders_whose_pexpire_has_passed() {
    let (mut lab, x, _) = two_readers();
    lab.queue(0, lock(&["A"], "writer"), 1, 20);
    lab.queue(0, shared(&["A"], "z"), 2, 1_000);
    lab.at(0, pexpire("A", 10));
    lab.at(20, Command::Tick);
    assert_eq!(lab.owners("A"), ["z"]);
    assert!(LockGrant::of(lab.told(caller(2)).unwrap())[0].fence > x.fence);
}

#[test]
fn redis_commands_see_a_shared_name_as_another_type() {
    let (mut lab, ..) = two_readers();
    assert_eq!(lab.machine.type_name(&key("A")), Some("shared"));
    let outcome = lab.at(1, set("A", "z", px(5), SetCondition::IfAbsent));
    assert!(matches!(outcome, Outcome::NotStored { .. }));
    let outcome = lab.at(1, eval("return redis.call('get', 'A')", &[], &[]));
    assert!(replied(&outcome).starts_with("WRONGTYPE"), "{outcome:?}");
}
