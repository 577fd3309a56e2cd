//! The proxy variables apply to other hosts, and not to this one.

use crate::frameworks::Logged;
use crate::outside::{Mood, Outside};
use crate::own_network::{self, REMOTE};
use crate::program::{program, run_to_end};
use crate::{EVENT, done};

#[test]
fn requests_to_loopback_bypass_the_proxy() {
    let [proxy, target] = [Mood::Well; 2].map(Outside::start);
    let proxy_url = format!("http://{}", proxy.address);
    let target_url = format!("http://{}/items", target.address);
    let ledger = Logged::start_in(
        "memory:",
        &["--target", &target_url],
        &[("http_proxy", &proxy_url)],
    );
    ledger.claim(42, EVENT);
    assert_eq!(ledger.settled(), ["delivered done"]);
    assert_eq!((proxy.done(0).len(), target.done(0).len()), (0, 1));

    for host in ["127.0.0.1", "localhost"] {
        let store = format!("http://{host}:{}", ledger.serving.address.port());
        let mut command = program(&store, &["get", "42", EVENT]);
        command.env_clear().env("http_proxy", &proxy_url);
        done(&run_to_end(command), "500 gold");
    }
    assert_eq!(proxy.user_agent(), "");
}

#[test]
#[ignore = "needs unshare and ip"]
fn deliveries_to_another_host_go_through_the_proxy() {
    if !own_network::is_inside("deliveries_to_another_host_go_through_the_proxy") {
        return;
    }
    let proxy = Outside::start(Mood::Well);
    let proxy_url = format!("http://{}", proxy.address);
    let target_url = format!("http://{REMOTE}/items");
    let ledger = Logged::start_in(
        "memory:",
        &["--target", &target_url],
        &[("HTTP_PROXY", &proxy_url)],
    );
    ledger.claim(42, EVENT);
    assert_eq!(proxy.done(1).len(), 1);
}
