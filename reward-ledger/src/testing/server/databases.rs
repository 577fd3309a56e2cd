//! A database for each test. On the shared server, a ledger is installed once, in a template that the tests copy.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::LazyLock;

use tokio_postgres::Client;

use super::{PostgresServer, USER, connect, execute};
use crate::error::Cause;
use crate::store::installer::{self, MIGRATIONS};
use crate::{PostgresConfig, PostgresStore};

/// Part of each template's name, so that code with another schema never copies it.
static INSTALLER_HASH: LazyLock<u64> =
    LazyLock::new(|| BuildHasherDefault::<DefaultHasher>::new().hash_one(installer::statement(MIGRATIONS)));

/// An installation records its database in two rows. Unless they are rewritten, a copy appears to be a restored ledger.
/// The rows are found by their indexes, because some tests count the scans of whole tables.
const RECORD_ORIGIN: &str = "SET enable_seqscan = off; \
     UPDATE reward_origin SET identity = reward_identity(), written_by = DEFAULT WHERE one; \
     SELECT reward_record_key_origin()";

#[expect(clippy::expect_used, reason = "a test cannot go on without its database")]
impl PostgresServer {
    /// Creates an empty database and returns its connection string.
    ///
    /// # Panics
    /// If it cannot be created.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn database(&self) -> String {
        let admin = connect(&self.url(USER)).await.expect("the server answers");
        let name = copy(&admin, "template0").await;
        self.url(&name.expect("a database can be made"))
    }

    /// Like [`PostgresServer::database`], with an empty ledger in the schema `ledger`. It uses the outbox.
    ///
    /// # Panics
    /// If either cannot be created.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn database_with_ledger(&self) -> String {
        self.database_with_ledgers(&["ledger"]).await
    }

    /// Like [`PostgresServer::database`], with an empty ledger in the schema `public`, where a test's own SQL finds it.
    ///
    /// # Panics
    /// If either cannot be created.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn database_with_public_ledger(&self) -> String {
        self.database_with_ledgers(&["public"]).await
    }

    /// `schemas` are names that need no quotes.
    pub(crate) async fn database_with_ledgers(&self, schemas: &[&str]) -> String {
        let name = self.create_ledgers(schemas).await;
        self.url(&name.expect("a ledger can be made"))
    }

    /// Creates a migrated database and a role with only DML on its tables and `USAGE, SELECT` on its sequences. Returns
    /// the name of both.
    ///
    /// # Panics
    /// If either cannot be created.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn restricted_database(&self) -> String {
        let url = self.database_with_public_ledger().await;
        let (_, name) = url.rsplit_once('=').expect("the URL ends with the name");
        let grants = format!(
            "CREATE ROLE {name} LOGIN; REVOKE CREATE ON SCHEMA public FROM PUBLIC; \
             GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO {name}; \
             GRANT USAGE, SELECT ON ALL SEQUENCES IN SCHEMA public TO {name}"
        );
        execute(&url, &grants).await.expect("the role is created");
        name.to_owned()
    }

    /// Returns the name of a new database that has an empty ledger in each schema.
    async fn create_ledgers(&self, schemas: &[&str]) -> Result<String, Cause> {
        let admin = connect(&self.url(USER)).await?;
        // A test's own server rarely has a second ledger, so a template would only add a copy.
        if !self.is_shared {
            return self.install(&admin, schemas).await;
        }
        let name = copy(&admin, &self.template(&admin, schemas).await?).await?;
        for schema in schemas {
            let record = format!("SET search_path = {schema}; {RECORD_ORIGIN}");
            execute(&self.url(&name), &record).await?;
        }
        Ok(name)
    }

    /// Returns the name of the template that has a ledger in each schema. The first session that needs it creates it.
    async fn template(&self, admin: &Client, schemas: &[&str]) -> Result<String, Cause> {
        let template = format!("template_{}_{:016x}", schemas.join("_"), *INSTALLER_HASH);
        // The server also releases this lock if the caller fails or is killed.
        let lock = format!("SELECT pg_advisory_lock(hashtext('{template}'))");
        admin.batch_execute(&lock).await?;
        let find = format!("SELECT FROM pg_database WHERE datname = '{template}'");
        if admin.query_opt(&find, &[]).await?.is_none() {
            // It gets its name only when it is complete. A session in it would prevent copies.
            let draft = self.install(admin, schemas).await?;
            let publish = format!(
                "ALTER DATABASE {draft} ALLOW_CONNECTIONS false; ALTER DATABASE {draft} RENAME TO {template}"
            );
            admin.batch_execute(&publish).await?;
        }
        admin.batch_execute("SELECT pg_advisory_unlock_all()").await?;
        Ok(template)
    }

    /// Installs ledgers in a new database, and returns the database's name.
    async fn install(&self, admin: &Client, schemas: &[&str]) -> Result<String, Cause> {
        let name = copy(admin, "template0").await?;
        for schema in schemas {
            let config = PostgresConfig::builder(self.url(&name)).schema(*schema);
            PostgresStore::install_schema(config.build()?).await?;
            execute(&self.url(&name), &format!("SELECT {schema}.ledger_use_outbox()")).await?;
        }
        Ok(name)
    }
}

/// Copies a database, and returns the name of the copy.
async fn copy(admin: &Client, template: &str) -> Result<String, tokio_postgres::Error> {
    // A transaction id is unique among all the processes that share the server.
    let unique: i64 = admin.query_one("SELECT txid_current()", &[]).await?.get(0);
    let name = format!("test_{unique}");
    let create = format!("CREATE DATABASE {name} TEMPLATE {template}");
    admin.batch_execute(&create).await?;
    Ok(name)
}

#[cfg(test)]
mod tests {
    use super::{PostgresServer, execute};
    use crate::PostgresStore;

    /// Whether each of the two rows belongs to its own database, and the number of rows in each table.
    const STATE: &str = "SELECT identity = reward_identity() AND written_by = xmin::text::bigint FROM reward_origin; \
         SELECT value::jsonb = jsonb_build_object('names', reward_key_names(), 'table', 'payment_attempt'::regclass::oid) \
         FROM reward_setting WHERE name = 'key_origin'; \
         SELECT relname || query_to_xml('SELECT count(*) FROM ' || relname, true, true, '')::text \
         FROM pg_stat_user_tables ORDER BY relname";

    #[tokio::test]
    #[ignore = "needs PostgreSQL"]
    async fn a_copied_ledger_is_like_an_installed_one() {
        let server = PostgresServer::shared().await;
        let (installed, copied) = tokio::join!(server.database(), server.database_with_public_ledger());
        drop(PostgresStore::for_test(&installed).await.unwrap());
        let expected = execute(&installed, STATE).await.unwrap();
        assert_eq!(expected[..2], ["t", "t"]);
        assert_eq!(execute(&copied, STATE).await.unwrap(), expected);
    }
}
