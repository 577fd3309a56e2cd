//! The ledgers on PostgreSQL that a [`Granter`](super::granter::Granter) writes to.

use reward_ledger::testing::server::PostgresServer;
use reward_ledger::{Ledger, SqlxLedger};
use sqlx::PgPool;
use sqlx::postgres::PgConnectOptions;

use crate::Error;
use crate::database::connect;

const MANUAL: &str = include_str!("../../../docs/ledger/own-tables.md");
const OWNER: &str = "postgres";
/// The manual's grants for a worker.
const WORKER_GRANTS: &str = "GRANT USAGE ON SCHEMA ledger TO CALLER;
    GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA ledger TO CALLER";
/// What the manual adds for the service, and for `Ledger::on_postgres`.
const SERVICE_GRANTS: &str = "GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA ledger TO CALLER;
    GRANT USAGE, SELECT ON ALL SEQUENCES IN SCHEMA ledger TO CALLER";

/// Where a ledger's balances are.
#[derive(Clone, Copy)]
pub(super) enum Balances {
    /// As in the guides: the ledger keeps them, and the callers have a role of their own.
    Kept,
    /// In the manual's wallet, with its guard. The callers log in as the owner.
    WalletFunction,
}

/// A new database with a ledger.
pub(super) struct Database<'a> {
    server: &'a PostgresServer,
    name: String,
    pub(super) balances: Balances,
}

impl<'a> Database<'a> {
    pub(super) async fn install(server: &'a PostgresServer, balances: Balances) -> Result<Self, Error> {
        let url = server.database().await;
        let (_, name) = url.rsplit_once("dbname=").ok_or("the URL names no database")?;
        let database = Self {
            server,
            name: name.to_owned(),
            balances,
        };
        let pool = database.pool(OWNER).await?;
        let ledger = SqlxLedger::new(pool.clone());
        ledger.install_schema().await?;
        match balances {
            Balances::Kept => ledger.keep_balances().await?,
            Balances::WalletFunction => database.execute(manuals_wallet()?).await?,
        }
        pool.close().await;
        Ok(database)
    }

    /// The owner's URL.
    pub(super) fn url(&self) -> String {
        self.server.url(&self.name)
    }

    pub(super) async fn execute(&self, sql: &str) -> Result<(), Error> {
        Ok(connect(&self.url()).await?.batch_execute(sql).await?)
    }

    /// Shares statements, on a pool with sqlx's default settings.
    pub(super) async fn on_sqlx(&self) -> Result<SqlxLedger, Error> {
        let pool = self.pool(self.callers_role(&[WORKER_GRANTS]).await?).await?;
        Ok(SqlxLedger::new(pool).with_shared_statements())
    }

    pub(super) async fn on_postgres(&self) -> Result<Ledger, Error> {
        let role = self.callers_role(&[WORKER_GRANTS, SERVICE_GRANTS]).await?;
        Ok(Ledger::on_postgres(self.server.uri(role, &self.name)).await?)
    }

    /// Roles belong to the whole server, so a new one has the name of its database.
    async fn callers_role(&self, grants: &[&str]) -> Result<&str, Error> {
        if matches!(self.balances, Balances::WalletFunction) {
            return Ok(OWNER);
        }
        let (role, grants) = (&self.name, grants.join(";").replace("CALLER", &self.name));
        self.execute(&format!("CREATE ROLE {role} LOGIN; {grants}"))
            .await?;
        Ok(role)
    }

    async fn pool(&self, role: &str) -> Result<PgPool, Error> {
        let options = PgConnectOptions::new_without_pgpass()
            .socket(self.server.socket_dir())
            .port(self.server.port().unwrap_or(5432))
            .username(role)
            .database(&self.name);
        Ok(PgPool::connect_with(options).await?)
    }
}

fn manuals_wallet() -> Result<&'static str, Error> {
    let block = MANUAL.split_once("-- wallet.sql\n");
    let block = block.and_then(|(_, rest)| rest.split_once("```"));
    Ok(block.ok_or("the manual has no wallet.sql")?.0)
}
