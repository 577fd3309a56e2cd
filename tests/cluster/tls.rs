//! Mutual TLS between peers.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;
use std::time::{Duration, UNIX_EPOCH};

use lease_tls::issue::{Issuer, Times};
use tests::clock::wait_until;
use tests::cluster::{NODES, Trio, free_address};
use tests::tunnel::{Certificates, Tunnel};
use tests::{Client, Launch, artifact, http};

const METRIC: &str = "lease_tls_certificate_expiry_timestamp_seconds";

fn until(seconds: u64) -> Times {
    Times::beginning(UNIX_EPOCH, Duration::from_secs(seconds))
}

fn expiry(server: &Tunnel, certificate: &str) -> Option<f64> {
    http::metric(
        server.address(),
        &format!("{METRIC}{{certificate=\"{certificate}\"}}"),
    )
}

/// Forms a cluster in which each node has its own certificate.
fn form(certificates: &Certificates) -> Trio {
    Trio::form_by(NODES, |trio, id| {
        let launch = trio.launch(id).args(certificates.of_node(id));
        trio.spawn_as(id, launch);
    })
}

#[test]
fn a_cluster_forms_over_tls_serves_and_survives_its_leader() {
    let certificates = Certificates::new();
    let mut trio = form(&certificates);
    let authority = certificates.authority();
    let tunnels = NODES.map(|id| Tunnel::to(trio.resp(id), &authority));
    let mut client = Client::connect(tunnels[0].address()).reconnecting();
    assert_eq!(client.say("SET lock:a me NX PX 60000"), "+OK");
    assert_eq!(
        Client::connect(tunnels[1].address())
            .reconnecting()
            .say("GET lock:a"),
        "\"me\""
    );
    let leader = leader(&trio, &certificates);
    let status = Command::new(artifact::server_binary())
        .args(["cluster", "status", "--admin"])
        .arg(format!("https://{}", trio.node(1).admin()))
        .arg("--tls-ca")
        .arg(&authority)
        .output();
    let status = status.unwrap();
    assert!(status.status.success(), "{status:?}");
    trio.kill(leader);
    let other = NODES.iter().position(|id| *id != leader).unwrap();
    let mut client = Client::connect(tunnels[other].address()).reconnecting();
    assert_eq!(client.say("GET lock:a"), "\"me\"");
}

fn leader(trio: &Trio, certificates: &Certificates) -> u64 {
    let admin = Tunnel::to(trio.node(1).admin(), &certificates.authority());
    wait_until("a leader is known", || {
        let status: serde_json::Value =
            serde_json::from_str(&http::get(admin.address(), "/v1/cluster").body).unwrap();
        status.get("leader")?.as_u64()
    })
}

#[test]
fn a_peer_with_the_certificate_of_another_node_or_authority_is_refused_and_the_rest_goes_on() {
    let (certificates, others) = (Certificates::new(), Certificates::new());
    let mut trio = form(&certificates);
    let tunnel = Tunnel::to(trio.resp(1), &certificates.authority());
    let mut client = Client::connect(tunnel.address()).reconnecting();
    trio.take(3).stop();
    for (wrong, said) in [
        (
            certificates.of_node(2),
            "the certificate of node 3 does not match its id",
        ),
        (others.of_node(3), "TLS handshake failed"),
    ] {
        let launch = trio.launch(3).args(wrong);
        trio.spawn_as(3, launch);
        let logged = |ids: &[u64], text: &str| {
            let has_it = |id: &u64| trio.node(*id).stderr().text().contains(text);
            wait_until(text, || ids.iter().any(has_it).then_some(()));
        };
        // Both ends log the reason.
        logged(&[3], said);
        logged(&[1, 2], "peer connection rejected");
        assert_eq!(client.say("SET lock:b me PX 60000"), "+OK");
        trio.kill(3);
    }
    let launch = trio.launch(3).args(certificates.of_node(3));
    trio.spawn_as(3, launch);
    trio.wait_until_ready(3);
}

#[test]
fn clients_and_peers_use_separate_certificates_and_metrics_report_their_expiry() {
    let (private, public) = (Certificates::new(), Issuer::new(until(5_000_000_000)).unwrap());
    let authority = private.folder().join("public-ca.pem");
    std::fs::write(&authority, public.certificate()).unwrap();
    let install = |seconds| {
        let issued = public.issue_for(vec!["127.0.0.1".to_owned()], until(seconds));
        issued.unwrap().write(private.folder(), "public").unwrap()
    };
    let identity = install(4_000_000_000);
    let trio = Trio::form_by(NODES, |trio, id| {
        let peer = private
            .of_node(id)
            .map(|word| word.to_str().unwrap().replace("--tls-", "--peer-tls-"));
        let launch = trio
            .launch(id)
            .args(peer)
            .env("LEASE_STORE_TLS_CERT", &identity.certificate);
        trio.spawn_as(id, launch.env("LEASE_STORE_TLS_KEY", &identity.key));
    });
    let resp = Tunnel::to(trio.resp(1), &authority);
    let mut client = Client::connect(resp.address()).reconnecting();
    assert_eq!(client.say("SET a b"), "+OK");
    let admin = Tunnel::to(trio.node(1).admin(), &authority);
    for (installed, in_use) in [(1_000, 4_000_000_000_u64), (4_100_000_000, 4_100_000_000)] {
        install(installed);
        let metrics = http::get(admin.address(), "/metrics").body;
        assert!(
            metrics.contains(&format!("{METRIC}{{certificate=\"client\"}} {in_use}\n")),
            "{metrics}"
        );
        assert!(
            metrics.contains(&format!("{METRIC}{{certificate=\"peer\"}} ")),
            "{metrics}"
        );
    }
}

#[test]
fn metrics_report_the_expiry_of_the_ca_that_signed_the_peer_certificate() {
    let certificates = Certificates::new();
    let [own, retired, other] =
        [4_000_000_000, 1_000, 3_900_000_000].map(|end| Issuer::new(until(end)).unwrap());
    let renewed = Issuer::from_key(&own.key(), until(4_100_000_000)).unwrap();
    let names = vec!["127.0.0.1".to_owned(), lease_tls::node_name(1)];
    let issued = own.issue_for(names, until(5_000_000_000)).unwrap();
    issued.write(certificates.folder(), "node-1").unwrap();
    let install = |bundle: &[&Issuer]| {
        let bundle: String = bundle.iter().map(|issuer| issuer.certificate()).collect();
        std::fs::write(certificates.authority(), bundle).unwrap();
    };
    let start = || {
        let data = tempfile::tempdir().unwrap();
        let launch = Launch::on_new_store(data.path()).args(certificates.of_node(1));
        (
            launch
                .args(["--peer-listen", &free_address().to_string()])
                .start(),
            data,
        )
    };
    let trusted = certificates.folder().join("client-ca.pem");
    std::fs::write(&trusted, own.certificate()).unwrap();
    install(&[&retired, &own]);
    let (node, _data) = start();
    let admin = Tunnel::to(node.admin(), &trusted);
    assert_eq!(
        [expiry(&admin, "peer"), expiry(&admin, "ca")],
        [Some(5e9), Some(4e9)]
    );
    install(&[&own, &renewed]);
    assert_eq!(expiry(&admin, "ca"), Some(4.1e9));
    // A bundle of only the other nodes' CAs.
    install(&[&other]);
    let (node, _data) = start();
    assert_eq!(expiry(&Tunnel::to(node.admin(), &trusted), "ca"), Some(3.9e9));
}

#[test]
fn both_servers_keep_their_certificate_over_an_expired_one_and_retry_an_unreadable_key() {
    // Root could read the key whatever its mode.
    const UNPRIVILEGED: &str =
        r#"[ "$(id -u)" != 0 ] || exec setpriv --bounding-set=-dac_override,-dac_read_search "$0" "$@""#;
    let (certificates, issuer) = (Certificates::new(), Issuer::new(until(5_000_000_000)).unwrap());
    std::fs::write(certificates.authority(), issuer.certificate()).unwrap();
    let install = |seconds| {
        let names = vec!["127.0.0.1".to_owned(), lease_tls::node_name(1)];
        let issued = issuer.issue_for(names, until(seconds)).unwrap();
        issued.write(certificates.folder(), "node-1").unwrap()
    };
    install(4_000_000_000);
    let (data, address, files) = (
        tempfile::tempdir().unwrap(),
        free_address(),
        certificates.of_node(1),
    );
    let launch = Launch::on_new_store(data.path()).args(["--peer-listen", &free_address().to_string()]);
    let node = launch.args(&files).shell(UNPRIVILEGED).start();
    let launch = Launch::ledger(&address.to_string()).args(files.iter().take(4));
    let ledger = launch.shell(UNPRIVILEGED).spawn();
    ledger.stdout().wait_for_text("ready");
    // Each scrape is a new handshake.
    let [admin, service] =
        [node.admin(), address].map(|server| Tunnel::to(server, &certificates.authority()));
    let in_use = || {
        [
            expiry(&admin, "client"),
            expiry(&admin, "peer"),
            expiry(&service, "client"),
        ]
    };
    let expect_logged = |words| {
        for server in [&node, &ledger] {
            server.stderr().wait_for_text(words);
        }
    };
    install(1_000);
    assert_eq!(in_use(), [Some(4e9); 3]);
    expect_logged("the certificate expired at");
    let key = install(4_100_000_000).key;
    std::fs::set_permissions(&key, Permissions::from_mode(0o000)).unwrap();
    assert_eq!(in_use(), [Some(4e9); 3]);
    expect_logged("Permission denied");
    std::fs::set_permissions(&key, Permissions::from_mode(0o600)).unwrap();
    assert_eq!(in_use(), [Some(4.1e9); 3]);
}
