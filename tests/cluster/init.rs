//! A store on the network, or with a settings file, is created only by `cluster init`.

use std::fs;
use std::net::{SocketAddr, TcpListener};

use tests::clock::{repeat_while, wait_until};
use tests::cluster::{NODES, Trio, free_address, member_arguments};
use tests::{Exit, Launch, Node, http, run_command};

use crate::namespace::isolated;

const ACQUIRE: &str = "SET job me NX PX 600000";
const CONTEND: &str = "SET job you NX PX 600000";

fn on_network(launch: Launch, resp: SocketAddr, admin: SocketAddr) -> Launch {
    let launch = launch.listen(&format!("0.0.0.0:{}", resp.port()));
    launch.admin(&admin.to_string()).args(["--insecure"])
}

fn init(admin: SocketAddr, arguments: &[&str]) -> Exit {
    let admin = format!("http://{admin}");
    run_command([&["cluster", "init", "--admin", &admin][..], arguments].concat())
}

#[track_caller]
fn expect_init(admin: SocketAddr, hold_off: &str, outcome: &str) {
    let exit = repeat_while(Exit::says_try_again, || init(admin, &["--hold-off", hold_off]));
    exit.expect_clean();
    assert!(exit.stdout.contains(outcome), "{exit:#?}");
}

/// Expects a node that is alive and unready, and that says why.
#[track_caller]
fn expect_no_store(node: &Node, admin: SocketAddr) {
    let says_why = |text: &str| text.contains("its mount") && text.contains("cluster init --hold-off");
    wait_until("the node decides", || {
        assert_eq!(node.stdout().text(), "", "the node serves");
        says_why(&node.stderr().text()).then_some(())
    });
    assert_eq!(http::get(admin, "/healthz").status, 200);
    for path in ["/readyz", "/"] {
        let answer = http::get(admin, path);
        assert!(answer.status == 503 && says_why(&answer.body), "{}", answer.body);
    }
}

#[test]
#[ignore = "needs unshare"]
fn a_single_node_grants_no_held_name_after_a_missing_mount() {
    isolated(|| {
        let (root, resp, admin) = (tempfile::tempdir().unwrap(), free_address(), free_address());
        let [data, unmounted] = ["data", "unmounted"].map(|name| root.path().join(name));
        let launch = on_network(Launch::in_directory(&data), resp, admin);
        let mut node = launch.clone().spawn();
        expect_no_store(&node, admin);
        init(admin, &[]).expect_failure(&["--hold-off"]);
        expect_init(admin, "0s", "was created");
        node.wait_until_ready();
        assert_eq!(node.client().say(ACQUIRE), "+OK");
        expect_init(admin, "1h", "already exists");
        assert_eq!(node.client().say("SET other me NX PX 1000"), "+OK");
        node.kill();

        fs::rename(&data, &unmounted).unwrap();
        // The files of the first start do not make a store for the second.
        for _ in 0..2 {
            let node = launch.clone().spawn();
            expect_no_store(&node, admin);
            node.stop();
        }
        fs::remove_dir_all(&data).unwrap();
        fs::rename(&unmounted, &data).unwrap();
        assert_eq!(launch.start().client().say(CONTEND), "nil");
    });
}

#[test]
#[ignore = "needs unshare"]
fn three_emptied_volumes_wait_for_init_and_then_hold_off() {
    isolated(|| {
        let (mut trio, admins) = (Trio::form(NODES), NODES.map(|id| (id, free_address())));
        assert_eq!(trio.client(1).say(ACQUIRE), "+OK");
        for id in NODES {
            trio.kill(id);
            fs::remove_dir_all(trio.directory(id)).unwrap();
        }
        let spawn = |trio: &mut Trio, (id, admin)| {
            trio.spawn_as(id, on_network(trio.launch(id), trio.resp(id), admin));
            expect_no_store(trio.node(id), admin);
        };
        let [first, second, third] = admins;
        spawn(&mut trio, first);
        spawn(&mut trio, second);
        init(first.1, &["--hold-off", "0s"]).expect_failure(&["node 3 does not answer"]);
        spawn(&mut trio, third);
        expect_init(second.1, "10m", "grants nothing for at least 600s");
        for (id, admin) in admins {
            trio.wait_until_ready(id);
            expect_init(admin, "0s", "already exists");
            let reply = trio.client(id).say(ACQUIRE);
            assert!(reply.starts_with("-HOLDOFF "), "{reply}");
        }
    });
}

#[test]
#[ignore = "needs unshare"]
fn memory_and_existing_or_restored_directories_need_no_init() {
    isolated(|| {
        let root = tempfile::tempdir().unwrap();
        let [existing, restored] = ["existing", "restored"].map(|name| root.path().join(name));
        Launch::in_directory(&existing).start().stop();
        let [from, to] = [&existing, &restored].map(|path| path.to_str().unwrap());
        run_command(["restore", from, "--data-dir", to, "--hold-off", "0s"]).expect_clean();
        for launch in [
            Launch::in_memory(),
            Launch::in_directory(&existing),
            Launch::in_directory(&restored),
        ] {
            let node = on_network(launch, free_address(), free_address()).start();
            assert_eq!(node.client().say(ACQUIRE), "+OK");
        }
    });
}

#[test]
fn three_nodes_without_a_member_list_become_one_store() {
    let (mut trio, admins) = (Trio::prepare(), NODES.map(|id| (id, free_address())));
    for (id, admin) in admins {
        let launch = Launch::in_directory(&trio.directory(id))
            .listen(&trio.resp(id).to_string())
            .admin(&admin.to_string())
            .args(member_arguments(id, trio.peer_listener(id)));
        trio.spawn_as(id, launch);
        expect_no_store(trio.node(id), admin);
    }
    expect_init(admins[0].1, "0s", "was created");
    trio.wait_until_ready(1);
    assert_eq!(trio.client(1).say(ACQUIRE), "+OK");
    for id in [2, 3] {
        trio.cluster_command(1, &["add", &trio.named(id)]).expect_clean();
        trio.wait_until_ready(id);
        assert_eq!(trio.client(id).say(CONTEND), "nil");
    }
}

#[test]
fn init_needs_the_current_password() {
    let (root, admin) = (tempfile::tempdir().unwrap(), free_address());
    let [password, revoked] = ["password", "revoked"].map(|name| root.path().join(name));
    fs::write(&password, "first").unwrap();
    let node = Launch::in_directory(&root.path().join("data"))
        .admin(&admin.to_string())
        .args(member_arguments(1, free_address()))
        .args(["--password-file", password.to_str().unwrap()])
        .spawn();
    expect_no_store(&node, admin);
    init(admin, &["--hold-off", "0s"]).expect_failure(&["requires a password"]);
    fs::write(&revoked, "second").unwrap();
    fs::rename(&revoked, &password).unwrap();
    fs::write(&revoked, "first").unwrap();
    node.stderr().wait_for_text("reloaded credentials");
    let [current, revoked] = [&password, &revoked].map(|path| path.to_str().unwrap());
    init(admin, &["--hold-off", "0s", "--password-file", revoked]).expect_failure(&["password is wrong"]);
    expect_no_store(&node, admin);
    init(admin, &["--hold-off", "0s", "--password-file", current]).expect_clean();
}

#[test]
fn a_node_with_join_refuses_init() {
    let (mut trio, admin) = (Trio::prepare(), free_address());
    trio.prepare_joining(4);
    trio.spawn_as(4, trio.launch(4).admin(&admin.to_string()));
    trio.node(4).stderr().wait_for_text("waiting to be added");
    init(admin, &["--hold-off", "0s"]).expect_failure(&["--join", "cluster add"]);
    for path in ["/readyz", "/", "/v1/cluster"] {
        let answer = http::get(admin, path);
        assert!(
            answer.status == 503 && answer.body.contains("cluster add"),
            "{}",
            answer.body
        );
    }
}

#[test]
fn health_shows_what_is_left_of_a_hold_off_and_its_remedy_works() {
    let (root, admin) = (tempfile::tempdir().unwrap(), free_address());
    let create = |directory: &str, hold_off: &str| {
        let mut node = Launch::in_directory(&root.path().join(directory))
            .admin(&admin.to_string())
            .args(member_arguments(1, free_address()))
            .spawn();
        expect_no_store(&node, admin);
        expect_init(admin, hold_off, "was created");
        node.wait_until_ready();
        node
    };
    let health = || {
        let exit = run_command([
            "cluster",
            "health",
            "--wait",
            "20s",
            "--admin",
            &format!("http://{admin}"),
        ]);
        exit.expect_clean();
        exit.stdout
    };

    let node = create("mistyped", "10h");
    let report = health();
    assert!(report.contains("nothing is granted for another"), "{report}");
    assert!(report.contains("repeat `cluster init`"), "{report}");
    let seconds = http::metric(admin, "lease_hold_off_remaining_seconds").unwrap();
    assert!((32_400.0..=36_000.0).contains(&seconds), "{seconds}");
    wait_until("less time is left", || {
        health().contains("another 9h 59m").then_some(())
    });
    node.stop();

    let node = create("emptied", "0s");
    assert!(!health().contains("hold-off"));
    assert_eq!(node.client().say(ACQUIRE), "+OK");
}

#[test]
fn a_node_that_cannot_receive_init_exits() {
    let (data, taken) = (
        tempfile::tempdir().unwrap(),
        TcpListener::bind("127.0.0.1:0").unwrap(),
    );
    let admin = taken.local_addr().unwrap().to_string();
    let launch = Launch::in_directory(data.path()).admin(&admin);
    let exit = launch.args(member_arguments(1, free_address())).run_to_end();
    exit.expect_failure(&["cannot listen on", &admin]);
}
