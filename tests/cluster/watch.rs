//! `fence watch` when its node is cut off from the cluster but still reachable.

use tests::clock::wait_until;
use tests::cluster::{Trio, others};
use tests::fence::fence;

fn moves_on(pick: fn(u64) -> u64) {
    let trio = Trio::form_on_wires();
    let alone = pick(trio.leader());
    let [second, third] = others(alone);
    let servers = [alone, second, third]
        .map(|id| trio.resp(id).to_string())
        .join(",");
    let watch = fence(
        trio.resp(alone),
        ["watch", "job", "--count", "1", "--servers", &servers],
    );
    let mut client = trio.client(alone);
    wait_until("the watch subscribes", || {
        client.say("PUBSUB CHANNELS").contains("lease:job").then_some(())
    });
    let gaps = || {
        watch
            .stderr()
            .text()
            .matches("reconnected; events may be missing")
            .count()
    };
    let gaps_before = gaps();
    trio.wires().isolate(alone);
    wait_until("the watch reports the gap", || {
        (gaps() > gaps_before).then_some(())
    });
    assert_eq!(trio.client(second).say("SET job me"), "+OK");
    let exit = watch.wait();
    exit.expect_clean();
    assert!(exit.stdout.starts_with("job\tgranted"), "{exit:?}");
}

#[test]
fn a_watch_leaves_a_partitioned_leader() {
    moves_on(|leader| leader);
}

#[test]
fn a_watch_leaves_a_partitioned_follower() {
    moves_on(|leader| others(leader)[0]);
}
