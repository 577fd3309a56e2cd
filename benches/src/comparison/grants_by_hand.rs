//! A reward as a service writes it by hand: a Redis lock with a token, and a transaction that credits a wallet.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use lease_core::wire::Reply;
use tokio::sync::Mutex;
use tokio_postgres::{Client, Statement};

use super::generator::Load;
use super::redis::{self, RELEASE, WAIT_MS};
use super::resp::{Connection, unexpected};
use crate::Error;
use crate::hand_written::{INSERT_CLAIM, INSERT_LEDGER, RAISE_FENCE, TABLES, connect};
use crate::rewards::{GOLD, Reward};
use crate::samples::Samples;
use crate::stopwatch::Stopwatch;

const WALLET: &str = "CREATE TABLE wallet (player bigint PRIMARY KEY, gold bigint NOT NULL)";
const CREDIT: &str =
    "INSERT INTO wallet VALUES ($1, $2) ON CONFLICT (player) DO UPDATE SET gold = wallet.gold + $2";
/// The default of fence-client.
const TTL_MS: &str = "10000";

/// One caller. Each turn runs a clone, so that its connections stay warm between turns.
#[derive(Clone)]
pub(super) struct ByHand {
    session: Arc<Mutex<Session>>,
    next: Arc<AtomicU32>,
}

struct Session {
    redis: Connection,
    release: String,
    postgres: Client,
    statements: [Statement; 4],
}

impl ByHand {
    /// Creates the tables, and connects each caller to both servers.
    pub(super) async fn open(primary: SocketAddr, url: &str, callers: usize) -> Result<Vec<Self>, Error> {
        connect(url)
            .await?
            .batch_execute(&format!("{TABLES}; {WALLET}"))
            .await?;
        let (mut connected, next) = (Vec::new(), Arc::default());
        for _ in 0..callers {
            connected.push(Self {
                session: Arc::new(Mutex::new(Session::open(primary, url).await?)),
                next: Arc::clone(&next),
            });
        }
        Ok(connected)
    }

    pub(super) async fn check_balances(url: &str, paid: u32) -> Result<(), Error> {
        let query = "SELECT count(*) FROM wallet WHERE gold = $1";
        let right: i64 = connect(url).await?.query_one(query, &[&GOLD]).await?.try_get(0)?;
        if right != i64::from(paid) {
            return Err(format!("{right} wallets have {GOLD} gold after {paid} rewards").into());
        }
        Ok(())
    }
}

impl Load for ByHand {
    async fn step(&mut self, seen: &mut Samples) -> Result<(), Error> {
        let reward = Reward::number(self.next.fetch_add(1, Ordering::Relaxed));
        let mut session = self.session.lock().await;
        let asked = Stopwatch::start();
        let token = session.acquire(&reward).await?;
        session.pay(&reward, token).await?;
        session.release(&reward).await?;
        seen.push(asked.elapsed());
        Ok(())
    }

    async fn clean_up(self) -> Result<(), Error> {
        Ok(())
    }
}

impl Session {
    async fn open(primary: SocketAddr, url: &str) -> Result<Self, Error> {
        let (mut redis, postgres) = (Connection::open(primary).await?, connect(url).await?);
        Ok(Self {
            release: redis::load(&mut redis, RELEASE).await?,
            statements: [
                postgres.prepare(RAISE_FENCE).await?,
                postgres.prepare(INSERT_CLAIM).await?,
                postgres.prepare(INSERT_LEDGER).await?,
                postgres.prepare(CREDIT).await?,
            ],
            redis,
            postgres,
        })
    }

    /// Takes the lock and a token, and waits for a replica, in one round trip.
    async fn acquire(&mut self, reward: &Reward) -> Result<i64, Error> {
        let redis = &mut self.redis;
        redis.add(&["SET", &reward.resource, &reward.attempt, "NX", "PX", TTL_MS]);
        redis.add(&["INCR", "fencing-token"]);
        redis.add(&["WAIT", "1", WAIT_MS]);
        redis.send().await?;
        match [
            redis.receive().await?,
            redis.receive().await?,
            redis.receive().await?,
        ] {
            [set, Reply::Integer(token), Reply::Integer(1 | 2)] if set == Reply::OK => Ok(token),
            other => Err(format!("unexpected replies to SET, INCR and WAIT: {other:?}").into()),
        }
    }

    async fn pay(&mut self, reward: &Reward, token: i64) -> Result<(), Error> {
        let [fence, claim, ledger, credit] = &self.statements;
        let (player, event) = (&reward.player, &reward.event);
        let transaction = self.postgres.transaction().await?;
        let raised = transaction.query_opt(fence, &[&reward.resource, &token]).await?;
        raised.ok_or("the token is stale")?;
        let claimed = transaction.query_opt(claim, &[player, event, &token]).await?;
        claimed.ok_or("granted before")?;
        transaction.execute(ledger, &[player, event, &GOLD]).await?;
        transaction.execute(credit, &[player, &GOLD]).await?;
        Ok(transaction.commit().await?)
    }

    /// Does not wait for a replica, since a lost release only delays the next holder.
    async fn release(&mut self, reward: &Reward) -> Result<(), Error> {
        let command = ["EVALSHA", &self.release, "1", &reward.resource, &reward.attempt];
        match self.redis.call(&command).await? {
            Reply::Integer(1) => Ok(()),
            other => Err(unexpected("the release", &other)),
        }
    }
}
