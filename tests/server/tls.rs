//! TLS between clients and a node: encryption, refused clients, and certificate changes while the node serves.

use std::process::Command;
use std::time::{Duration, SystemTime};

use fence_client::{ConnectError, FenceClient, Roots, ShortDurations as _};
use lease_core::error_chain;
use lease_tls::Identity;
use lease_tls::issue::{Issuer, Times};
use tests::clock::wait_until;
use tests::tunnel::{Certificates, Tunnel};
use tests::{Client, Exit, Launch, Node, http, run_command};

const DAY: Duration = Duration::from_secs(86_400);

fn encrypted(certificates: &Certificates) -> Node {
    Launch::in_memory().args(certificates.of_node(1)).start()
}

fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Runtime::new().unwrap()
}

async fn connect(node: &Node, authority: &std::path::Path) -> Result<FenceClient, ConnectError> {
    let authority = Roots::File(authority.to_owned());
    let builder = FenceClient::builder().tls(authority);
    builder.connect(&node.resp().to_string()).await
}

#[test]
fn clients_and_http_speak_tls_and_plain_text_gets_an_error() {
    let certificates = Certificates::new();
    let node = encrypted(&certificates);
    assert!(node.ready().line.contains("admin=https://"));
    let resp = Tunnel::to(node.resp(), &certificates.authority());
    let mut client = Client::connect(resp.address());
    assert_eq!(client.say("SET a b NX PX 30000"), "+OK");
    // A reply that is larger than the TLS buffer, and than one write.
    let long = vec![b'x'; 900_000];
    client.call_args(&[&b"SET"[..], b"long", &long]);
    assert_eq!(client.call("GET long"), lease_core::wire::Reply::bulk(&long));
    let admin = Tunnel::to(node.admin(), &certificates.authority());
    assert_eq!(http::get(admin.address(), "/readyz").status, 200);
    let mut plain = node.client();
    assert!(plain.say("PING").starts_with("-ERR this port requires TLS"));
    plain.expect_end();
    let refused = http::Request::new("GET", "/readyz").send(node.admin());
    assert!(refused.is_err(), "{refused:?}");
    node.stop();
}

#[test]
fn a_command_reads_a_valid_ca_bundle_without_a_warning() {
    let certificates = Certificates::new();
    let node = encrypted(&certificates);
    let (admin, authority) = (node.admin().to_string(), certificates.authority());
    let authority = authority.to_str().unwrap();
    let status = run_command(["cluster", "status", "--admin", &admin, "--tls-ca", authority]);
    assert_eq!(status.stderr, "");
    status.expect_clean();
    node.stop();
}

#[test]
fn the_client_library_holds_a_lease_over_tls() {
    let certificates = Certificates::new();
    let node = encrypted(&certificates);
    runtime().block_on(async {
        let client = connect(&node, &certificates.authority()).await.unwrap();
        let lease = client.lease("lock:tls").ttl(6.secs()).acquire().await.unwrap();
        // Outlast the TTL by renewals, which use a separate connection.
        tokio::time::timeout(7.secs(), lease.lost()).await.unwrap_err();
        let seen = async || client.get("lock:tls").await.unwrap().unwrap();
        while seen().await.held_for_ms < 7_000 {}
        let waiting = client.lease("lock:tls").wait(10.secs()).acquire();
        let released = async {
            while seen().await.waiters == 0 {}
            lease.release().await.unwrap();
        };
        let (next, ()) = tokio::join!(waiting, released);
        next.unwrap().release().await.unwrap();
    });
    node.stop();
}

#[test]
#[expect(clippy::disallowed_methods, reason = "certificates hold by the wall clock")]
fn a_certificate_that_is_not_believed_is_refused_with_the_reason_and_nobody_else_notices() {
    let (certificates, others) = (Certificates::new(), Certificates::new());
    let node = encrypted(&certificates);
    let tunnel = Tunnel::to(node.resp(), &certificates.authority());
    let mut friend = Client::connect(tunnel.address());
    assert_eq!(friend.say("PING"), "+PONG");
    let runtime = runtime();
    let refused = runtime.block_on(connect(&node, &others.authority())).unwrap_err();
    assert!(
        error_chain(&refused).contains("unknown CA"),
        "{}",
        error_chain(&refused)
    );
    wait_until("it is said", || {
        node.stderr()
            .text()
            .contains("client connection rejected")
            .then_some(())
    });
    // An expired certificate does not replace the valid one.
    let issuer = Issuer::new(Times::beginning(SystemTime::now(), DAY)).unwrap();
    std::fs::write(others.authority(), issuer.certificate()).unwrap();
    let last_year = Times::beginning(SystemTime::now() - 365 * DAY, DAY);
    let expired = issuer.issue_for(vec!["127.0.0.1".to_owned()], last_year);
    expired.unwrap().write(certificates.folder(), "node-1").unwrap();
    runtime
        .block_on(connect(&node, &certificates.authority()))
        .unwrap();
    wait_until("the expiry is logged", || {
        node.stderr()
            .text()
            .contains("node-1.pem: the certificate expired at")
            .then_some(())
    });
    let restarted = encrypted(&certificates);
    let refused = runtime
        .block_on(connect(&restarted, &others.authority()))
        .unwrap_err();
    assert!(
        error_chain(&refused).contains("expired"),
        "{}",
        error_chain(&refused)
    );
    assert_eq!(friend.say("PING"), "+PONG", "who is connected stays so");
    node.stop();
}

#[test]
#[expect(clippy::disallowed_methods, reason = "certificates hold by the wall clock")]
fn a_renewed_certificate_is_shown_without_a_restart() {
    let (certificates, next) = (Certificates::new(), Certificates::new());
    let node = encrypted(&certificates);
    let issuer = Issuer::new(Times::beginning(SystemTime::now(), DAY)).unwrap();
    std::fs::write(next.authority(), issuer.certificate()).unwrap();
    let renewed = issuer.issue(vec!["127.0.0.1".to_owned()]).unwrap();
    renewed.write(certificates.folder(), "node-1").unwrap();
    let runtime = runtime();
    runtime.block_on(connect(&node, &next.authority())).unwrap();
    let refused = runtime.block_on(connect(&node, &certificates.authority()));
    assert!(refused.is_err(), "the old one is not shown any more");
    std::fs::write(certificates.folder().join("node-1.key"), "half of a key").unwrap();
    runtime.block_on(connect(&node, &next.authority())).unwrap();
    wait_until("it is said", || {
        node.stderr()
            .text()
            .contains("keeping the previous certificates")
            .then_some(())
    });
    node.stop();
}

#[test]
fn files_that_are_no_certificate_end_the_start_and_are_named() {
    let certificates = Certificates::new();
    let mut arguments = certificates.of_node(1);
    arguments[3] = certificates.authority().into_os_string();
    let exit = Launch::in_memory().args(&arguments).run_to_end();
    exit.expect_failure(&["ca.pem", "private key"]);
    let exit = Launch::in_memory().args(&arguments[..2]).run_to_end();
    exit.expect_failure(&["--tls-key"]);
}

#[test]
fn certificates_are_made_once_and_their_keys_are_their_owners() {
    use std::os::unix::fs::PermissionsExt as _;

    let certificates = Certificates::new();
    let key = certificates.folder().join("node-2.key").metadata().unwrap();
    assert_eq!(key.permissions().mode() & 0o777, 0o600);
    let mut again = Command::new(tests::artifact::server_binary());
    let again = again
        .args(["certs", "--dir"])
        .arg(certificates.folder())
        .output()
        .unwrap();
    assert!(!again.status.success());
    assert!(
        String::from_utf8(again.stderr)
            .unwrap()
            .contains("already exists")
    );
}

/// The expiry of the certificate that `certs` wrote for node 1, and that of its CA.
fn expiries(certificates: &Certificates) -> (SystemTime, SystemTime) {
    let identity = Identity {
        certificate: certificates.folder().join("node-1.pem"),
        key: certificates.folder().join("node-1.key"),
    };
    let node = lease_tls::Node::open(1, &identity, &certificates.authority()).unwrap();
    let metric = lease_tls::expiry_metric(None, Some(&node));
    let seconds = metric.split_once("\"ca\"} ").unwrap().1.trim().parse().unwrap();
    (
        node.expires_at().unwrap(),
        SystemTime::UNIX_EPOCH + Duration::from_secs(seconds),
    )
}

fn renew(certificates: &Certificates, days: &str) -> Exit {
    let dir = certificates.folder().to_str().unwrap();
    run_command(["certs", "--dir", dir, "--node", "1", "--days", days])
}

#[test]
fn the_ca_outlasts_its_certificates_and_caps_a_renewal() {
    let (certificates, others) = (Certificates::new(), Certificates::new());
    let (node_end, ca_end) = expiries(&certificates);
    assert_eq!(ca_end, node_end + 3_650 * DAY);

    // As during a replacement of the CA, the file has another one too.
    let bundle = [&others, &certificates].map(|it| std::fs::read(it.authority()).unwrap());
    std::fs::write(certificates.authority(), bundle.concat()).unwrap();
    let exit = renew(&certificates, "1000");
    exit.expect_clean();
    assert!(!exit.stdout.contains("replace the CA"), "{exit:?}");
    assert!((node_end + 270 * DAY..node_end + 271 * DAY).contains(&expiries(&certificates).0));

    let exit = renew(&certificates, "10000");
    assert_eq!(expiries(&certificates), (ca_end, ca_end));
    assert!(exit.stdout.contains("replace the CA"), "{exit:?}");
}

#[test]
fn an_expired_or_foreign_ca_renews_nothing() {
    let certificates = Certificates::new();
    let certificate = || std::fs::read(certificates.folder().join("node-1.pem")).unwrap();
    let before = certificate();
    let expired = Issuer::new(Times::beginning(SystemTime::UNIX_EPOCH, DAY)).unwrap();
    std::fs::write(certificates.folder().join("private/ca.key"), expired.key()).unwrap();
    renew(&certificates, "1").expect_failure(&["ca.pem", "belongs to the CA's key"]);
    std::fs::write(certificates.authority(), expired.certificate()).unwrap();
    renew(&certificates, "1").expect_failure(&["expired at 1970-01-02", "replace the CA"]);
    assert_eq!(certificate(), before);
}

#[test]
fn a_ca_makes_an_admin_address_without_a_scheme_use_tls() {
    let certificates = Certificates::new();
    let node = encrypted(&certificates);
    let (admin, authority) = (node.admin().to_string(), certificates.authority());
    let authority = authority.to_str().unwrap();
    run_command(["cluster", "status", "--admin", &admin, "--tls-ca", authority]).expect_clean();
}
