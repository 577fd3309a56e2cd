use std::net::SocketAddr;

use lease_core::error_chain;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::rewards::tests::Case;
use crate::rewards::tests::read::{check_balances, check_history, check_replays};
use crate::{
    Access, Clock as _, Fence, FenceToken, LeaseName, Ledger, MemoryStore, RewardOutcome, Rewards, Service,
};

const GOLD: [(&str, i64); 1] = [("gold", 500)];

async fn bind(ledger: &Ledger, access: Access) -> Service {
    Service::bind(ledger.clone(), ([127, 0, 0, 1], 0).into(), access)
        .await
        .unwrap()
}

fn open() -> Ledger {
    Ledger::builder(MemoryStore::with_balances())
        .allow_unfenced()
        .open()
}

/// As after a first call, which checks the service's version.
fn checked(ledger: RemoteLedger) -> Rewards<RemoteLedger> {
    ledger.is_current.get_or_init(|| ());
    Rewards::unfenced(ledger)
}

fn at(address: SocketAddr) -> Rewards<RemoteLedger> {
    checked(RemoteLedger::new(format!("http://{address}/")).unwrap())
}

async fn served(ledger: &Ledger) -> Rewards<RemoteLedger> {
    at(bind(ledger, Access::LoopbackOnly).await.spawn())
}

#[tokio::test]
async fn the_cases_hold_through_a_service() {
    for case in Case::all() {
        let ledger = open();
        let (remote, local) = (served(&ledger).await, Rewards::unfenced(ledger.clone()));
        for step in &case.steps {
            step.run(&remote).await;
            let (player, event) = (&step.player, &step.event);
            assert_eq!(
                remote.get(player, event).await.ok(),
                local.get(player, event).await.ok()
            );
        }
        case.check_balances(&ledger).await;
        assert_eq!(
            remote.history(42).await.unwrap(),
            local.history(42).await.unwrap()
        );
    }
}

#[tokio::test]
async fn reads_and_replays_are_the_same_through_a_service() {
    let ledger = open();
    check_replays(&served(&ledger).await, &ledger).await;
    check_history(&served(&open()).await).await;
    check_balances(&served(&open()).await).await;
}

#[tokio::test]
async fn ids_that_a_url_would_change_arrive_as_text() {
    let rewards = served(&open()).await;
    for id in ["a/../b", "a%2Fb", "a+b&c=d?e", "황금"] {
        rewards.grant(42, id, [(id, i64::MAX)]).await.unwrap();
        assert_eq!(rewards.balance(42, id).await.unwrap(), i64::MAX);
        assert_eq!(rewards.void_event(42, id, "test").await.unwrap().balances[id], 0);
    }
}

#[tokio::test]
async fn a_service_refuses_stale_tokens_and_by_default_unfenced_calls() {
    let rewards = served(&Ledger::in_memory()).await;
    let fence = |token| {
        Fence::new(
            LeaseName::new(b"lock\xff").unwrap(),
            FenceToken::new(token).unwrap(),
        )
    };
    assert!(
        rewards
            .grant(42, "first", GOLD)
            .fence(fence(2))
            .await
            .unwrap()
            .fenced
    );
    let late = rewards.grant(42, "late", GOLD).fence(fence(1)).await;
    assert!(matches!(late, Err(RewardError::StaleToken { .. })));
    let unfenced = rewards.grant(42, "late", GOLD).await.unwrap_err();
    assert!(
        !unfenced.is_retryable() && error_chain(&unfenced).contains("unfenced"),
        "{unfenced:?}"
    );
    assert_eq!(rewards.balance(42, "gold").await.unwrap(), 500);
}

#[tokio::test]
async fn a_failure_that_needs_a_repair_is_not_retryable() {
    let full = Ledger::builder(MemoryStore::new().rows_max(1))
        .allow_unfenced()
        .open();
    let error = served(&full).await.grant(42, "welcome", GOLD).await.unwrap_err();
    assert!(!error.is_retryable() && !error.may_have_applied(), "{error:?}");
}

/// Passes one request to the service, and sends `reply` in place of its response.
async fn lose_reply(proxy: TcpListener, service: SocketAddr, reply: &str) {
    let (mut caller, _) = proxy.accept().await.unwrap();
    let (mut response, mut request) = TcpStream::connect(service).await.unwrap().into_split();
    tokio::select! {
        _ = tokio::io::copy(&mut caller, &mut request) => unreachable!("the caller waits"),
        _ = response.read_u8() => caller.write_all(reply.as_bytes()).await.unwrap(),
    }
}

#[tokio::test]
async fn a_lost_reply_is_an_unknown_outcome_and_its_retry_is_a_replay() {
    for reply in [
        "",
        "HTTP/1.1 201 Created\r\ncontent-length: 90\r\n\r\n{",
        "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}",
        "HTTP/1.1 504 Gateway Timeout\r\ncontent-length: 0\r\n\r\n",
    ] {
        let service = bind(&open(), Access::LoopbackOnly).await.spawn();
        let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let grant = at(proxy.local_addr().unwrap()).grant(42, "welcome", GOLD);
        let (lost, ()) = tokio::join!(grant.into_future(), lose_reply(proxy, service, reply));
        let lost = lost.unwrap_err();
        assert!(lost.may_have_applied() && lost.is_retryable(), "{lost:?}");

        let retry = at(service).grant(42, "welcome", GOLD).await.unwrap();
        assert_eq!(retry.outcome, RewardOutcome::Replayed);
        assert_eq!(at(service).balance(42, "gold").await.unwrap(), 500);
    }
}

#[tokio::test]
async fn a_silent_service_times_out_and_a_wrong_path_is_not_a_missing_event() {
    let service = bind(&open(), Access::LoopbackOnly).await;
    let impatient =
        RemoteLedger::builder(format!("http://{}", service.address())).timeout(Duration::from_millis(50));
    let silent = checked(impatient.build().unwrap())
        .grant(42, "welcome", GOLD)
        .await;
    assert!(silent.unwrap_err().may_have_applied());

    let lost = RemoteLedger::new(format!("http://{}/v1", service.spawn())).unwrap();
    assert!(
        !Rewards::unfenced(lost)
            .get(42, "welcome")
            .await
            .unwrap_err()
            .is_retryable()
    );
}

async fn failure_at(url: &str) -> RewardError {
    let rewards = checked(RemoteLedger::new(url).unwrap());
    rewards.grant(42, "welcome", GOLD).await.unwrap_err()
}

async fn assert_needs_a_change(url: &str, cause: &str) {
    let error = failure_at(url).await;
    assert!(
        !error.is_retryable() && error.to_string().contains(cause),
        "{url}: {error}: {error:?}"
    );
}

/// Reads a request, sends `reply`, and returns the open connection.
async fn answer(server: &TcpListener, reply: &str) -> TcpStream {
    let (mut caller, _) = server.accept().await.unwrap();
    while caller.read_u8().await.unwrap() != b'}' {}
    caller.write_all(reply.as_bytes()).await.unwrap();
    caller
}

fn response(status: &str, body: &str) -> String {
    format!(
        "HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    )
}

#[tokio::test]
async fn an_older_service_gets_no_write() {
    let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let ledger = RemoteLedger::new(format!("http://{}", server.local_addr().unwrap()));
    let grant = Rewards::unfenced(ledger.unwrap()).grant(42, "welcome", GOLD);
    let serve = async {
        let (mut caller, _) = server.accept().await.unwrap();
        let first = caller.read_u8().await.unwrap();
        caller
            .write_all(response("200 OK", "{}").as_bytes())
            .await
            .unwrap();
        (first, caller)
    };
    let (refused, (first, _open)) = tokio::join!(grant.into_future(), serve);
    assert_eq!(first, b'G');
    assert!(refused.unwrap_err().to_string().contains("upgrade it"));
}

#[tokio::test]
async fn a_wrong_path_or_scheme_is_named_and_not_retryable() {
    let address = bind(&open(), Access::LoopbackOnly).await.spawn();
    assert_needs_a_change(&format!("http://{address}/v1"), "check the URL").await;
    assert_needs_a_change(&format!("https://{address}"), "http://").await;
}

#[tokio::test]
async fn another_servers_reply_is_retryable_only_if_it_reports_a_passing_failure() {
    for (reply, cause, is_retryable, may_have_applied) in [
        (response("404 Not Found", ""), "404", false, false),
        (response("401 Unauthorized", "who?"), "401", false, false),
        (response("301 Moved Permanently", ""), "301", false, true),
        (response("200 OK", "<html>"), "check the URL", false, true),
        ("-ERR unknown command\r\n".to_owned(), "not HTTP", false, true),
        (response("429 Too Many Requests", ""), "429", true, true),
        (response("502 Bad Gateway", "<html>"), "502", true, true),
    ] {
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", server.local_addr().unwrap());
        let (error, _open) = tokio::join!(failure_at(&url), answer(&server, &reply));
        assert!(error.to_string().contains(cause), "{reply}: {error}");
        assert_eq!(
            (error.is_retryable(), error.may_have_applied()),
            (is_retryable, may_have_applied),
            "{reply}"
        );
    }
}

#[tokio::test]
async fn a_service_that_is_down_is_named_and_retryable() {
    let reserved = tokio::net::TcpSocket::new_v4().unwrap();
    reserved.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let error = failure_at(&format!("http://{}", reserved.local_addr().unwrap())).await;
    assert!(error.is_retryable() && !error.may_have_applied(), "{error:?}");
    assert!(error.to_string().contains("Connection refused"), "{error}");
}

#[tokio::test]
async fn a_connection_is_not_reused_when_the_service_is_about_to_close_it() {
    let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let rewards = at(server.local_addr().unwrap());
    let reply = response("201 Created", r#"{"outcome": "applied", "balances": {}}"#);
    let grant = || rewards.grant(42, "welcome", GOLD).into_future();
    let (first, _idle) = tokio::join!(grant(), answer(&server, &reply));
    first.unwrap();

    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(59)).await;
    tokio::time::resume();
    // Only a new connection gets a reply.
    let second = tokio::time::timeout(DEFAULT_TIMEOUT, async {
        tokio::join!(grant(), answer(&server, &reply))
    });
    second.await.unwrap().0.unwrap();
}

#[tokio::test]
async fn it_needs_the_token_and_checks_the_certificate() {
    let now = std::time::UNIX_EPOCH + Duration::from_millis(crate::clock::SystemClock.now().get());
    let issuer = lease_tls::issue::Issuer::new(lease_tls::issue::Times::beginning(
        now,
        Duration::from_secs(3_600),
    ))
    .unwrap();
    let dir = tempfile::tempdir().unwrap();
    let identity = issuer
        .issue(vec!["127.0.0.1".to_owned()])
        .unwrap()
        .write(dir.path(), "game");
    let tokens = |token: &str| crate::BearerTokens::new(vec![token.to_owned()]);
    let access = Access::Roles {
        operator: tokens("the operator's"),
        application: tokens("secret-비밀"),
    };
    let tls = lease_tls::Server::open(&identity.unwrap()).unwrap();
    let service = Service::bind_tls(open(), ([127, 0, 0, 1], 0).into(), access, tls);
    let address = service.await.unwrap().spawn();

    let builder = || RemoteLedger::builder(format!("https://{address}")).bearer_token("secret-비밀\r\n");
    let trusting = || builder().ca_pem(issuer.certificate());
    for (wrong, cause) in [
        (builder(), "certificate"),
        (trusting().bearer_token("other"), "bearer token"),
    ] {
        let refused = Rewards::unfenced(wrong.build().unwrap())
            .grant(42, "welcome", GOLD)
            .await
            .unwrap_err();
        assert!(
            !refused.may_have_applied() && !refused.is_retryable() && refused.to_string().contains(cause),
            "{refused}: {refused:?}"
        );
    }
    assert_needs_a_change(&format!("http://{address}"), "https://").await;
    let rewards = Rewards::unfenced(trusting().build().unwrap());
    assert_eq!(
        rewards.grant(42, "welcome", GOLD).await.unwrap().balances["gold"],
        500
    );
    assert!(!format!("{rewards:?} {:?}", builder()).contains("secret"));
}

#[test]
fn invalid_settings_are_refused() {
    let valid = || RemoteLedger::builder("http://127.0.0.1:7430");
    let urls = ["", "127.0.0.1:7430", "sled:data"].map(RemoteLedger::builder);
    for builder in urls
        .into_iter()
        .chain([valid().bearer_token("a\nb"), valid().ca_pem("ca.pem")])
    {
        assert!(matches!(builder.build(), Err(RewardError::Invalid { .. })));
    }
}
