//! The dashboard at `/` of the admin address, and its data. `tests/browser` tests it in a browser.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;

use rustix::process::Signal;
use serde_json::{Value, json};
use tests::clock::SOON;
use tests::http::Events;
use tests::{Launch, http};

use crate::users::{Guarded, usual};

#[test]
fn the_page_stands_alone_and_runs_no_script_but_its_own() {
    let node = Launch::in_memory().start();
    let (page, again) = (http::get(node.admin(), "/"), http::get(node.admin(), "/"));
    assert_eq!(page.status, 200);
    assert_eq!(page.header("content-type"), Some("text/html; charset=utf-8"));
    let policy = page.header("content-security-policy").unwrap();
    assert!(
        policy.starts_with("default-src 'none'; script-src 'nonce-"),
        "{policy}"
    );
    assert_ne!(Some(policy), again.header("content-security-policy"));
    let nonce = policy
        .split('\'')
        .find_map(|word| word.strip_prefix("nonce-"))
        .unwrap();
    assert!(page.body.contains(&format!("<script nonce=\"{nonce}\">")));
    for elsewhere in [
        "https://",
        "<script src",
        "@import",
        "url(",
        "{nonce}",
        "{style}",
        "{script}",
    ] {
        assert!(!page.body.contains(elsewhere), "{elsewhere}");
    }
    node.stop();
}

#[test]
fn it_shows_what_is_held_and_ends_the_grant_that_was_seen() {
    let node = Launch::in_memory().start();
    let (mut client, mut heir) = (node.client(), node.client());
    assert!(
        client
            .say("LEASE.ACQUIRE reward:1 first 60000")
            .starts_with("[\"granted\"")
    );
    assert_eq!(client.say("SET other x"), "+OK");
    heir.send("LEASE.ACQUIRE reward:1 second 60000 WAIT 60000");

    let mut events = Events::listen(node.admin(), "/v1/live?prefix=rew").unwrap();
    let mut live = || -> Value { serde_json::from_str(&events.next_data().unwrap()).unwrap() };
    let told = loop {
        let told = live();
        if told["waiting"] == 1 {
            break told;
        }
    };
    assert_eq!(
        (&told["proven"], &told["held"]),
        (&json!(true), &json!(2)),
        "{told}"
    );
    let [lease] = told["leases"].as_array().unwrap().as_slice() else {
        panic!("{told}");
    };
    assert_eq!(
        (&lease["name"], &lease["owner"]),
        (&json!("reward:1"), &json!("first"))
    );
    assert_eq!(lease["waiters"], 1);

    let force = |token: &Value, reason: &str| {
        let body = json!({ "name": "reward:1", "token": token, "reason": reason });
        let request = http::Request::new("POST", "/v1/force").json(body);
        request.send(node.admin()).unwrap().status
    };
    assert_eq!(force(&lease["token"], "  "), 400, "a reason is needed");
    assert_eq!(force(&lease["token"], "it hangs"), 204);
    let granted = heir.hear();
    assert!(granted.starts_with("[\"granted\""), "{granted}");
    assert_eq!(
        force(&lease["token"], "it hangs"),
        409,
        "the next holder is not meant"
    );
    let log = tests::clock::wait_until("the audit line", || {
        Some(node.stderr().text()).filter(|log| log.contains("it hangs"))
    });
    let forced = log
        .lines()
        .find(|line| line.contains("lease force-released"))
        .unwrap();
    assert!(
        forced.contains("it hangs") && forced.contains("reward:1"),
        "{forced}"
    );

    let history =
        http::Request::new("GET", "/v1/history?name=reward:1").header("content-type", "application/json");
    let history: Value = serde_json::from_str(&history.send(node.admin()).unwrap().body).unwrap();
    let events = history["events"].as_array().unwrap();
    assert_eq!(events.len(), 3, "{history}");
    assert_eq!(
        (&events[1]["reason"], &events[1]["words"]),
        (&json!("forced"), &json!("it hangs"))
    );
    node.stop();
}

#[test]
fn a_history_has_what_a_force_would_end() {
    let node = Launch::in_memory().start();
    let mut client = node.client();
    client.say("HSET lock mode read alice 2");
    client.say("ZADD permits 1.5 alice");
    client.say("LEASE.LOCK 1 shared alice 600000 r SHARED");
    let history = |name: &str| -> Value {
        let path = format!("/v1/history?name={name}");
        let request = http::Request::new("GET", &path).header("content-type", "application/json");
        serde_json::from_str(&request.send(node.admin()).unwrap().body).unwrap()
    };
    let contents = |name| {
        let history = history(name);
        json!([history["type"], history["member_count"], history["members"]])
    };
    let fields = json!([{"name": "alice", "value": "2"}, {"name": "mode", "value": "read"}]);
    assert_eq!(contents("lock"), json!(["hash", 2, fields]));
    assert_eq!(
        contents("permits"),
        json!(["zset", 1, [{"name": "alice", "value": "1.5"}]])
    );
    assert_eq!(contents("shared"), json!(["shared", 0, []]));
    let holder = &history("shared")["co_holders"][0];
    assert!(
        holder["owner"] == "alice" && holder["remaining_ms"].is_u64(),
        "{holder}"
    );
}

/// The dashboard reads the store 10,000 records at a time.
#[test]
fn a_list_is_complete_behind_any_number_of_other_leases() {
    let node = Launch::in_memory().start();
    let (mut client, mut batches) = (node.client(), 0);
    for (members, thousands) in (1..).zip([0, 12, 120, 410]) {
        for batch in batches..thousands {
            let pairs = Vec::from_iter((0..1_000).map(|number| format!("other:{batch}:{number} x")));
            assert_eq!(client.say(&format!("MSET {}", pairs.join(" "))), "+OK");
        }
        batches = thousands;
        assert_eq!(client.say(&format!("SET member:{members} x")), "+OK");
        let mut events = Events::listen(node.admin(), "/v1/live?prefix=member:").unwrap();
        let live: Value = serde_json::from_str(&events.next_data().unwrap()).unwrap();
        assert_eq!(live["leases"].as_array().unwrap().len(), members, "{live}");
        assert_eq!(live["more"], false, "{live}");
    }
}

#[test]
fn a_field_that_has_left_a_hash_is_not_held() {
    let node = Launch::in_memory().start();
    let mut client = node.client();
    client.say("HSET lock alice 1 bob 1");
    client.say("HDEL lock bob");
    let request =
        http::Request::new("GET", "/v1/history?name=lock").header("content-type", "application/json");
    let history: Value = serde_json::from_str(&request.send(node.admin()).unwrap().body).unwrap();
    let events = history["events"].as_array().unwrap().iter();
    let held = events.filter(|event| event["held"] == true);
    assert_eq!(Vec::from_iter(held.map(|event| &event["owner"])), ["alice"]);
}

#[test]
fn what_tells_of_leases_asks_as_a_change_does() {
    let node = Launch::in_memory().start();
    for path in ["/v1/live", "/v1/history?name=a"] {
        assert_eq!(
            http::get(node.admin(), path).status,
            415,
            "a foreign page can send this"
        );
    }
    let long = format!("/v1/history?name={}", "n".repeat(2_000));
    for path in [
        "/v1/history",
        "/v1/history?name_hex=0",
        "/v1/history?database=99&name=a",
        &long,
    ] {
        let request = http::Request::new("GET", path).header("content-type", "application/json");
        assert_eq!(request.send(node.admin()).unwrap().status, 400, "{path}");
    }
    node.stop();
}

#[test]
fn a_user_ends_a_lease_if_force_is_among_its_groups() {
    let guarded = Guarded::with(&usual());
    let mut worker = guarded.user("worker");
    let granted = worker.say("LEASE.ACQUIRE lock:reward:1 me 60000");
    assert!(granted.contains("granted"), "{granted}");

    let ask = |user: &str, request: http::Request<'_>| {
        let request = request.header("authorization", format!("Bearer {user}-pass"));
        let answer = request.send(guarded.node.admin()).unwrap();
        (answer.status, answer.body)
    };
    let history = |path: &'static str| {
        let request = http::Request::new("GET", path).header("content-type", "application/json");
        ask("worker", request)
    };
    let (status, told) = history("/v1/history?name=lock:reward:1");
    assert_eq!(status, 200, "{told}");
    let told: Value = serde_json::from_str(&told).unwrap();
    let token = &told["events"][0]["token"];
    let body = json!({ "name": "lock:reward:1", "token": token, "reason": "it hangs" });
    let force = || http::Request::new("POST", "/v1/force").json(&body);
    let transfer = http::Request::new("POST", "/v1/cluster/transfer").json(r#"{"to": 2}"#);
    for ((status, problem), why) in [
        (history("/v1/history?name=other"), "has no access to this name"),
        (ask("looker", force()), "it requires +@force"),
        (ask("worker", force()), "it requires +@force"),
        (ask("oncall", transfer), "it requires +@admin"),
    ] {
        assert!(status == 403 && problem.contains(why), "{status} {problem}");
    }
    assert_eq!(ask("oncall", force()).0, 204);
    assert_eq!(worker.say("LEASE.GET lock:reward:1"), "nil");
    guarded.wait_for_log("lease force-released user=\"oncall\"");
}

#[test]
fn a_user_sees_its_permitted_names_until_its_password_is_removed() {
    let guarded = Guarded::with(&usual());
    let mut ops = guarded.user("ops");
    for name in ["order:1", "lock:reward:1"] {
        let granted = ops.say(&format!("LEASE.ACQUIRE {name} me 60000"));
        assert!(granted.contains("granted"), "{granted}");
    }
    let mut socket = TcpStream::connect(guarded.node.admin()).unwrap();
    socket.set_read_timeout(Some(SOON)).unwrap();
    let head = "host: localhost\r\ncontent-type: application/json\r\nauthorization: Bearer worker-pass";
    write!(socket, "GET /v1/live HTTP/1.0\r\n{head}\r\n\r\n").unwrap();
    let mut lines = BufReader::new(socket).lines().map(Result::unwrap);
    let live = lines.find_map(|line| line.strip_prefix("data:").map(str::to_owned));
    let live: Value = serde_json::from_str(&live.unwrap()).unwrap();
    let [lease] = live["leases"].as_array().unwrap().as_slice() else {
        panic!("{live}");
    };
    assert_eq!(lease["name"], "lock:reward:1");

    std::fs::write(&guarded.file, "").unwrap();
    guarded.node.signal(Signal::HUP);
    // Until the stream ends.
    lines.for_each(drop);
}
