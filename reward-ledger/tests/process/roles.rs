//! The application's token does less than the operator's, and the operator's actions are logged.

use std::fs;

use serde_json::Value;

use crate::frameworks::{Logged, eventually};
use crate::program::{program, run};
use crate::stores::on_each_store;
use crate::{EVENT, body};

const OPERATOR: &str = "the-token-of-the-operator";
const APPLICATION: &str = "the-token-of-the-game-servers";

/// Writes both token files, and returns the options of `serve` that name them.
fn token_files(dir: &tempfile::TempDir) -> [String; 2] {
    [("token", OPERATOR), ("app-token", APPLICATION)].map(|(name, token)| {
        let path = dir.path().join(name);
        fs::write(&path, token).unwrap();
        format!("--{name}-file={}", path.display())
    })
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
                let is_allowed = status(&service, APPLICATION, &route, "") != 403;
                let described = &operation["responses"]["403"]["description"];
                assert_eq!(
                    described != "Requires the operator's token",
                    is_allowed,
                    "{route}"
                );
                allowed.extend(is_allowed.then_some(route));
            }
        }
        assert_eq!(
            allowed,
            [
                "POST /v1/bundles",
                "POST /v1/claims",
                "POST /v1/claims/batch",
                "GET /v1/claims/player_id/reward_event_id",
                "POST /v1/claims/player_id/reward_event_id/void",
                "GET /v1/fences/resource",
                "POST /v1/grants",
                "GET /v1/known/items",
                "POST /v1/known/players",
                "POST /v1/partial-refunds",
                "POST /v1/payments",
                "GET /v1/payments/order_id",
                "POST /v1/payments/order_id/attempt_id/report",
                "GET /v1/players/player_id/balances",
                "GET /v1/players/player_id/balances/item",
                "GET /v1/players/player_id/history",
                "GET /v1/players/player_id/totals",
                "POST /v1/refunds",
                "GET /v1/rewards/player_id/reward_event_id",
                "POST /v1/rewards/player_id/reward_event_id/void",
                "GET /v1/settings",
                "POST /v1/spends",
                "POST /v1/voids",
                "POST /v1/wallet/check",
                "POST /v1/wallet/players",
            ]
        );
        assert_eq!(status(&service, APPLICATION, "HEAD /v1/claims", ""), 403);
        assert_eq!(status(&service, APPLICATION, "POST /v1/claims", &body(7)), 201);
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
        crate::archive::fails(&exit, 2, remedy);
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
