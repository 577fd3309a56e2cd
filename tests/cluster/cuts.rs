//! C09, C16: network partitions of each node and each pair, in each direction.

use std::time::Duration;

use fence_client::{FenceClient, Lease};
use tests::clock::{now, wait_until};
use tests::cluster::{NODES, Trio, others};
use tests::load::Load;
use tests::resp::has_no_outcome;
use tests::show::show;
use tests::sweep::sample;

use crate::kills::expect_order;
use crate::waits::queue;

const CLIENTS: u32 = 9;
/// Longer than a node's slowest reply.
const PATIENCE: Duration = Duration::from_secs(4);
/// A node replies within 2 s. The rest allows for a busy host.
const ANSWERED_WITHIN: Duration = Duration::from_secs(4);
/// The number of grants that shows that a cluster is making progress.
const GOES_ON: u64 = 20;

/// How a node is cut off from the others.
#[derive(Debug, Clone, Copy)]
enum Side {
    Both,
    WhatItSends,
    WhatItHears,
}

impl Side {
    fn cut(self, trio: &Trio, id: u64) {
        match self {
            Self::Both => trio.wires().isolate(id),
            Self::WhatItSends => trio.wires().silence(id),
            Self::WhatItHears => trio.wires().deafen(id),
        }
    }
}

/// Sends the commands concurrently, each on its own connection, and checks that the isolated node serves none.
fn says_that_it_can_do_nothing(trio: &Trio, alone: u64, token: &str, name: &str) {
    let commands = [
        format!("LEASE.ACQUIRE new-{name} me 600000 REQ r"),
        format!("SET plain-{name} me NX PX 600000"),
        format!("LEASE.RENEW held {token} 600000"),
        "LEASE.GET held".to_owned(),
        format!("LEASE.ACQUIRE held other-{name} 600000 WAIT 60000"),
    ];
    let asked = commands.map(|command| {
        let mut client = trio.client(alone);
        client.send(&command);
        (command, client, now())
    });
    for (command, mut client, sent) in asked {
        let reply = client.receive();
        assert!(has_no_outcome(&reply), "{command}: {}", show(&reply));
        assert!(
            sent.elapsed() < ANSWERED_WITHIN,
            "{command}: after {:?}",
            sent.elapsed()
        );
    }
}

#[test]
fn a_cut_between_two_nodes_in_either_direction_or_both_contradicts_nobody_and_the_cluster_goes_on() {
    let trio = Trio::form_on_wires();
    let mut load = Load::start(trio.addresses(), CLIENTS, &[PATIENCE]);
    load.mark();
    load.wait_for_grants(60);
    let wires = trio.wires();
    let pairs = [[1, 2], [1, 3], [2, 3]].into_iter();
    // Each cut is a list of blocked directions.
    let cuts = pairs.flat_map(|[one, other]| {
        let (there, back) = ((one, other), (other, one));
        [vec![there, back], vec![there], vec![back]]
    });
    for cut in sample(2, cuts) {
        let (leader, held_up) = (trio.leader(), wires.held_up());
        let at = load.mark();
        cut.iter().for_each(|(from, to)| wires.cut(*from, *to));
        load.wait_for_grants(GOES_ON);
        let went_on = load.mark();
        println!(
            "cut {cut:?}, node {leader} led: {GOES_ON} grants after {} ms",
            (went_on - at) / 1_000
        );
        load.wait_for_grants(GOES_ON);
        wait_until("the cut holds a packet", || {
            (wires.held_up() > held_up).then_some(())
        });
        wires.heal();
        for id in NODES {
            assert_eq!(trio.client(id).say("LEASE.GET nothing"), "nil");
        }
    }
    load.stop();
    load.expect_no_violation();
    expect_order(&load.history.records());
}

#[test]
fn a_client_that_a_cut_off_node_disconnects_is_served_after_the_cut() {
    let trio = Trio::form_on_wires();
    let [follower, _] = others(trio.leader());
    let mut client = trio.client(follower);
    assert_eq!(client.say("SET held me"), "+OK");
    trio.wires().isolate(follower);
    client.expect_end();
    trio.wires().heal();
    assert_eq!(client.say("EXISTS held"), ":1");
}

#[test]
fn c09_a_holder_on_the_wrong_side_of_a_cut_knows_of_its_loss_before_anybody_else_is_granted() {
    const TTL: Duration = Duration::from_secs(6);
    let trio = Trio::form_on_wires();
    for leads in sample(1, [true, false]) {
        let leader = trio.leader();
        let [follower, third] = others(leader);
        let alone = if leads { leader } else { follower };
        let name = format!("job-{leads}");
        let holder = Holder::acquire(&trio, alone, &name, TTL);
        let request = format!("{name} next 60000 WAIT 60000");
        let mut next = queue(&trio, third, &request, 1, &mut trio.client(third));

        trio.wires().isolate(alone);
        let cut_at = now();
        let granted = show(&next.receive());
        let is_valid = holder.lease.is_valid();
        println!(
            "cut off from {}: another was granted after {:?}",
            if leads { "its followers" } else { "its leader" },
            cut_at.elapsed()
        );
        assert!(granted.starts_with("[\"granted\", "), "{granted}");
        assert!(!is_valid, "two hold it at once");
        let reason = holder.runtime.block_on(holder.lease.lost());
        println!("the holder was told: {reason:?}");
        trio.wires().heal();
        trio.leader();
    }
}

/// A client that knows only one node, and its lease.
struct Holder {
    runtime: tokio::runtime::Runtime,
    lease: Lease,
    _client: FenceClient,
}

impl Holder {
    fn acquire(trio: &Trio, at: u64, name: &str, ttl: Duration) -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let endpoint = trio.resp(at).to_string();
        let (client, lease) = runtime.block_on(async {
            let client = FenceClient::connect(&endpoint).await.unwrap();
            let lease = client.lease(name).ttl(ttl).acquire().await.unwrap();
            (client, lease)
        });
        Self {
            runtime,
            lease,
            _client: client,
        }
    }
}

/// Tests that depend on the time to report a lost quorum or a hung disk.
mod timed {
    use tests::history::Outage;

    use super::*;

    #[test]
    fn c16_a_node_that_is_cut_off_grants_and_renews_nothing_and_says_so_while_the_others_go_on() {
        let trio = Trio::form_on_wires();
        let mut load = Load::start(trio.addresses(), CLIENTS, &[PATIENCE]);
        load.mark();
        load.wait_for_grants(60);
        assert_eq!(trio.client(1).say("SET held me NX PX 600000"), "+OK");
        let token = trio.client(2).say("LEASE.TOKEN held me");
        let number = token.trim_start_matches(':');
        let mut outages = Vec::new();
        // Isolate the leader, and then a follower. The roles change between rounds.
        for leads in [true, false] {
            for side in sample(1, [Side::Both, Side::WhatItSends, Side::WhatItHears]) {
                let leader = trio.leader();
                let [follower, _] = others(leader);
                let alone = if leads { leader } else { follower };
                println!("cut off: node {alone}, {side:?}; node {leader} leads");
                let at = load.mark();
                side.cut(&trio, alone);
                says_that_it_can_do_nothing(&trio, alone, number, &format!("{side:?}-{leads}"));
                load.mark();
                load.wait_for_grants(GOES_ON);
                let healed_at = load.mark();
                trio.wires().heal();
                trio.leader();
                load.wait_for_grants(GOES_ON);
                outages.push(Outage {
                    from: at,
                    to: load.clock.micros(),
                });
                println!(
                    "all are one again after {} ms",
                    (load.clock.micros() - healed_at) / 1_000
                );
                assert_eq!(trio.client(alone).say("LEASE.TOKEN held me"), token);
            }
        }
        assert!(trio.wires().held_up() > 0, "nothing was ever cut");
        load.stop();
        load.expect_no_violation_or_late_expiry(&outages);
        expect_order(&load.history.records());
    }
}
