//! The baseline of the mix: SQLite with a write-ahead log, full syncs, prepared statements and up to 64 calls in a commit.

use std::path::Path;

use rusqlite::{Connection, params};
use tokio::sync::{mpsc, oneshot};

use crate::Error;
use crate::mix::{Entry, Wallet};

const CALLS_PER_COMMIT: usize = 64;
/// The cache is as large as the ledger's. The only index beyond the keys is the one that refuses a used source key.
const SCHEMA: &str = "
    PRAGMA locking_mode = EXCLUSIVE;
    PRAGMA journal_mode = WAL;
    PRAGMA synchronous = FULL;
    PRAGMA cache_size = -32768;
    CREATE TABLE IF NOT EXISTS fence (resource TEXT PRIMARY KEY, token INTEGER NOT NULL) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS claim (
        player INTEGER, event TEXT, item TEXT NOT NULL, amount INTEGER NOT NULL, source_key TEXT, at INTEGER NOT NULL,
        PRIMARY KEY (player, event)) WITHOUT ROWID;
    CREATE UNIQUE INDEX IF NOT EXISTS source_key ON claim (source_key) WHERE source_key IS NOT NULL;
    CREATE TABLE IF NOT EXISTS balance (
        player INTEGER, item TEXT, amount INTEGER NOT NULL, PRIMARY KEY (player, item)) WITHOUT ROWID;";
const RAISE_FENCE: &str =
    "INSERT INTO fence VALUES (?1, ?2) ON CONFLICT DO UPDATE SET token = ?2 WHERE token <= ?2";
const INSERT_CLAIM: &str =
    "INSERT INTO claim VALUES (?1, ?2, 'gold', ?3, ?4, unixepoch()) ON CONFLICT DO NOTHING";
const CREDIT: &str = "INSERT INTO balance VALUES (?1, 'gold', ?2)
    ON CONFLICT DO UPDATE SET amount = amount + ?2 WHERE amount + ?2 >= 0";
const READ_GOLD: &str = "SELECT amount FROM balance WHERE player = ?1 AND item = 'gold'";

enum Call {
    /// Answered with 1 for a new entry, and 0 for a repeat.
    Write(Entry),
    Gold(i64),
}

type Request = (Call, oneshot::Sender<i64>);

/// A handle of the thread that owns the connection.
#[derive(Clone)]
pub(crate) struct Sqlite(mpsc::Sender<Request>);

impl Sqlite {
    pub(crate) fn open(dir: &Path) -> Result<Self, Error> {
        std::fs::create_dir_all(dir)?;
        let connection = Connection::open(dir.join("game.sqlite"))?;
        connection.execute_batch(SCHEMA)?;
        let (sender, inbox) = mpsc::channel(CALLS_PER_COMMIT);
        std::thread::spawn(move || {
            serve(connection, inbox).inspect_err(|error| eprintln!("SQLite: {error}"))
        });
        Ok(Self(sender))
    }

    async fn call(&self, call: Call) -> Result<i64, Error> {
        let (reply, answer) = oneshot::channel();
        self.0
            .send((call, reply))
            .await
            .map_err(|_| "SQLite has stopped")?;
        Ok(answer.await?)
    }
}

impl Wallet for Sqlite {
    async fn write(&self, entry: Entry) -> Result<bool, Error> {
        Ok(self.call(Call::Write(entry)).await? == 1)
    }

    async fn gold(&self, player: i64) -> Result<i64, Error> {
        self.call(Call::Gold(player)).await
    }
}

fn serve(mut connection: Connection, mut inbox: mpsc::Receiver<Request>) -> Result<(), Error> {
    while let Some(first) = inbox.blocking_recv() {
        let transaction = connection.transaction()?;
        let waiting = std::iter::from_fn(|| inbox.try_recv().ok());
        let mut answers = Vec::new();
        for (call, reply) in std::iter::once(first).chain(waiting).take(CALLS_PER_COMMIT) {
            answers.push((reply, execute(&transaction, call)?));
        }
        transaction.commit()?;
        for (reply, answer) in answers {
            let _gone = reply.send(answer);
        }
    }
    Ok(())
}

fn execute(connection: &Connection, call: Call) -> Result<i64, Error> {
    let entry = match call {
        Call::Gold(player) => {
            return Ok(connection
                .prepare_cached(READ_GOLD)?
                .query_row([player], |row| row.get(0))?);
        }
        Call::Write(entry) => entry,
    };
    let fence = params![entry.resource, entry.token.cast_signed()];
    if connection.prepare_cached(RAISE_FENCE)?.execute(fence)? == 0 {
        return Err("a stale token".into());
    }
    let claim = params![entry.player, entry.event, entry.amount, entry.source_key];
    if connection.prepare_cached(INSERT_CLAIM)?.execute(claim)? == 0 {
        return Ok(0);
    }
    match connection
        .prepare_cached(CREDIT)?
        .execute([entry.player, entry.amount])?
    {
        0 => Err("an insufficient balance".into()),
        _ => Ok(1),
    }
}
