//! What a checkout needs from its connections.

use std::cell::Cell;

use futures_util::future::join_all;
use sqlx::postgres::{PgConnectOptions, PgPoolOptions};
use test_servers::clock::eventually;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{UnixListener, UnixStream};

use super::{Sale, Tips};
use crate::testing::server::{PgBouncer, PostgresServer};

const READY_FOR_QUERY: &[u8] = b"Z\0\0\0\x05";

/// Relays one connection until it ends.
async fn count_replies(listener: UnixListener, mut server: UnixStream, replies: &Cell<usize>) -> Option<()> {
    let (mut client, _) = listener.accept().await.ok()?;
    let (mut request, mut reply) = (Vec::new(), Vec::with_capacity(1 << 16));
    loop {
        let read = tokio::select! {
            read = client.read_buf(&mut request) => read,
            read = server.read_buf(&mut reply) => read,
        };
        read.ok().filter(|length| *length > 0)?;
        let ready = reply
            .windows(READY_FOR_QUERY.len())
            .filter(|bytes| *bytes == READY_FOR_QUERY);
        replies.set(replies.get() + ready.count());
        server.write_all(&request).await.ok()?;
        client.write_all(&reply).await.ok()?;
        request.clear();
        reply.clear();
    }
}

/// Makes a call twice, on a pool of one connection, and counts the round trips of the second. The first also connects, finds
/// the schema, and prepares the statements.
async fn round_trips(call: impl AsyncFn(&Sale, i64)) -> usize {
    let (direct, dir) = (Sale::open().await, tempfile::tempdir().unwrap());
    for number in [1, 2] {
        let purchase = direct
            .shop
            .rewards
            .grant(7, format!("pack:{number}"), [("gold", 500)]);
        purchase.source_key(format!("pi_{number}")).await.unwrap();
    }
    let options = PgConnectOptions::clone(&direct.pool.connect_options());
    let socket = format!(".s.PGSQL.{}", options.get_port());
    let listener = UnixListener::bind(dir.path().join(&socket)).unwrap();
    let server = UnixStream::connect(options.get_socket().unwrap().join(&socket)).await;
    let pool = PgPoolOptions::new()
        .max_connections(1)
        .connect_lazy_with(options.socket(dir.path()));
    let sale = Sale::on(direct.url, pool).await;
    let replies = Cell::new(0);
    let call_twice = async {
        for number in [1, 2] {
            replies.set(0);
            call(&sale, number).await;
            let idle = || async { (sale.pool.num_idle() > 0).then_some(()) };
            eventually("the connection is back in the pool", idle).await;
        }
    };
    tokio::select! {
        _ = count_replies(listener, server.unwrap(), &replies) => panic!("the connection has ended"),
        () = Box::pin(call_twice) => replies.get(),
    }
}

/// Each of two transactions takes the pool's two pings, `BEGIN`, a fence, a step and `COMMIT`. After `record`, the second
/// also checks that it can still commit.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_immediate_approval_takes_13_round_trips() {
    let pay = async |sale: &Sale, order: i64| {
        let tips = sale.shop.rewards.checkout(sale.bank.clone(), Tips).unwrap();
        assert!(tips.pay(order, "visa").await.unwrap().recorded);
    };
    assert_eq!(Box::pin(round_trips(pay)).await, 13);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_refund_or_a_read_of_a_purchase_is_one_statement() {
    let refund_read_and_void = async |sale: &Sale, number: i64| {
        let (rewards, key) = (&sale.shop.rewards, format!("pi_{number}"));
        let part = rewards.refund_part(&key, 1, 5, "refund").await.unwrap();
        let record = rewards.get(7, format!("pack:{number}")).await.unwrap().unwrap();
        let void = rewards.void_source(&key, "refund").await.unwrap();
        assert_eq!(
            (part.player, record.refunded["gold"], void.events.len()),
            (Some("7".to_owned()), 100, 1)
        );
    };
    // The pool adds two pings to each.
    assert_eq!(Box::pin(round_trips(refund_read_and_void)).await, 3 * 3);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn concurrent_payments_pass_through_pgbouncer() {
    let Some(pooler) = PgBouncer::start(PostgresServer::shared().await).await else {
        return;
    };
    let direct = Sale::open().await;
    direct
        .sql("INSERT INTO orders (id) SELECT generate_series(1, 12)")
        .await;
    let uri = pooler.uri("postgres", direct.pool.connect_options().get_database().unwrap());
    let options = uri.parse::<PgConnectOptions>().unwrap().extra_float_digits(None);
    let pool = PgPoolOptions::new().max_connections(3).connect_lazy_with(options);
    let sale = Sale::on(direct.url, pool).await;
    for result in join_all((1..=12).map(|order| sale.checkout.pay(order, "visa"))).await {
        assert!(result.unwrap().recorded);
    }
    sale.expect(&["visa"; 12], 12 * 500).await;
}
