//! What a restore begins with.

use std::sync::Arc;

use super::words::*;
use crate::lua::{Program, ScriptDigest};
use crate::machine::{Command, Limits, Outcome, Refusal, SetCondition, SetExpiry};

#[test]
fn c32_tokens_go_on_above_the_last_one_and_nothing_is_granted_while_holders_may_be_at_work() {
    let mut lab = Lab::new();
    lab.grant(0, ask("L", "a", 30_000));
    lab.grant(1, ask("M", "b", 5_000));
    lab.at(2, set("ever", "x", SetExpiry::Never, SetCondition::Always));
    assert_eq!(
        (lab.machine.longest_ttl_ms(), lab.machine.endless_leases()),
        (30_000, 1)
    );

    let mut restored = Lab::before_any_floor();
    restored.entry(0, &lab.machine.remains(30_000));
    assert_eq!(restored.machine.stats().leases, 0);
    assert_eq!(
        restored.at(29_999, ask("L", "c", 50)),
        refused(Refusal::HeldOff { remaining_ms: 1 })
    );
    assert_eq!(restored.grant(30_000, ask("L", "c", 50)), token(4));
}

#[test]
fn bounds_and_scripts_outlive_a_restore() {
    let mut lab = Lab::new();
    let limits = Limits {
        leases_max: 1,
        ..lab.machine.limits()
    };
    lab.at(0, Command::SetLimits(limits));
    let program = Program::parse(b"return 7").unwrap();
    let digest = ScriptDigest::new([7; 20]);
    let program = Arc::new(program);
    lab.at(0, Command::LoadScript { digest, program });
    let mut restored = Lab::before_any_floor();
    let outcomes = restored.entry(0, &lab.machine.remains(0));
    assert!(
        outcomes
            .iter()
            .all(|outcome| !matches!(outcome, Outcome::Refused(_)))
    );
    assert_eq!(restored.machine.limits(), limits);
    assert_eq!(restored.machine.remains(0), lab.machine.remains(0));
}
