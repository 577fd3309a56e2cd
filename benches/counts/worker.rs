//! The Rust worker, on sled, on the ledger's own PostgreSQL connections or on sqlx. `calls.py` describes its protocol.
#![expect(clippy::print_stdout, reason = "the benchmark reads the replies there")]

use std::os::fd::AsFd as _;
use std::time::Duration;

use fence_client::FenceClient;
use reward_ledger::{
    Checkout, CheckoutAttempt, Gateway, GatewayReply, Ledger, Orders, RewardBackend, RewardOutcome, Rewards,
    SledStore, SqlxLedger,
};
use sqlx::{PgPool, PgTransaction};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::unix::pipe;

type Error = Box<dyn std::error::Error + Send + Sync>;

/// Under Valgrind, a first call can take seconds.
const TIMEOUT: Duration = Duration::from_mins(1);

struct Approver;

impl Gateway for Approver {
    fn name(&self) -> &str {
        "demo"
    }

    fn key_lifetime(&self) -> Duration {
        Duration::from_hours(24)
    }

    async fn charge(&self, attempt: &CheckoutAttempt) -> Result<GatewayReply, Error> {
        Ok(GatewayReply::Approved {
            reference: format!("charge-{}", attempt.id),
            amount: attempt.amount,
        })
    }

    async fn status(&self, _: &CheckoutAttempt) -> Result<Option<GatewayReply>, Error> {
        Ok(None)
    }
}

struct Shop;

impl Orders for Shop {
    async fn price(&self, tx: &mut PgTransaction<'_>, order: &str) -> Result<Option<(String, i64)>, Error> {
        let price = sqlx::query_as("SELECT 'EUR-cent', price FROM orders WHERE id = $1 AND NOT paid");
        Ok(price.bind(order).fetch_optional(&mut **tx).await?)
    }

    async fn record(&self, tx: &mut PgTransaction<'_>, attempt: &CheckoutAttempt) -> Result<(), Error> {
        let update = sqlx::query("UPDATE orders SET paid = true WHERE id = $1");
        update.bind(&attempt.order).execute(&mut **tx).await?;
        Ok(())
    }
}

async fn serve(rewards: Rewards<impl RewardBackend>, checkout: Option<Checkout>) -> Result<(), Error> {
    let client = rewards.client().ok_or("the rewards take no leases")?;
    let input = pipe::Receiver::from_owned_fd(std::io::stdin().as_fd().try_clone_to_owned()?)?;
    let mut lines = BufReader::new(input).lines();
    while let Some(line) = lines.next_line().await? {
        let (call, id) = line.split_once(' ').ok_or("a request needs an id")?;
        let purchase = format!("purchase:{id}");
        let is_applied = match (call, &checkout) {
            ("acquire", _) => {
                let lease = client.lease(format!("lock:{id}")).acquire().await?;
                lease.release().await?;
                true
            }
            ("grant", _) => {
                rewards.grant(id, "quest", [("gold", 100)]).await?.outcome == RewardOutcome::Applied
            }
            ("purchase", _) => {
                let grant = rewards.grant(id, &purchase, [("gold", 100)]);
                grant.source_key(&purchase).await?.outcome == RewardOutcome::Applied
            }
            ("refund", _) => rewards.void_source(&purchase, "refunded").await?.reversals == 1,
            ("payment", Some(checkout)) => checkout.pay(id, "card").await?.recorded,
            _ => return Err(format!("this client has no call {call}").into()),
        };
        client.settle(TIMEOUT).await;
        println!("{is_applied}");
    }
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Error> {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let [kind, servers, location] = arguments.as_slice() else {
        return Err("usage: counts-worker sled|postgres|sqlx SERVERS DIRECTORY|URL".into());
    };
    let builder = FenceClient::builder()
        .request_timeout(TIMEOUT)
        .operation_timeout(TIMEOUT);
    let client = builder.connect(servers).await?;
    let ledger = match kind.as_str() {
        "sled" => {
            SledStore::create(location)?;
            let ledger = Ledger::open(SledStore::open_existing(location)?);
            ledger.keep_balances().await?;
            ledger
        }
        "postgres" => Ledger::on_postgres(location).await?,
        "sqlx" => {
            let rewards = Rewards::new(SqlxLedger::new(PgPool::connect(location).await?), client);
            let checkout = rewards.checkout(Approver, Shop)?;
            return Box::pin(serve(rewards, Some(checkout))).await;
        }
        _ => return Err(format!("{kind} is not a kind of ledger").into()),
    };
    Box::pin(serve(Rewards::new(ledger, client), None)).await
}
