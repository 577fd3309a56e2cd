//! Two clients and one name under random faults: never two valid handles at once.

use std::collections::BTreeSet;

use super::*;
use crate::lease::Lease;
use crate::runtime::random::{jitter, seeded};

/// What one step does to one side.
async fn step(side: &Side, lease: &mut Option<Lease>, random: u64) {
    let verbs = [LeaseVerb::Acquire, LeaseVerb::RenewMany, LeaseVerb::Release];
    let verb = verbs[usize::try_from(random / 16 % 3).unwrap()];
    match random % 16 {
        0 => side.kit.lose_next_answer(verb),
        1 => side.kit.lose_next_request(verb),
        2 => side.kit.delay_next_answer(verb, ms(random / 64 % 400)),
        3 => side.kit.cut(),
        4..=6 => side.kit.heal(),
        7 => drop(lease.take()),
        8 | 9 => {
            if let Some(held) = lease {
                let _ = held.release_within(ms(random / 64 % 200)).await;
            }
        }
        10 => {
            // This side's host sleeps for a while.
            side.clock.advance(ms(random / 64 % 400));
        }
        _ => {
            if lease.as_ref().is_none_or(|lease| !lease.is_valid()) {
                let wait = ms(random / 64 % 300);
                let asked = side.client.lease("l").ttl(ms(500)).wait(wait).acquire();
                *lease = tokio::time::timeout(ms(400), asked)
                    .await
                    .ok()
                    .and_then(Result::ok);
            }
        }
    }
}

/// Runs one seed; gives how often a lease was acquired, or what was violated.
async fn run(seed: u64, counted_from: CountedFrom, latency_max: Duration) -> Result<u64, String> {
    seeded::begin(seed);
    let store = MachineStore::start();
    let settings = |builder: ClientBuilder| {
        builder
            .request_timeout(ms(100))
            .operation_timeout(ms(300))
            .backoff(ms(5), ms(50))
    };
    let sides = [(); 2].map(|()| Side::counting(&store, counted_from, latency_max, settings));
    let leases = [(); 2].map(|()| tokio::sync::Mutex::new(None));
    let mut grants = BTreeSet::new();
    for _ in 0..400 {
        let mut steps = Vec::new();
        for (side, lease) in sides.iter().zip(&leases) {
            let chosen = jitter() >> 32;
            steps.push(async move { step(side, &mut *lease.lock().await, chosen).await });
        }
        futures_util::future::join_all(steps).await;
        tokio::time::sleep(ms(jitter() % 128)).await;
        for lease in &leases {
            let lease = lease.lock().await;
            let Some(lease) = lease.as_ref() else { continue };
            grants.insert(lease.token());
            let (valid, holder) = (lease.is_valid(), store.holder_of("l"));
            if valid && holder != Some(lease.token()) {
                return Err(format!("{lease:?} is valid while {holder:?} holds"));
            }
        }
    }
    // Healed, everything gets going again.
    for (side, lease) in sides.iter().zip(&leases) {
        side.kit.clear();
        side.kit.heal();
        drop(lease.lock().await.take());
    }
    for side in &sides {
        let asked = side.client.lease("l").ttl(ms(500)).wait(ms(3_000)).acquire();
        asked.await.unwrap().release().await.unwrap();
    }
    Ok(grants.len() as u64)
}

/// Valid handles all have the store's one token: so two are never valid at once.
#[tokio::test(start_paused = true)]
async fn k2_a_valid_handle_holds_the_lease_whatever_fails() {
    let mut grants = 0;
    let first = std::env::var("FENCE_SEED")
        .ok()
        .and_then(|seed| seed.parse().ok());
    let is_whole = std::env::var("LEASE_TEST_SAMPLE").is_ok_and(|sample| sample == "all");
    let count = if is_whole { 24 } else { 6 };
    let seeds = first.map_or_else(|| (0..count).map(|_| jitter() >> 1).collect(), |seed| vec![seed]);
    for seed in &seeds {
        println!("replay: FENCE_SEED={seed} cargo test -p fence-client k2_a_valid_handle");
        grants += run(*seed, CountedFrom::Send, ms(20)).await.unwrap();
    }
    let enough = seeds.len() as u64 * 20;
    assert!(grants > enough, "the faults left no lease to look at: {grants}");
}

#[tokio::test(start_paused = true)]
async fn k2_negative_control_counting_from_the_receipt_is_found_out() {
    for seed in 0..24 {
        if run(seed, CountedFrom::Receipt, ms(90)).await.is_err() {
            return;
        }
    }
    panic!("the check of the test above sees nothing");
}
