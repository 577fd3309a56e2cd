//! A reward as a service writes it by hand: a Redis lock with a token, and one statement that credits a wallet.

use std::collections::HashMap;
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
use crate::database::connect;
use crate::rewards::{GOLD, Reward};
use crate::samples::Samples;
use crate::stopwatch::Stopwatch;

const TABLES: &str = "
    CREATE TABLE fence (resource text PRIMARY KEY, token bigint NOT NULL);
    CREATE TABLE event (player bigint, event text, gold bigint NOT NULL, PRIMARY KEY (player, event));
    CREATE TABLE wallet (player bigint PRIMARY KEY, gold bigint NOT NULL)";
/// Returns the new balance, or no row for a stale token or a repeated event.
const PAY: &str = "
    WITH raised AS (
        INSERT INTO fence VALUES ($1, $2)
        ON CONFLICT (resource) DO UPDATE SET token = excluded.token WHERE fence.token <= excluded.token
        RETURNING token
    ), inserted AS (
        INSERT INTO event SELECT $3::bigint, $4::text, $5::bigint FROM raised
        ON CONFLICT DO NOTHING
        RETURNING player, gold
    )
    INSERT INTO wallet SELECT player, gold FROM inserted
    ON CONFLICT (player) DO UPDATE SET gold = wallet.gold + excluded.gold
    RETURNING gold";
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
    pay: Statement,
    /// Whether a release is in the output buffer, or its reply is unread.
    is_releasing: bool,
}

impl ByHand {
    /// Creates the tables, and connects each caller to both servers.
    pub(super) async fn open(primary: SocketAddr, url: &str, callers: usize) -> Result<Vec<Self>, Error> {
        connect(url).await?.batch_execute(TABLES).await?;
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
        let rows = connect(url)
            .await?
            .query("SELECT player, gold FROM wallet", &[])
            .await?;
        let balances: HashMap<i64, i64> = rows.iter().map(|row| (row.get(0), row.get(1))).collect();
        if balances != Reward::balances_after(paid) {
            return Err(format!("the wallets are wrong after {paid} rewards").into());
        }
        Ok(())
    }
}

impl Load for ByHand {
    async fn step(&mut self, seen: &mut Samples) -> Result<(), Error> {
        let reward = Reward::of_returning_player(self.next.fetch_add(1, Ordering::Relaxed));
        let mut session = self.session.lock().await;
        let asked = Stopwatch::start();
        let token = session.acquire(&reward).await?;
        session.pay(&reward, token).await?;
        session.queue_release(&reward);
        seen.push(asked.elapsed());
        Ok(())
    }

    async fn clean_up(self) -> Result<(), Error> {
        self.session.lock().await.send().await
    }
}

impl Session {
    async fn open(primary: SocketAddr, url: &str) -> Result<Self, Error> {
        let (mut redis, postgres) = (Connection::open(primary).await?, connect(url).await?);
        Ok(Self {
            release: redis::load(&mut redis, RELEASE).await?,
            pay: postgres.prepare(PAY).await?,
            is_releasing: false,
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
        self.send().await?;
        let redis = &mut self.redis;
        match [
            redis.receive().await?,
            redis.receive().await?,
            redis.receive().await?,
        ] {
            [set, Reply::Integer(token), Reply::Integer(1 | 2)] if set == Reply::OK => Ok(token),
            other => Err(format!("unexpected replies to SET, INCR and WAIT: {other:?}").into()),
        }
    }

    async fn pay(&self, reward: &Reward, token: i64) -> Result<(), Error> {
        let Reward {
            resource,
            player,
            event,
            ..
        } = reward;
        let balance = self
            .postgres
            .query_opt(&self.pay, &[resource, &token, player, event, &GOLD])
            .await?;
        balance.ok_or("the token is stale, or the event was paid before")?;
        Ok(())
    }

    /// As in fence-client, the release is not awaited, and shares a write and a sync with the next acquire.
    fn queue_release(&mut self, reward: &Reward) {
        self.redis
            .add(&["EVALSHA", &self.release, "1", &reward.resource, &reward.attempt]);
        self.is_releasing = true;
    }

    /// Sends the buffered commands, and checks the reply to the release at their head.
    async fn send(&mut self) -> Result<(), Error> {
        self.redis.send().await?;
        if !std::mem::take(&mut self.is_releasing) {
            return Ok(());
        }
        match self.redis.receive().await? {
            Reply::Integer(1) => Ok(()),
            other => Err(unexpected("the release", &other)),
        }
    }
}
