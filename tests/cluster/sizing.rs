//! The procedure of docs/operate/cluster.md for moving a prefix to another cluster.

use std::fs;

use lease_core::wire::AcquireReply;
use tests::clock::wait_until;
use tests::cluster::{NODES, STEADY, Trio};
use tests::{Client, Launch};

fn acquire(client: &mut Client, name: &str, ttl_ms: u64) -> u64 {
    wait_until("the lease is granted", || {
        match AcquireReply::from_reply(client.call(&format!("LEASE.ACQUIRE {name} me {ttl_ms}"))) {
            Ok(AcquireReply::Granted { token, .. }) => Some(token.get()),
            _ => None,
        }
    })
}

#[test]
fn tokens_keep_increasing_when_a_prefix_moves_to_an_older_cluster() {
    let mut destination = Trio::form_by(NODES, |trio, id| trio.spawn_as(id, trio.launch(id).args(STEADY)));
    let resident = acquire(&mut destination.client(1), "lock:asia:1", 600_000);
    let directory = tempfile::tempdir().unwrap();
    let users = directory.path().join("users");
    let permit = |patterns| {
        let text = format!("user default on nopass {patterns} +@hold\nuser ops on nopass ~* +@hold\n");
        fs::write(&users, text).unwrap();
    };
    permit("~lock:eu:* ~lock:us:*");
    let source = Launch::in_memory()
        .args(["--users-file".as_ref(), users.as_os_str()])
        .start();
    let (mut worker, mut ops) = (source.client(), source.client());
    assert_eq!(ops.say("AUTH ops any"), "+OK");
    let old = acquire(&mut worker, "lock:eu:1", 2_000);
    // The source started later, so tokens would fall without the procedure.
    assert!(acquire(&mut destination.client(1), "probe", 1) < old);

    permit("~lock:us:*");
    wait_until("the source refuses the prefix", || {
        let reply = worker.say(&format!("LEASE.RENEW lock:eu:1 {old} 500"));
        reply.starts_with("-NOPERM").then_some(())
    });
    assert!(
        worker
            .say("LEASE.ACQUIRE lock:eu:2 me 500")
            .starts_with("-NOPERM")
    );
    wait_until("the prefix has no leases", || {
        (!ops.say("LEASE.LIST PREFIX lock:eu:").contains("lock:eu:")).then_some(())
    });
    let floor = acquire(&mut ops, "move:source", 1_000);
    assert!(floor > old);
    destination
        .cluster_command(1, &["raise-token-floor", &floor.to_string()])
        .expect_clean();
    let new = acquire(&mut destination.client(1), "lock:eu:1", 1);
    assert!(new > floor, "{new} after {floor}");

    // The counter stays raised after a restart, and other prefixes are unaffected on both clusters.
    NODES.into_iter().for_each(|id| destination.kill(id));
    NODES.into_iter().for_each(|id| destination.spawn(id));
    NODES.into_iter().for_each(|id| destination.wait_until_ready(id));
    let mut client = destination.client(1);
    assert!(acquire(&mut client, "lock:eu:1", 1) > new);
    assert_eq!(client.say("LEASE.TOKEN lock:asia:1 me"), format!(":{resident}"));
    assert!(acquire(&mut worker, "lock:us:1", 1) > floor);
}
