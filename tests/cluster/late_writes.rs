//! A write that waited through a pause or a partition is refused, and one that waited for other reasons is not.

use std::io::Write as _;
use std::time::{Duration, Instant};

use tests::Client;
use tests::clock::{now, wait_until};
use tests::cluster::{NODES, Trio, Wires, others};
use tests::proxy::Impairment;
use tests::resp::{Gone, encoded, words};
use tests::show::show;
use tests::sweep::sample;

/// The client timeout in `docs/leases/from-redis.md`.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(1);
/// It has no spaces, so that it is one word of a command.
const RELEASE_SCRIPT: &str = "return(redis.call('DELEX',KEYS[1],'IFEQ',ARGV[1]))";

fn wait_until_elapsed(since: Instant, time: Duration) {
    wait_until("the time has passed", || (since.elapsed() >= time).then_some(()));
}

fn hold(client: &mut Client, key: &str) {
    assert!(client.say(&format!("DELEX {key} IFEQ A")).starts_with(':'));
    assert_eq!(client.say(&format!("SET {key} A NX PX 600000")), "+OK");
}

/// Returns the next reply, or why there is none. A node that is cut off for long closes its connections.
fn reply_or_end(client: &mut Client) -> String {
    client
        .try_receive()
        .map_or_else(|Gone(why)| why, |reply| show(&reply))
}

/// Makes the script known to the cluster.
fn load_release_script(trio: &Trio, client: &mut Client) {
    trio.wait_for_latest_version();
    assert_eq!(client.say(&format!("EVAL {RELEASE_SCRIPT} 1 free A")), ":0");
}

/// Keys, and the commands that end their holds.
fn releases() -> Vec<(&'static str, Vec<String>)> {
    let one = |key, command: &str| (key, vec![command.to_owned()]);
    vec![
        one("command", "DELEX command IFEQ A"),
        one("expiry", "PEXPIRE expiry 1"),
        one("forced", "LEASE.FORCE forced reason"),
        one("script", &format!("EVAL {RELEASE_SCRIPT} 1 script A")),
        ("exec", ["MULTI", "DEL exec", "EXEC"].map(String::from).into()),
    ]
}

/// A client that has been served, so that its connection is accepted and idle. It repeats no call.
fn connected(trio: &Trio, id: u64) -> Client {
    let mut client = trio.client(id);
    assert_eq!(client.say("PING"), "+PONG");
    client.without_repeats()
}

/// Sends releases to `stalled` during a fault, takes the locks again elsewhere, and ends the fault after `lasts`.
fn expect_new_holds_to_stay(trio: &Trio, stalled: u64, lasts: Duration, begin: impl Fn(), end: impl Fn()) {
    let mut elsewhere = trio.client(others(stalled)[0]);
    let mut keys = vec!["closed", "queued", "behind"];
    keys.extend(releases().iter().map(|(key, _)| *key));
    load_release_script(trio, &mut elsewhere);
    keys.iter().for_each(|key| hold(&mut elsewhere, key));
    let mut open: Vec<_> = releases().iter().map(|_| connected(trio, stalled)).collect();
    let (mut closed, mut shared) = (connected(trio, stalled), connected(trio, stalled));

    begin();
    let began = now();
    shared.send("SET ahead 1");
    for ((_, commands), client) in releases().iter().zip(&mut open) {
        commands.iter().for_each(|command| client.send(command));
    }
    closed.send("DELEX closed IFEQ A");
    let mut queued = trio.client(stalled);
    queued.send("DELEX queued IFEQ A");
    // A running node leaves this in the socket until it has answered the command ahead.
    wait_until_elapsed(began, Duration::from_millis(50));
    shared.send("DELEX behind IFEQ A");
    wait_until_elapsed(now(), CLIENT_TIMEOUT);
    drop(closed);
    keys.iter().for_each(|key| hold(&mut elsewhere, key));
    wait_until_elapsed(began, lasts);
    end();

    let mut replies = vec![
        reply_or_end(&mut queued),
        reply_or_end(&mut shared),
        reply_or_end(&mut shared),
    ];
    for ((_, commands), client) in releases().iter().zip(&mut open) {
        replies.extend(commands.iter().map(|_| reply_or_end(client)));
    }
    trio.wait_for_write(stalled);
    keys.retain(|key| elsewhere.say(&format!("GET {key}")) != "\"A\"");
    assert!(keys.is_empty(), "lost {keys:?} after the replies {replies:?}");
}

#[test]
fn a_release_that_waited_in_a_paused_leader_does_not_end_the_next_hold() {
    let trio = Trio::form(NODES);
    let leader = trio.leader();
    let (pause, resume) = (|| trio.pause(leader), || trio.resume(leader));
    expect_new_holds_to_stay(&trio, leader, CLIENT_TIMEOUT, pause, resume);
}

#[test]
fn a_release_that_waited_in_a_paused_follower_does_not_end_the_next_hold() {
    let trio = Trio::form(NODES);
    let [follower, _] = others(trio.leader());
    let (pause, resume) = (|| trio.pause(follower), || trio.resume(follower));
    expect_new_holds_to_stay(&trio, follower, CLIENT_TIMEOUT, pause, resume);
}

#[test]
fn a_release_that_waited_on_a_followers_links_does_not_end_the_next_hold() {
    let cuts = [Wires::isolate, Wires::silence, Wires::deafen].into_iter();
    let cases = cuts.flat_map(|cut| [1_300, 2_500].map(|ms| (cut, Duration::from_millis(ms))));
    for (cut, lasts) in sample(1, cases) {
        // After a second partition, a node would close its connections instead of replying.
        let trio = Trio::form_on_wires();
        let [follower, _] = others(trio.leader());
        let (begin, heal) = (|| cut(trio.wires(), follower), || trio.wires().heal());
        expect_new_holds_to_stay(&trio, follower, lasts, begin, heal);
    }
}

#[test]
fn a_release_that_waited_in_a_partitioned_leader_does_not_end_the_next_hold() {
    let trio = Trio::form_on_wires();
    let leader = trio.leader();
    let (isolate, heal) = (|| trio.wires().isolate(leader), || trio.wires().heal());
    expect_new_holds_to_stay(&trio, leader, CLIENT_TIMEOUT, isolate, heal);
}

/// The follower does not know the holds, so it expects the releases to change nothing and waits for a ReadIndex.
#[test]
fn a_release_that_waited_for_a_lagging_follower_does_not_end_the_next_hold() {
    let trio = Trio::form_on_wires();
    let [lagging, _] = others(trio.leader());
    let mut elsewhere = trio.client(trio.leader());
    load_release_script(&trio, &mut elsewhere);
    trio.wait_for_write(lagging);
    let mut open: Vec<_> = releases().iter().map(|_| connected(&trio, lagging)).collect();
    let mut keys: Vec<_> = releases().iter().map(|(key, _)| *key).collect();

    trio.wires().hold_calls(trio.leader(), lagging);
    keys.iter().for_each(|key| hold(&mut elsewhere, key));
    for ((_, commands), client) in releases().iter().zip(&mut open) {
        commands.iter().for_each(|command| client.send(command));
    }
    wait_until_elapsed(now(), CLIENT_TIMEOUT);
    keys.iter().for_each(|key| hold(&mut elsewhere, key));
    trio.wires().heal();

    let mut replies = Vec::new();
    for ((_, commands), client) in releases().iter().zip(&mut open) {
        replies.extend(commands.iter().map(|_| reply_or_end(client)));
    }
    keys.retain(|key| elsewhere.say(&format!("GET {key}")) != "\"A\"");
    assert!(keys.is_empty(), "lost {keys:?} after the replies {replies:?}");
}

/// Tests that depend on the absence of stalls and elections. A node that is paused twice closes its connections.
mod timed {
    use super::*;

    #[test]
    fn an_acquire_that_waited_in_a_paused_node_is_refused_and_its_retry_succeeds() {
        let trio = Trio::form(NODES);
        let [paused, other] = others(trio.leader());
        let (mut late, mut elsewhere) = (connected(&trio, paused), trio.client(other));
        let mut popper = connected(&trio, paused);
        trio.pause(paused);
        popper.send("BLPOP list 1");
        late.send("SET k A NX PX 600000");
        wait_until_elapsed(now(), CLIENT_TIMEOUT);
        hold(&mut elsewhere, "k");
        elsewhere.expect_effect("DELEX k IFEQ A", ":1");
        trio.resume(paused);
        for reply in [late.hear(), popper.hear()] {
            assert!(reply.starts_with("-CLUSTERDOWN"), "{reply}");
        }
        let counted = tests::http::metric(trio.node(paused).admin(), "lease_late_writes_total");
        assert!(counted > Some(0.0), "{counted:?}");
        assert_eq!(elsewhere.say("EXISTS k"), ":0");
        assert_eq!(late.reconnecting().say("SET k A NX PX 600000"), "+OK");
    }

    /// The pipeline is larger than the socket's receive buffer, so most of it reaches the node only after the pause.
    #[test]
    fn a_long_pipeline_that_waited_in_a_paused_node_is_refused_to_its_end() {
        const COMMANDS: usize = 2_000;
        let trio = Trio::form(NODES);
        let [paused, other] = others(trio.leader());
        let mut late = connected(&trio, paused);
        trio.pause(paused);
        let command = encoded(&words(&format!("SET k {}", "v".repeat(1_000))));
        let mut socket = late.socket().try_clone().unwrap();
        std::thread::scope(|scope| {
            scope.spawn(move || socket.write_all(&command.repeat(COMMANDS)).unwrap());
            wait_until_elapsed(now(), CLIENT_TIMEOUT);
            trio.resume(paused);
            let refused = (0..COMMANDS).filter(|_| late.hear().starts_with("-CLUSTERDOWN"));
            assert_eq!(refused.count(), COMMANDS);
        });
        assert_eq!(trio.client(other).say("EXISTS k"), ":0");
    }

    #[test]
    fn a_shared_connection_that_is_never_idle_recovers_from_a_pause() {
        let trio = Trio::form_on_wires();
        let [paused, _] = others(trio.leader());
        // Each read takes so long that the next requests arrive during it.
        let _slow = trio.wires().impair(Impairment::Latency(20));
        let mut shared = connected(&trio, paused);
        let mut socket = shared.socket().try_clone().unwrap();
        let requests = [encoded(&words("GET k")), encoded(&words("SET k v"))].concat();
        trio.pause(paused);
        socket.write_all(&requests).unwrap();
        wait_until_elapsed(now(), CLIENT_TIMEOUT);
        trio.resume(paused);
        std::thread::scope(|scope| {
            let reader = scope.spawn(|| while shared.hear() != "+OK" {});
            wait_until("a write succeeds", || {
                socket.write_all(&requests).unwrap();
                reader.is_finished().then_some(())
            });
        });
    }

    #[test]
    fn a_distant_follower_accepts_a_release_before_it_has_applied_the_grant() {
        let trio = Trio::form_on_wires();
        let [follower, _] = others(trio.leader());
        let mut elsewhere = trio.client(trio.leader());
        load_release_script(&trio, &mut elsewhere);
        let (mut reader, mut holder) = (connected(&trio, follower), connected(&trio, follower));
        let _slow = trio.wires().impair(Impairment::Latency(100));
        (0..3).for_each(|_| assert_eq!(reader.say("EXISTS other"), ":0"));
        for (key, commands) in releases() {
            hold(&mut elsewhere, key);
            // Another ReadIndex would have to wait for this one.
            reader.send("EXISTS other");
            assert_eq!(holder.say("PING"), "+PONG");
            for command in commands {
                let reply = holder.say(&command);
                assert!(!reply.starts_with('-'), "{command}: {reply}");
            }
            assert_eq!(reader.hear(), ":0");
            assert_eq!(reader.say(&format!("EXISTS {key}")), ":0");
        }
        reader.send("EXISTS other");
        assert_eq!(holder.say("PING"), "+PONG");
        let digest = holder.say("SCRIPT LOAD return(redis.call('INCR','n'))");
        assert_eq!(
            holder.say(&format!("EVALSHA {} 0", digest.trim_matches('"'))),
            ":1"
        );
        assert!(
            holder
                .say(&format!("EVALSHA {} 0", "0".repeat(40)))
                .starts_with("-NOSCRIPT")
        );
    }

    #[test]
    fn waiters_and_idle_connections_are_served_after_a_pause() {
        let trio = Trio::form(NODES);
        let [paused, other] = others(trio.leader());
        let mut elsewhere = trio.client(other);
        hold(&mut elsewhere, "k");
        let [mut idle, mut popper, mut waiter] = [(); 3].map(|()| connected(&trio, paused));
        let mut unused = trio.client(paused).without_repeats();
        popper.send("BLPOP list 0");
        waiter.send("LEASE.ACQUIRE k B 600000 WAIT 600000");
        wait_until("the waiter is queued", || {
            (tests::http::metric(trio.node(paused).admin(), "lease_waiters") == Some(1.0)).then_some(())
        });
        trio.wait_for_write(paused);
        trio.pause(paused);
        wait_until_elapsed(now(), CLIENT_TIMEOUT);
        trio.resume(paused);
        trio.wait_for_write(paused);

        assert_eq!(idle.say("SET idle 1"), "+OK");
        assert_eq!(unused.say("SET unused 1"), "+OK");
        popper.send("SET behind 1");
        trio.wait_for_write(paused);
        assert_eq!(elsewhere.say("RPUSH list element"), ":1");
        assert!(popper.hear().contains("element"));
        assert_eq!(popper.hear(), "+OK");
        assert_eq!(elsewhere.say("DEL k"), ":1");
        assert!(waiter.hear().contains("granted"));
        assert_eq!(waiter.say("SET waiter 1"), "+OK");
    }

    #[test]
    fn a_healthy_node_refuses_nothing_of_a_half_closed_pipeline_behind_a_long_wait() {
        const COMMANDS: usize = 20_000;
        let trio = Trio::form(NODES);
        let leader = trio.leader();
        for id in sample(1, [leader, others(leader)[0]]) {
            let mut client = connected(&trio, id);
            let mut socket = client.socket().try_clone().unwrap();
            let pipeline = encoded(&words("SET k v")).repeat(COMMANDS);
            client.send("BLPOP nothing 1.5");
            std::thread::scope(|scope| {
                scope.spawn(move || {
                    socket.write_all(&pipeline).unwrap();
                    socket.shutdown(std::net::Shutdown::Write).unwrap();
                });
                assert!(!client.hear().starts_with('-'));
                let applied = (0..COMMANDS).filter(|_| client.hear() == "+OK");
                assert_eq!(applied.count(), COMMANDS);
            });
        }
    }

    #[test]
    fn a_script_that_waits_behind_its_own_pipeline_and_full_batches_is_not_late() {
        const SCRIPTS: usize = 250;
        let trio = Trio::form_on_wires();
        let [follower, _] = others(trio.leader());
        let script = "EVAL return(redis.call('INCR','n')) 0";
        trio.wait_for_latest_version();
        assert!(trio.client(follower).say(script).starts_with(':'));
        // Together they overfill the proposer's queue.
        let mut clients: Vec<_> = (0..6).map(|_| connected(&trio, follower)).collect();
        let _slow = trio.wires().impair(Impairment::Latency(100));
        for client in &mut clients {
            client.send_raw(&encoded(&words(script)).repeat(SCRIPTS));
        }
        for client in &mut clients {
            for _ in 0..SCRIPTS {
                let reply = client.hear();
                assert!(reply.starts_with(':'), "{reply}");
            }
        }
    }
}
