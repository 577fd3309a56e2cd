//! The Sentinel protocol: which node is named as master, which events are announced, and who may receive them.

use std::net::SocketAddr;

use lease_core::wire::Reply;
use tests::clock::{now, repeat_while, wait_until};
use tests::cluster::{NODES, STEADY, Trio, free_address, others};
use tests::show::show;
use tests::tunnel::{Certificates, Tunnel};
use tests::{Client, Launch};

use crate::namespace::isolated;
use crate::waits::queue;

const GET_MASTER: &str = "SENTINEL get-master-addr-by-name lease-store";
/// The password is `test`.
const USERS: &str = "user default off\n\
    user nobody on #9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08\n";

fn address_reply(address: SocketAddr) -> String {
    format!("[\"{}\", \"{}\"]", address.ip(), address.port())
}

fn wait_until_named(client: &mut Client, master: SocketAddr) {
    wait_until("the node names the master", || {
        (client.say(GET_MASTER) == address_reply(master)).then_some(())
    });
}

/// Waits until the node names a master, which it does not for a moment after a stall, and checks which.
#[track_caller]
fn expect_named(client: &mut Client, master: SocketAddr) {
    let named = repeat_while(|named| named == "nil", || client.say(GET_MASTER));
    assert_eq!(named, address_reply(master));
}

/// Waits until all nodes name the leader, and returns it.
fn agreed_master(trio: &Trio) -> u64 {
    let leader = trio.leader();
    for id in NODES {
        wait_until_named(&mut trio.client(id), trio.resp(leader));
    }
    leader
}

fn subscribe(mut client: Client) -> Client {
    client.send("SUBSCRIBE +switch-master +sdown");
    assert_eq!(client.hear(), r#"["subscribe", "+switch-master", :1]"#);
    assert_eq!(client.hear(), r#"["subscribe", "+sdown", :2]"#);
    client
}

fn down_event(master: SocketAddr) -> String {
    let (host, port) = (master.ip(), master.port());
    format!(r#"["message", "+sdown", "master lease-store {host} {port}"]"#)
}

/// Expects `+sdown` and then `+switch-master` for `old`, and returns the new address.
fn switched_from(subscriber: &mut Client, old: SocketAddr) -> SocketAddr {
    assert_eq!(subscriber.hear(), down_event(old));
    // A slow election repeats it.
    let event = std::iter::repeat_with(|| subscriber.hear()).find(|event| *event != down_event(old));
    let (event, host, port) = (event.unwrap(), old.ip(), old.port());
    let new = event.strip_prefix(&format!(
        r#"["message", "+switch-master", "lease-store {host} {port} "#
    ));
    let new = new.unwrap_or_else(|| panic!("{event}"));
    new.trim_end_matches("\"]").replace(' ', ":").parse().unwrap()
}

/// The `ip:port flags` of each record in a RESP2 list.
fn records(client: &mut Client, command: &str) -> Vec<String> {
    let Reply::Array(records) = client.call(command) else {
        panic!("{command} returned no list")
    };
    let describe = |record: &Reply| {
        let text = show(record).replace(['"', '[', ']'], "");
        match text.split(", ").collect::<Vec<_>>()[..] {
            ["name", _, "ip", ip, "port", port, "runid", _, "flags", flags, ..] => {
                format!("{ip}:{port} {flags}")
            }
            _ => panic!("{text}"),
        }
    };
    records.iter().map(describe).collect()
}

fn wait_for_sentinels(client: &mut Client, expected: &[String]) {
    wait_until("the node lists the other sentinels", || {
        (records(client, "SENTINEL SENTINELS lease-store") == expected).then_some(())
    });
}

#[test]
fn all_nodes_name_the_leader_and_announce_its_successor_when_it_is_killed() {
    let mut trio = Trio::form_steady();
    let leader = agreed_master(&trio);
    let (old, followers) = (trio.resp(leader), others(leader));
    let mut client = trio.client(followers[0]);
    assert_eq!(
        repeat_while(Vec::is_empty, || records(&mut client, "SENTINEL MASTERS")),
        [format!("{old} master")]
    );
    assert!(
        client
            .say("SENTINEL MASTER lease-store")
            .contains(r#""num-slaves", "0""#)
    );
    assert_eq!(client.say("SENTINEL REPLICAS lease-store"), "[]");
    assert_eq!(client.say("ROLE"), r#"["master", :0, []]"#);
    assert!(client.say("INFO replication").contains("connected_slaves:0"));
    let mut subscribers = followers.map(|id| subscribe(trio.client(id)));

    let killed_at = now();
    trio.kill(leader);
    let new = subscribers
        .each_mut()
        .map(|subscriber| switched_from(subscriber, old));
    println!("announced {} ms after the kill", killed_at.elapsed().as_millis());
    assert_eq!(new, [trio.resp(trio.leader()); 2]);
    expect_named(&mut client, new[0]);
    let expected = others(followers[0]).map(|id| {
        let flags = if id == leader {
            "s_down,sentinel,disconnected"
        } else {
            "sentinel"
        };
        format!("{} {flags}", trio.resp(id))
    });
    wait_for_sentinels(&mut client, &expected);
}

#[test]
fn a_partitioned_leader_names_nobody_and_disconnects_its_clients_until_it_is_back() {
    let trio = Trio::form_on_wires_with(&STEADY);
    let leader = agreed_master(&trio);
    let (old, mut idle) = (trio.resp(leader), trio.client(leader));
    assert_eq!(idle.say("SET job holder"), "+OK");
    let mut waiter = queue(&trio, leader, "job waiter 60000 WAIT 600000 REQ r", 1, &mut idle);
    let [mut inside, mut outside] = [leader, others(leader)[0]].map(|id| subscribe(trio.client(id)));

    trio.wires().isolate(leader);
    let new = switched_from(&mut outside, old);
    assert_eq!(inside.hear(), down_event(old));
    assert!(waiter.hear().starts_with("-UNKNOWN"));
    // A stall of the host before the partition announces the master as down once more.
    while let Ok(event) = inside.try_receive() {
        assert_eq!(show(&event), down_event(old));
    }
    for mut client in [waiter, idle, inside] {
        client.expect_end();
    }
    let mut late = trio.client(leader).without_repeats();
    assert_eq!(late.say(GET_MASTER), "nil");
    assert_eq!(late.say("SENTINEL MASTERS"), "[]");
    assert!(
        late.say("SENTINEL MASTER lease-store")
            .starts_with("-CLUSTERDOWN")
    );
    assert!(late.say("GET job").starts_with("-CLUSTERDOWN"));
    wait_for_sentinels(&mut late, &[]);
    assert_eq!(Client::connect(new).say("GET job"), "\"holder\"");

    trio.wires().heal();
    wait_until_named(&mut late, trio.resp(trio.leader()));
    let reachable = others(leader).map(|id| format!("{} sentinel", trio.resp(id)));
    wait_for_sentinels(&mut late, &reachable);
}

#[test]
fn clients_cannot_forge_events() {
    let node = Launch::in_memory().start();
    let (mut subscriber, mut forger) = (node.client(), node.client());
    subscriber.call("PSUBSCRIBE *");
    let script = "redis.call('PUBLISH', ARGV[1], 'forged') return 1";
    for channel in ["+switch-master", "+sdown", "-sdown", "+sentinel", "+slave"] {
        let publish = format!("PUBLISH {channel} forged");
        assert!(forger.say(&publish).starts_with("-NOPERM"));
        assert_eq!(forger.say("MULTI"), "+OK");
        assert!(forger.say(&publish).starts_with("-NOPERM"));
        assert!(forger.say("EXEC").starts_with("-EXECABORT"));
        assert_eq!(
            forger.call_args(&["EVAL", script, "0", channel]),
            Reply::Integer(1)
        );
    }
    forger.call_args(&["EVAL", script, "0", "+other"]);
    assert_eq!(subscriber.hear(), r#"["pmessage", "*", "+other", "forged"]"#);
}

#[test]
fn a_user_without_permissions_follows_a_failover_over_tls_on_both_listeners() {
    let certificates = Certificates::new();
    let users = certificates.folder().join("users");
    std::fs::write(&users, USERS).unwrap();
    let second = NODES.map(|_| free_address());
    let second = |id: u64| second[usize::try_from(id).unwrap() - 1];
    let mut trio = Trio::form_steady_by(|trio, id| {
        let launch = trio.launch(id).args(certificates.of_node(id));
        let launch = launch.env("LEASE_STORE_SENTINEL_LISTEN", second(id).to_string());
        trio.spawn_as(id, launch.env("LEASE_STORE_USERS_FILE", &users));
    });
    let mut tunnels = Vec::new();
    let mut login = |address| {
        let tunnel = Tunnel::to(address, &certificates.authority());
        // The second listener closes new connections while it names no master.
        let mut client = Client::connect(tunnel.address()).reconnecting();
        tunnels.push(tunnel);
        assert!(client.say(GET_MASTER).starts_with("-NOAUTH"));
        assert_eq!(client.say("AUTH nobody test"), "+OK");
        client
    };
    let mut first = login(trio.resp(1));
    let leader = wait_until("a master is named", || {
        let named = first.say(GET_MASTER);
        NODES
            .into_iter()
            .find(|id| named == address_reply(trio.resp(*id)))
    });
    let (old, [here, _]) = (trio.resp(leader), others(leader));

    let mut client = login(trio.resp(here));
    wait_until_named(&mut client, old);
    assert_eq!(client.say("ROLE"), r#"["master", :0, []]"#);
    for denied in ["SUBSCRIBE +sdown news", "PSUBSCRIBE *", "PSUBSCRIBE +sdown*"] {
        assert!(client.say(denied).starts_with("-NOPERM"), "{denied}");
    }
    assert_eq!(
        client.say("PSUBSCRIBE [-+]sdown"),
        r#"["psubscribe", "[-+]sdown", :1]"#
    );

    let mut sentinel = login(second(here));
    assert_eq!(sentinel.say("ROLE"), r#"["sentinel", ["lease-store"]]"#);
    assert!(sentinel.say("HELLO 2").contains(r#""mode", "sentinel""#));
    let address = format!("address={old}");
    let info = repeat_while(|info: &String| !info.contains(&address), || sentinel.say("INFO"));
    assert!(
        info.contains("redis_mode:sentinel") && info.contains(&address),
        "{info}"
    );
    assert!(
        sentinel
            .say("GET key")
            .starts_with("-ERR this is a Sentinel port")
    );
    wait_for_sentinels(
        &mut sentinel,
        &others(here).map(|id| format!("{} sentinel", second(id))),
    );

    let subscribers = [trio.resp(here), second(here)].map(|address| subscribe(login(address)));
    trio.kill(leader);
    for mut subscriber in subscribers {
        let new = switched_from(&mut subscriber, old);
        expect_named(&mut sentinel, new);
    }
    // The end of a stall of the host is announced too.
    let event = std::iter::repeat_with(|| client.hear()).find(|event| !event.contains(r#""-sdown""#));
    assert!(
        event
            .unwrap()
            .starts_with(r#"["pmessage", "[-+]sdown", "+sdown", "master "#)
    );
}

#[test]
fn the_second_listener_closes_new_connections_without_a_quorum() {
    let second = free_address();
    let mut trio = Trio::form_by(NODES, |trio, id| {
        let arguments = ["--sentinel-listen".to_owned(), second.to_string()];
        trio.spawn_as(id, trio.launch(id).args(arguments.iter().filter(|_| id == 1)));
    });
    agreed_master(&trio);
    assert_eq!(Client::connect(second).reconnecting().say("PING"), "+PONG");
    trio.kill(2);
    trio.kill(3);
    wait_until("no master is named", || {
        let mut client = trio.client(1);
        client.send(GET_MASTER);
        (show(&client.try_receive().ok()?) == "nil").then_some(())
    });
    let mut late = Client::connect(second);
    late.expect_end();
}

#[test]
fn the_second_listener_delivers_nothing_from_the_log() {
    let second = free_address();
    let node = Launch::in_memory()
        .args(["--sentinel-listen", &second.to_string()])
        .start();
    let [mut here, mut there] = [node.resp(), second].map(Client::connect);
    here.call("PSUBSCRIBE *");
    there.call("PSUBSCRIBE *");
    assert_eq!(node.client().say("PUBLISH news secret"), ":1");
    assert!(here.hear().contains("secret"));
    assert_eq!(there.say("PING"), r#"["pong", ""]"#);
}

#[test]
#[ignore = "needs unshare"]
fn a_single_node_names_itself_under_its_configured_name_and_address() {
    isolated(|| {
        let wildcard = Launch::in_memory()
            .listen("0.0.0.0:0")
            .args(["--insecure"])
            .start();
        let dialed = SocketAddr::from(([127, 0, 0, 1], wildcard.resp().port()));
        wait_until_named(&mut Client::connect(dialed), dialed);

        let settings = ["--sentinel-name", "locks", "--advertise", "[::1]:6379"];
        let node = Launch::in_memory().args(settings).start();
        let mut client = node.client();
        assert_eq!(
            client.say("SENTINEL GET-MASTER-ADDR-BY-NAME locks"),
            r#"["::1", "6379"]"#
        );
        assert_eq!(client.say("SENTINEL SENTINELS locks"), "[]");
        assert!(client.say("SENTINEL CKQUORUM locks").starts_with("+OK"));
        assert_eq!(client.say(GET_MASTER), "nil");
        assert_eq!(
            client.say("SENTINEL MASTER other"),
            "-ERR No such master with that name"
        );
        assert!(
            client
                .say("SENTINEL MASTER")
                .starts_with("-ERR wrong number of arguments")
        );
        client.call("HELLO 3");
        assert!(
            client
                .say("SENTINEL MASTER locks")
                .starts_with(r#"{"name": "locks", "ip": "::1""#)
        );

        let exposed = Launch::in_memory().args(["--sentinel-listen", "0.0.0.0:0"]);
        exposed.run_to_end().expect_failure(&["plain text"]);
    });
}

/// A node that is paused twice, by the test and by the host, closes its connections.
mod timed {
    use super::*;

    #[test]
    #[ignore = "needs unshare"]
    fn a_frozen_leader_is_replaced_and_names_its_successor_when_it_resumes() {
        isolated(|| {
            // On a wildcard address, a node is announced under the host of its peer address.
            let mut trio = Trio::form(NODES);
            for id in NODES {
                trio.kill(id);
                let listen = format!("0.0.0.0:{}", trio.resp(id).port());
                trio.spawn_as(id, trio.launch(id).listen(&listen).args(["--insecure"]));
            }
            NODES.into_iter().for_each(|id| trio.wait_until_ready(id));
            let leader = agreed_master(&trio);
            let mut at_leader = trio.client(leader);
            let mut subscribers = [leader, others(leader)[0]].map(|id| subscribe(trio.client(id)));
            trio.pause(leader);
            let new = switched_from(&mut subscribers[1], trio.resp(leader));
            assert_eq!(new, trio.resp(trio.leader_among(&others(leader))));
            trio.resume(leader);
            assert_eq!(switched_from(&mut subscribers[0], trio.resp(leader)), new);
            assert_eq!(at_leader.say(GET_MASTER), address_reply(new));
        });
    }
}
