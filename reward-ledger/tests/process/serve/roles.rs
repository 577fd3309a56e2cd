//! The tokens of applications and of support staff do less than the operator's, and the operator's actions are logged.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};

use reward_ledger::{Access, BearerTokens, Ledger, MemoryStore, Service, ServiceError};
use serde_json::{Value, json};

use crate::frameworks::{Logged, eventually};
use crate::own_network::{self, REMOTE};
use crate::payments::contradictions::is_conflict;
use crate::program::{Serving, program, run};
use crate::reverse::{command, gold};
use crate::stores::on_each_store;
use crate::{EVENT, body, done};

const OPERATOR: &str = "the-token-of-the-operator";
const APPLICATION: &str = "the-token-of-the-game-servers";
const SUPPORT: &str = "the-token-of-the-support-staff";
const APPLICATION_ROUTES: &[&str] = &[
    "POST /v1/bundles",
    "POST /v1/claims",
    "POST /v1/claims/batch",
    "GET /v1/claims/player_id/reward_event_id",
    "POST /v1/claims/player_id/reward_event_id/void",
    "POST /v1/fences",
    "GET /v1/fences/resource",
    "POST /v1/grants",
    "GET /v1/known/items",
    "POST /v1/known/players",
    "POST /v1/partial-refunds",
    "GET /v1/payments",
    "POST /v1/payments",
    "GET /v1/payments/order_id",
    "POST /v1/payments/order_id/attempt_id/report",
    "GET /v1/players/player_id/balances",
    "GET /v1/players/player_id/balances/item",
    "GET /v1/players/player_id/history",
    "GET /v1/players/player_id/totals",
    "POST /v1/purchases",
    "GET /v1/purchases/source_key",
    "POST /v1/refunds",
    "POST /v1/refunds/retry",
    "GET /v1/rewards",
    "GET /v1/rewards/player_id/reward_event_id",
    "POST /v1/rewards/player_id/reward_event_id/void",
    "GET /v1/settings",
    "POST /v1/spends",
    "POST /v1/statements",
    "POST /v1/voids",
    "GET /v1/voids/claims",
    "POST /v1/wallet/check",
    "POST /v1/wallet/players",
];

/// Writes both token files, and returns the options of `serve` that name them.
fn token_files(dir: &tempfile::TempDir) -> [String; 2] {
    [("token", OPERATOR), ("app-token", APPLICATION)].map(|(name, token)| {
        let path = dir.path().join(name);
        fs::write(&path, token).unwrap();
        format!("--{name}-file={}", path.display())
    })
}

/// Writes the third token's file, and returns the option that names it.
fn support_file(dir: &tempfile::TempDir, token: &str) -> String {
    let path = dir.path().join("support-token");
    fs::write(&path, token).unwrap();
    format!("--support-token-file={}", path.display())
}

fn status(service: &Logged, token: &str, route: &str, body: &str) -> u16 {
    let (method, path) = route.split_once(' ').unwrap();
    let header = format!("Bearer {token}");
    service.serving.ask(method, path, Some(&header), body).unwrap().0
}

#[tokio::test]
async fn an_application_may_use_only_its_own_routes() {
    on_each_store(|store| {
        let dir = tempfile::tempdir().unwrap();
        let [operator, application] = token_files(&dir);
        let service = Logged::start(store, &[&operator, &application]);
        let description: Value = serde_json::from_str(&service.serving.get("/openapi.json").1).unwrap();
        let mut allowed = Vec::new();
        for (path, item) in description["paths"].as_object().unwrap() {
            for (method, operation) in item
                .as_object()
                .unwrap()
                .iter()
                .filter(|_| path.starts_with("/v1/"))
            {
                let route = format!("{} {}", method.to_uppercase(), path.replace(['{', '}'], ""));
                assert_eq!(
                    status(&service, "neither-of-the-tokens", &route, ""),
                    401,
                    "{route}"
                );
                assert!(
                    !matches!(status(&service, OPERATOR, &route, ""), 401 | 403),
                    "{route}"
                );
                let is_allowed =
                    status(&service, APPLICATION, &format!("{route}?status=unresolved"), "") != 403;
                let described = &operation["responses"]["403"]["description"];
                assert_eq!(
                    described != "Requires the operator's token",
                    is_allowed,
                    "{route}"
                );
                allowed.extend(is_allowed.then_some(route));
            }
        }
        assert_eq!(allowed, APPLICATION_ROUTES);
        assert_eq!(status(&service, APPLICATION, "HEAD /v1/claims", ""), 403);
        assert_eq!(status(&service, APPLICATION, "POST /v1/claims", &body(7)), 201);
    })
    .await;
}

#[test]
fn support_staff_may_use_only_the_routes_that_they_read() {
    let dir = tempfile::tempdir().unwrap();
    let [operator, application] = token_files(&dir);
    let service = Logged::start(
        "memory:",
        &[&operator, &application, &support_file(&dir, SUPPORT)],
    );
    let description: Value = serde_json::from_str(&service.serving.get("/openapi.json").1).unwrap();
    let paths = description["paths"].as_object().unwrap();
    let mut allowed = Vec::new();
    for (path, item) in paths.iter().filter(|(path, _)| path.starts_with("/v1/")) {
        for method in ["get", "post", "put", "patch", "delete"] {
            let route = format!("{} {}", method.to_uppercase(), path.replace(['{', '}'], ""));
            let is_allowed = !matches!(status(&service, SUPPORT, &route, ""), 403 | 405);
            let described = item[method]["description"].as_str().unwrap_or_default();
            assert_eq!(described.contains("support token"), is_allowed, "{route}");
            allowed.extend(is_allowed.then_some(route));
        }
    }
    assert_eq!(
        allowed,
        [
            "GET /v1/outbox",
            "GET /v1/payment-states",
            "GET /v1/players/player_id/balances",
            "GET /v1/players/player_id/totals",
            "POST /v1/purchases",
            "GET /v1/purchases/source_key",
            "GET /v1/report",
            "GET /v1/report/purchases",
            "GET /v1/settings",
            "POST /v1/statements",
        ]
    );
    assert_eq!(status(&service, SUPPORT, "GET /v1/outbox", ""), 200);
    assert_eq!(status(&service, SUPPORT, "POST /v1/claims", &body(7)), 403);
    assert_eq!(status(&service, APPLICATION, "POST /v1/claims", &body(7)), 201);

    let url = format!("http://{}", service.serving.address);
    let token = support_file(&dir, SUPPORT).replacen("--support-", "--store-", 1);
    done(&command(&url, &format!("history 42 {token}")), EVENT);
}

#[test]
fn the_support_token_is_reloaded_and_never_gains_another_role() {
    let dir = tempfile::tempdir().unwrap();
    let [operator, application] = token_files(&dir);
    let service = Logged::start(
        "memory:",
        &[&operator, &application, &support_file(&dir, SUPPORT)],
    );
    let support = support_file(&dir, OPERATOR);
    eventually(|| match status(&service, OPERATOR, "GET /v1/audit", "") {
        403 => Ok(()),
        other => Err(other.to_string()),
    });
    assert_eq!(status(&service, SUPPORT, "GET /v1/outbox", ""), 401);
    for (options, remedy) in [
        (&[operator.as_str(), &application][..], "no other role has"),
        (&["--trust-local-users"], "--app-token-file"),
        (&["--insecure"], "--app-token-file"),
    ] {
        let words = [&["serve", "--listen", "127.0.0.1:0", &support], options].concat();
        let exit = crate::program::run_to_end(crate::program::exact_program("memory:", &words));
        crate::export::import::fails(&exit, 2, remedy);
    }
}

#[tokio::test]
async fn the_applications_token_sweeps_payments_and_voids_a_purchase() {
    on_each_store(|store| {
        let dir = tempfile::tempdir().unwrap();
        let [operator, application] = token_files(&dir);
        let service = Logged::start(store, &[&operator, &application]);
        let start = r#"{"order_id": "order-1", "resource": "a", "fence_token": "7", "amount": "499",
            "gateway": {"name": "a", "key_lifetime_ms": "86400000"}}"#;
        assert_eq!(status(&service, APPLICATION, "POST /v1/payments", start), 201);
        for (query, expected) in [
            ("?status=unresolved", 200),
            ("?status=unrecorded", 200),
            ("?status=approved", 403),
            ("", 403),
        ] {
            let route = format!("GET /v1/payments{query}");
            assert_eq!(status(&service, APPLICATION, &route, ""), expected, "{route}");
        }

        let url = format!("http://{}", service.serving.address);
        let token = application.replacen("--app-", "--store-", 1);
        let run = |words: &str| command(&url, &format!("{words} {token}"));
        done(&run("payments --status unresolved"), "order-1");
        done(&run(&(gold("42", "pack") + " --source-key pi_0")), "applied");
        done(
            &run("void --source-key pi_0 --reason refund"),
            "took back: 500 gold",
        );
    })
    .await;
}

/// The requests of "Charging an order", for a buyer who pays again after the gateway's search has missed a charge.
#[tokio::test]
async fn the_applications_token_reports_a_late_webhook() {
    on_each_store(|store| {
        let dir = tempfile::tempdir().unwrap();
        let [operator, application] = token_files(&dir);
        let service = Logged::start(store, &[&operator, &application]);
        let post = |path: &str, body: Value| {
            let header = format!("Bearer {APPLICATION}");
            let (status, reply) = service.serving.ask("POST", path, Some(&header), &body.to_string()).unwrap();
            (status, reply.parse::<Value>().unwrap())
        };
        let start = |attempt: &str| {
            let body = json!({
                "order_id": "1", "attempt_id": attempt, "resource": "a", "fence_token": "7", "amount": "499",
                "gateway": { "name": "a", "key_lifetime_ms": "86400000" },
            });
            post("/v1/payments", body)
        };
        let approve = |attempt: &str, recorded: bool| {
            let body = json!({
                "result": "approved", "fence_token": "7", "amount": "499", "reference": format!("ch_{attempt}"),
                "recorded": recorded,
            });
            post(&format!("/v1/payments/1/{attempt}/report"), body)
        };
        assert_eq!(start("a").0, 201);
        let missed = json!({ "result": "failed", "fence_token": "7" });
        assert_eq!(post("/v1/payments/1/a/report", missed).0, 200);
        assert_eq!((start("b").0, approve("b", true).0), (201, 200));

        assert_eq!(approve("b", false).1["details"]["recording"], "done");
        let late = is_conflict(approve("a", false), "payment-is-final");
        assert_eq!(late["contradiction"]["result"], "approved");
        assert_eq!(late["details"]["reference"], "ch_a");
        is_conflict(start("c"), "payment-contradicted");
    })
    .await;
}

#[tokio::test]
async fn the_log_says_who_did_each_operator_action() {
    on_each_store(|store| {
        let dir = tempfile::tempdir().unwrap();
        let [operator, application] = token_files(&dir);
        let service = Logged::start(store, &[&operator, &application]);
        assert_eq!(status(&service, APPLICATION, "POST /v1/claims", &body(7)), 201);
        assert_eq!(status(&service, APPLICATION, "GET /v1/export", ""), 403);
        let (url, token) = (
            format!("http://{}", service.serving.address),
            operator.replacen("--", "--store-", 1),
        );
        let mut reverse = program(
            &url,
            &["reverse", "--event", EVENT, "--reason", "cheating", &token],
        );
        assert!(
            reverse
                .env("REWARD_LEDGER_OPERATOR", "on \"call\"")
                .output()
                .unwrap()
                .status
                .success()
        );
        let log = service.logged("operator action status=200");
        let has_line = |parts: &[&str]| {
            log.lines()
                .any(|line| parts.iter().all(|part| line.contains(part)))
        };
        let name = r#"name="on \"call\"""#;
        assert!(
            has_line(&[
                "role=Operator peer=127.0.0.1:",
                name,
                "/v1/reversals",
                "status=200"
            ]),
            "{log}"
        );
        assert!(has_line(&[name, EVENT, "cheating"]), "{log}");
        assert!(
            has_line(&["role=Application", "/v1/export", "status=403"]),
            "{log}"
        );
        assert!(
            !log.contains("/v1/claims") && !log.contains("the-token-of"),
            "{log}"
        );
    })
    .await;
}

#[test]
fn the_service_starts_only_with_both_tokens_or_with_trust_in_local_users() {
    let dir = tempfile::tempdir().unwrap();
    let [operator, application] = token_files(&dir);
    for (options, remedy) in [
        (&[][..], "--trust-local-users"),
        (&[operator.as_str()], "--app-token-file"),
        (&[&operator, "--insecure"], "--app-token-file"),
        (&[&operator, &application, "--trust-local-users"], "only one"),
    ] {
        let words = [&["serve", "--listen", "127.0.0.1:0"], options].concat();
        let exit = crate::program::run_to_end(crate::program::exact_program("memory:", &words));
        crate::export::import::fails(&exit, 2, remedy);
    }
}

#[test]
fn the_applications_token_is_reloaded_and_never_equals_the_operators() {
    let dir = tempfile::tempdir().unwrap();
    let [operator, application] = token_files(&dir);
    let service = Logged::start("memory:", &[&operator, &application]);
    fs::write(dir.path().join("app-token"), OPERATOR).unwrap();
    eventually(|| match status(&service, OPERATOR, "GET /v1/audit", "") {
        403 => Ok(()),
        other => Err(other.to_string()),
    });
    assert_eq!(status(&service, APPLICATION, "POST /v1/claims", &body(7)), 401);
    for options in [&[operator.as_str(), &application][..], &[&application]] {
        let exit = run(
            "memory:",
            &[&["serve", "--listen", "127.0.0.1:0"], options].concat(),
        );
        assert!(
            exit.code == Some(2) && exit.stderr.contains("--token-file"),
            "{exit:?}"
        );
    }
}

#[test]
fn an_insecure_service_without_tokens_refuses_web_pages() {
    let words = ["serve", "--listen", "127.0.0.1:0", "--insecure"];
    let service = Serving::spawn(crate::program::exact_program("memory:", &words));
    for (headers, status) in [
        ("host: ledger", " 200 "),
        ("host: ledger:7430", " 200 "),
        ("host: 127.0.0.1:7430", " 200 "),
        ("host: [::1]:7430", " 200 "),
        ("host: ledger\r\norigin: http://localhost:3000", " 401 "),
        ("host: page.example:7430", " 401 "),
        ("host: 127.0.0.1.page.example", " 401 "),
        ("host: ledger.", " 401 "),
    ] {
        let mut connection = service.connect();
        write!(connection, "GET /v1/export HTTP/1.1\r\n{headers}\r\n\r\n").unwrap();
        let reply = BufReader::new(connection).lines().next().unwrap().unwrap();
        assert!(reply.contains(status), "{headers}: {reply}");
    }
}

#[tokio::test]
async fn tokens_cross_a_network_in_plain_text_only_by_choice() {
    if !own_network::is_inside("tokens_cross_a_network_in_plain_text_only_by_choice") {
        return;
    }
    let (ledger, address) = (
        Ledger::open(MemoryStore::new()),
        format!("{REMOTE}:0").parse().unwrap(),
    );
    let access = Access::Roles {
        operator: BearerTokens::new(vec![OPERATOR.to_owned()]),
        application: BearerTokens::new(vec![APPLICATION.to_owned()]),
    };
    let refusal = Service::bind(ledger.clone(), address, access.clone())
        .await
        .unwrap_err();
    assert!(refusal.to_string().contains("Service::bind_tls"), "{refusal}");
    let service = Service::bind_plain_text(ledger.clone(), address, access)
        .await
        .unwrap();
    assert_eq!(service.address().ip(), address.ip());

    let refusal = Service::bind_plain_text(ledger.clone(), address, Access::LoopbackOnly).await;
    assert!(matches!(refusal, Err(ServiceError::Open { .. })));
    assert!(Service::bind(ledger, address, Access::Everybody).await.is_ok());
}
