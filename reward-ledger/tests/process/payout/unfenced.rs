//! Payouts without a lease.

use super::sheets::with_file;
use crate::done;
use crate::export::import::fails;
use crate::program::{Exit, Serving, run};
use crate::stores::on_each_store;

const FILE: &str = "player_id,gold,gems\n1,500,20\n2,100,0\n";
const GOLD: &str = "--event single --item gold --column amount=gold --expect-total 600";
const BOTH: &str =
    "--event bundle --bundle-column gold --bundle-column gems --expect-total gold=600 --expect-total gems=20";

fn pay(store: &str, stated: &str, lease: &str) -> Exit {
    let words = format!("payout {stated} --new-item gold --new-item gems --max-new-players 2 {lease}");
    with_file(store, &words, FILE)
}

fn pays_once(store: &str) {
    for stated in [GOLD, BOTH] {
        fails(&pay(store, stated, ""), 2, "pass --unfenced to pay without one");
        fails(
            &pay(store, stated, "--unfenced --fence-token 1"),
            2,
            "cannot be used with",
        );
        done(&pay(store, stated, "--unfenced"), "applied: 600 gold");
        for lease in ["--unfenced", "--resource lock --fence-token 1"] {
            done(&pay(store, stated, lease), "replayed: 600 gold");
        }
    }
    done(&run(store, &["totals", "1"]), "1000 gold (1000 granted");
    done(&run(store, &["audit", "--json"]), r#""unfenced":"5""#);
}

#[tokio::test]
async fn an_unfenced_payout_pays_once() {
    on_each_store(pays_once).await;
    let service = Serving::start_with("memory:", &["--allow-unfenced"]);
    pays_once(&format!("http://{}", service.address));
}

#[test]
fn a_service_must_allow_an_unfenced_payout() {
    let upload = |service: &Serving, lease: &str| {
        let query = "event=e&item=gold&amount_column=gold&expect_total=600&new_item=gold&max_new_players=2";
        service.post(&format!("/v1/payouts?{query}{lease}"), FILE).0
    };
    let strict = Serving::start("memory:");
    let url = format!("http://{}", strict.address);
    for stated in [GOLD, BOTH] {
        fails(
            &pay(&url, stated, "--unfenced"),
            2,
            "start the service with --allow-unfenced",
        );
    }
    assert_eq!(upload(&strict, "&unfenced=true"), 403);
    done(&run(&url, &["audit"]), "0 claims");

    let lenient = Serving::start_with("memory:", &["--allow-unfenced"]);
    for lease in [
        "",
        "&resource=lock",
        "&fence_token=1",
        "&unfenced=true&resource=lock&fence_token=1",
    ] {
        assert_eq!(upload(&lenient, lease), 400, "{lease}");
    }
    assert_eq!(upload(&lenient, "&dry_run=true"), 200);
    assert_eq!(lenient.get("/v1/claims/1/e").0, 404);
    assert_eq!(upload(&lenient, "&unfenced=true"), 200);
    assert_eq!(lenient.get("/v1/claims/1/e").0, 200);
}
