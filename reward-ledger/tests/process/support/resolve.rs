//! An operator resolves payments from the command line.

use crate::claim::spellings::pay;
use crate::program::Serving;
use crate::reverse::command;
use crate::stores::on_each_store;
use crate::{done, refused};

fn resolves(store: &str, name: &str) {
    let resolve = |attempt: &str, options: &str| {
        let ids = format!("--order order-{name}-{attempt} --attempt {name}-{attempt}");
        command(store, &format!("resolve {ids} --reason looked-up --as {options}"))
    };
    let other_order = format!("resolve --order order-{name}-b --attempt {name}-a --as failed --reason typo");
    refused(
        &command(store, &other_order),
        "no such payment attempt of this order",
    );
    refused(&resolve("a", "closed"), "only an approved attempt can be closed");
    refused(&resolve("a", "approved"), "the gateway's id of the charge");
    done(
        &resolve("a", &format!("approved --reference ch_{name}")),
        "unrecorded",
    );
    done(&resolve("a", "closed"), "closed");
    done(&resolve("b", "failed"), "failed");
    super::fails(
        &resolve("b", &format!("approved --reference other_{name}")),
        3,
        "a new --reason",
    );
    let settle =
        format!("resolve --order order-{name}-b --attempt {name}-b --as failed --reason checked-again");
    done(&command(store, &settle), "failed");
    done(
        &command(store, &format!("payments --order order-{name}-b")),
        "failed",
    );
}

#[tokio::test]
async fn an_attempt_is_judged_and_closed_with_and_without_a_service() {
    on_each_store(|store| {
        let service = Serving::start(store);
        for attempt in ["served-a", "served-b", "direct-a", "direct-b"] {
            assert_eq!(pay(&service, &format!("order-{attempt}"), attempt).0, 201);
        }
        resolves(&format!("http://{}", service.address), "served");
        assert_eq!(service.stop(), Some(0));
        resolves(store, "direct");
        done(&command(store, "audit"), "no violation");
    })
    .await;
}
