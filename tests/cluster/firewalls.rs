//! A stateful firewall between two followers: open connections keep working, and new ones get no answer.

mod timed {
    use std::time::Duration;

    use tests::clock::now;
    use tests::cluster::{Trio, others};
    use tests::holders::Holders;

    /// The codes of the lanes for entries and for votes.
    const RAFT_LANES: [u8; 2] = [1, 2];

    /// Blocks the follower that wins a tie, calls `meanwhile` with it and the other one, and stops the leader.
    fn expect_prompt_handover(meanwhile: impl FnOnce(&Trio, u64, u64)) {
        let mut trio = Trio::form_on_wires();
        let holders = Holders::acquire("job", &trio.addresses()).unwrap();
        let leader = trio.leader();
        let [open, blocked] = others(leader);
        trio.wires().proxy(open).block_new_connections(blocked);
        meanwhile(&trio, blocked, open);
        trio.cluster_command(leader, &["health", "--wait", "20s"])
            .expect_clean();

        let stopped_at = now();
        trio.take(leader).stop();
        trio.wait_for_write(open);
        trio.wait_for_write(blocked);
        let gap = stopped_at.elapsed();
        println!("no write for {gap:?}");
        assert!(gap < Duration::from_secs(3), "{gap:?}");
        assert_eq!(holders.losses(), Vec::<String>::new());
    }

    #[test]
    fn an_election_needs_no_new_connection() {
        expect_prompt_handover(|_, _, _| {});
    }

    #[test]
    fn lost_connections_for_votes_are_reversed_although_pings_pass() {
        expect_prompt_handover(|trio, blocked, open| {
            for lane in RAFT_LANES {
                trio.wires().proxy(open).break_lane(blocked, lane);
            }
            trio.node(blocked)
                .stderr()
                .wait_for_text("using connections that it opens");
        });
    }
}
