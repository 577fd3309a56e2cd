//! Request id shares of prefixes that have a quota.

use super::words::*;
use crate::machine::{Command, Limits, MachineVersion, Outcome, Quota, Refusal};

fn lab(prefixes: &[&str], version: MachineVersion) -> Lab {
    let quota = |prefix: &&str| Quota {
        prefix: (*prefix).into(),
        leases_max: None,
        waiters_max: None,
    };
    let limits = Limits {
        requests_max: 80,
        bytes_max: 8_000,
        ..Limits::default()
    };
    let mut lab = Lab::new();
    lab.at(0, Command::SetLimits(limits));
    lab.at(0, Command::SetQuotas(prefixes.iter().map(quota).collect()));
    lab.at(0, Command::Activate { version });
    lab
}

/// Acquires and releases with new request ids until refused, and returns the number of grants.
fn exhaust(lab: &mut Lab, at: u64, name: &str) -> usize {
    let mut count = 0_usize;
    while let Outcome::Granted { token, .. } =
        lab.at(at, ask(name, "o", 50).requested(&format!("{at}-{count}")))
    {
        lab.at(at, release(name, token));
        count = count.saturating_add(1);
    }
    count
}

#[test]
fn nested_and_sibling_prefixes_leave_request_ids_for_each_other() {
    let mut lab = lab(&["a:", "a:b:", "c:"], MachineVersion::REQUEST_SHARES);
    let grants = ["a:b:1", "a:1", "c:1", "other"].map(|name| exhaust(&mut lab, 0, name));
    assert_eq!(grants, [40, 10, 10, 20]);
}

#[test]
fn a_full_share_survives_a_snapshot_answers_retries_and_frees_up_over_time() {
    let mut lab = lab(&["a:"], MachineVersion::REQUEST_SHARES);
    assert_eq!(exhaust(&mut lab, 0, "a:1"), 40);
    lab.machine = reloaded(&lab.machine);
    assert_eq!(exhaust(&mut lab, 1, "a:1"), 0);
    let cancelled = lab.at(1, cancel("a:1", "o", "new"));
    assert!(matches!(cancelled, Outcome::Refused(Refusal::Quota { .. })));
    let retried = lab.at(1, ask("a:1", "o", 50).requested("0-0"));
    assert!(matches!(retried, Outcome::Ended { .. }));
    assert_eq!(exhaust(&mut lab, 60_002, "a:1"), 40);
}

#[test]
fn request_ids_with_long_names_do_not_use_up_the_state_size() {
    let mut lab = lab(&["a:"], MachineVersion::REQUEST_SHARES);
    assert_eq!(exhaust(&mut lab, 0, &"a:".repeat(100)), 20);
    assert_eq!(exhaust(&mut lab, 0, "other"), 60);
}

#[test]
fn logs_of_the_first_version_replay_without_shares() {
    assert_eq!(exhaust(&mut lab(&["a:"], MachineVersion::FIRST), 0, "a:1"), 80);
}
