//! Peers that show each other who they are.

use std::process::Command;
use std::time::{Duration, UNIX_EPOCH};

use lease_tls::issue::{Issuer, Times};
use tests::clock::wait_until;
use tests::tunnel::{Certificates, Tunnel};
use tests::{Client, artifact, http};

use crate::trio::{NODES, Trio};

/// Three nodes, each with the certificate of the node that `certificate` gives.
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
    let mut client = Client::connect(tunnels[0].address());
    assert_eq!(client.say("SET lock:a me NX PX 60000"), "+OK");
    assert_eq!(Client::connect(tunnels[1].address()).say("GET lock:a"), "\"me\"");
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
    let mut client = Client::connect(tunnels[other].address());
    wait_until("the others go on", || {
        (client.say("GET lock:a") == "\"me\"").then_some(())
    });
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
    let mut client = Client::connect(tunnel.address());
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
        let told = |id| {
            wait_until(said, || {
                trio.node(id).stderr().text().contains(said).then_some(())
            });
        };
        // Both ends say why.
        told(3);
        assert!([1, 2].iter().any(|id| {
            trio.node(*id)
                .stderr()
                .text()
                .contains("peer connection rejected")
        }));
        assert_eq!(client.say("SET lock:b me PX 60000"), "+OK");
        trio.kill(3);
    }
    let launch = trio.launch(3).args(certificates.of_node(3));
    trio.spawn_as(3, launch);
    trio.wait_until_ready(3);
}

#[test]
fn clients_and_peers_use_separate_certificates_and_metrics_report_their_expiry() {
    const METRIC: &str = "lease_tls_certificate_expiry_timestamp_seconds";
    let until = |seconds| Times::beginning(UNIX_EPOCH, Duration::from_secs(seconds));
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
    let mut client = Client::connect(resp.address());
    wait_until("a write", || (client.say("SET a b") == "+OK").then_some(()));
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
