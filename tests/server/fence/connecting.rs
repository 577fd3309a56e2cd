//! URLs and connection options.

use std::process::Command;

use tests::clock::wait_until;
use tests::service::Service;
use tests::tunnel::Certificates;
use tests::{Launch, artifact};

use super::run;
use crate::users::{Guarded, usual};

#[test]
fn options_before_the_subcommand_override_the_environment() {
    let (default, chosen) = (Launch::in_memory().start(), Launch::in_memory().start());
    let servers = chosen.resp();
    run(
        &default,
        &format!("--servers {servers} --database 2 lock job --json -- true"),
    )
    .expect_clean();
    run(&chosen, "history job --database 2").expect_clean();
}

#[test]
fn a_url_gives_the_user_password_and_database() {
    let guarded = Guarded::with(&usual());
    let url = format!("redis://ops:ops%2Dpass@{}/3", guarded.node.resp());
    run(
        &guarded.node,
        &format!("acquire job --ttl 10m --owner me --servers {url}"),
    )
    .expect_clean();
    let mut client = guarded.user("ops");
    client.call("SELECT 3");
    assert_eq!(client.say("GET job"), "\"me\"");
    run(&guarded.node, &format!("list --database 1 --servers {url}"))
        .expect_failure(&["different databases"]);
}

#[test]
fn a_missing_password_names_the_option() {
    let guarded = Guarded::with(&usual());
    for line in ["get job", "lock job -- true", "watch job"] {
        run(&guarded.node, line).expect_failure(&["NOAUTH", "--password-file"]);
    }
}

#[test]
fn the_ledger_reaches_its_lease_servers_by_url() {
    let guarded = Guarded::with(&usual());
    let url = format!("redis://ops:ops-pass@{}/3", guarded.node.resp());
    let target = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let target = format!("http://{}/items", target.local_addr().unwrap());
    let ledger = Service::start(
        "memory:",
        &[
            "--target",
            &target,
            "--target-remembers=86400",
            "--publish-guard-name=rewards",
            "--publish-guard",
            &url,
        ],
    );
    let mut client = guarded.user("ops");
    client.call("SELECT 3");
    wait_until("the ledger holds a lease", || {
        (client.say("DBSIZE") != ":0").then_some(())
    });
    assert!(!ledger.said().contains("ops-pass"));
}

#[test]
fn rediss_enables_tls() {
    let certificates = Certificates::new();
    let node = Launch::in_memory().args(certificates.of_node(1)).start();
    let (url, authority) = (format!("rediss://{}", node.resp()), certificates.authority());
    run(
        &node,
        &format!("list --servers {url} --tls-ca {}", authority.display()),
    )
    .expect_clean();
    run(&node, &format!("list --servers {url} --tls=false")).expect_failure(&["conflicts"]);
    let mut by_system = Command::new(artifact::fence_binary());
    by_system
        .env_clear()
        .env("SSL_CERT_FILE", authority)
        .args(["list", "--servers", &url]);
    assert!(by_system.status().unwrap().success());
}

#[test]
fn no_output_contains_the_password_of_a_url() {
    let guarded = Guarded::with(&usual());
    let url = format!("redis://ops:hunter2@{}", guarded.node.resp());
    let (fence, store, ledger) = (
        artifact::fence_binary(),
        artifact::server_binary(),
        artifact::ledger_binary(),
    );
    for (program, line, expected) in [
        (&fence, "list", "WRONGPASS"),
        (&fence, "list --help", "FENCE_SERVERS"),
        (&fence, "list --servers URL/x", "database"),
        (&fence, "URL list", "subcommand"),
        (&fence, "get job URL", "unexpected"),
        (&store, "cluster status --admin URL", "--password-file"),
        (&ledger, "serve --help", "PUBLISH_GUARD"),
    ] {
        let mut command = Command::new(program);
        command.env_clear().env("FENCE_LOG", "trace");
        command
            .env("FENCE_SERVERS", &url)
            .env("REWARD_LEDGER_PUBLISH_GUARD", &url);
        let output = command
            .args(line.replace("URL", &url).split(' '))
            .output()
            .unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(
            text.contains(expected) && !text.contains("hunter2"),
            "{line}: {text}"
        );
    }
}
