//! The authentication timeout, `CLIENT LIST` and `CLIENT KILL`.

use tests::clock::wait_until;
use tests::{Launch, http};

use crate::users::Guarded;

#[test]
fn connections_that_do_not_authenticate_lose_their_slots() {
    let password = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&password, "s3cret").unwrap();
    let open = Launch::in_memory()
        .env("LEASE_STORE_AUTH_TIMEOUT", "5s")
        .args(["--max-connections", "5"]);
    let node = open
        .clone()
        .env("LEASE_STORE_PASSWORD_FILE", password.path())
        .start();
    let open = open.start();
    let mut needs_no_password = open.client();
    let [mut good, mut reset, silent, mut partial, mut chatty] = [(); 5].map(|()| node.client());
    assert_eq!(good.say("AUTH s3cret"), "+OK");
    assert_eq!(reset.say("AUTH s3cret"), "+OK");
    assert_eq!(reset.say("RESET"), "+RESET");
    partial.send_raw(b"*2\r\n$4\r\nAU");
    wait_until("wrong passwords do not extend the deadline", || {
        chatty.try_call(&["AUTH", "wrong"]).err()
    });
    for mut closed in [reset, silent, partial] {
        closed.expect_end();
    }
    assert_eq!(good.say("PING"), "+PONG");
    assert_eq!(needs_no_password.say("PING"), "+PONG");
    assert_eq!(node.client().say("AUTH s3cret"), "+OK");
}

#[test]
fn client_kill_closes_idle_waiting_and_subscribed_clients() {
    let node = Launch::in_memory().start();
    let [mut admin, mut holder, mut waiter, mut subscriber] = [(); 4].map(|()| node.client());
    holder.call("CLIENT SETNAME worker");
    holder.call("SET lock me NX");
    subscriber.call("SUBSCRIBE news");
    waiter.send("LEASE.ACQUIRE lock w 1000 WAIT 60000");
    let waiters = |count| (http::metric(node.admin(), "lease_waiters")? == count).then_some(());
    wait_until("one waits", || waiters(1.0));
    let address = holder.socket().local_addr().unwrap();
    let list = admin.say("CLIENT LIST");
    let named = format!("id=2 addr={address} laddr={} name=worker ", node.resp());
    for part in [&named, "flags=b db=0 cmd=lease.acquire user=default", "flags=P"] {
        assert!(list.contains(part), "{list}");
    }
    assert_eq!(admin.say("CLIENT LIST ID 2 3 99").matches("laddr").count(), 2);
    assert_eq!(admin.say("CLIENT KILL ID 3 MAXAGE 3600"), ":0");
    assert_eq!(admin.say("CLIENT KILL ID 3"), ":1");
    assert_eq!(admin.say("CLIENT KILL TYPE pubsub"), ":1");
    assert_eq!(admin.say(&format!("CLIENT KILL {address}")), "+OK");
    for mut killed in [holder, waiter, subscriber] {
        killed.expect_end();
    }
    wait_until("the waiter has left the queue", || waiters(0.0));
    assert_eq!(admin.say("GET lock"), "\"me\"");
    assert_eq!(admin.say("CLIENT KILL USER default"), ":0");
    assert_eq!(admin.say("CLIENT KILL USER default SKIPME no"), ":1");
    admin.expect_end();
}

#[test]
fn bad_client_arguments_get_the_errors_of_redis() {
    let node = Launch::in_memory().start();
    let mut client = node.client();
    for (arguments, error) in [
        ("LIST TYPE x", "Unknown client type 'x'"),
        ("LIST ID x", "Invalid client ID"),
        ("LIST ID", "syntax error"),
        ("KILL", "wrong number of arguments for 'client|kill' command"),
        ("KILL nowhere", "No such client"),
        ("KILL ID 0", "client-id should be greater than 0"),
        ("KILL SKIPME x", "syntax error"),
        ("KILL ID 1 x", "syntax error"),
    ] {
        assert_eq!(
            client.say(&format!("CLIENT {arguments}")),
            format!("-ERR {error}")
        );
    }
}

#[test]
fn only_administrators_list_and_kill_clients() {
    let guarded =
        Guarded::with("user worker on nopass ~* &* +@read\nuser operator on nopass ~* &* +@admin\n");
    let mut worker = guarded.user("worker");
    for command in ["CLIENT LIST", "client kill TYPE normal"] {
        assert!(worker.say(command).starts_with("-NOPERM"));
        assert!(guarded.node.client().say(command).starts_with("-NOAUTH"));
    }
    assert!(worker.say("CLIENT INFO").contains("user=worker"));
    assert_eq!(guarded.user("operator").say("CLIENT KILL USER worker"), ":1");
    worker.expect_end();
}
