//! What opening a database reports.

use std::error::Error as _;

use super::installed;
use crate::error::StorageFailure;
use crate::store::postgres::link::Link;
use crate::store::postgres::migrations::{MIGRATIONS, apply};
use crate::store::postgres::{PostgresConfig, PostgresConfigBuilder, PostgresStore};
use crate::testing::server::{PostgresServer, execute};

/// The error as the command line prints it.
async fn refusal(config: PostgresConfigBuilder) -> String {
    let opened = PostgresStore::open_with(config.build().unwrap()).await;
    lease_core::error_chain(&*opened.unwrap_err().concise())
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_source_of_a_connection_error_is_a_storage_failure() {
    let url = PostgresServer::shared().await.url("absent");
    let error = PostgresStore::open(url).await.unwrap_err();
    assert_eq!(error.to_string(), "could not connect to the database");
    let source = error.source().unwrap().downcast_ref::<StorageFailure>();
    let Some(StorageFailure::Database { action, .. }) = source else {
        panic!("{error:?}");
    };
    assert_eq!(*action, "open a session");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_connection_error_has_one_prefix() {
    let server = PostgresServer::shared().await;
    let empty = tempfile::tempdir().unwrap();
    for (url, cause) in [
        (server.url("absent"), "FATAL: database"),
        (format!("host={} user=a", empty.path().display()), "No such file"),
    ] {
        let error = refusal(PostgresConfig::builder(url)).await;
        let [prefix, host, rest] = Vec::from_iter(error.splitn(3, ": ")).try_into().unwrap();
        assert_eq!(prefix, "could not connect to the database");
        assert!(host.ends_with("port 5432") && rest.starts_with(cause), "{error}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_role_that_does_not_own_an_older_ledger_is_sent_to_its_owner() {
    let server = PostgresServer::shared().await;
    let url = server.database().await;
    let (_, role) = url.rsplit_once('=').unwrap();
    execute(&url, &format!("CREATE ROLE {role} LOGIN")).await.unwrap();
    let config = PostgresConfig::builder(&url).build().unwrap();
    let mut link = Link::open(&config).await.unwrap();
    for (applied, advice) in [(5, "as the role that owns"), (MIGRATIONS.len(), "GRANT")] {
        apply(&mut link, &config, &MIGRATIONS[..applied]).await.unwrap();
        let error = refusal(PostgresConfig::builder(server.uri(role, role))).await;
        assert!(error.contains(advice), "{error}");
        assert_eq!(error.contains("GRANT"), advice == "GRANT", "{error}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_schema_in_which_every_role_can_create_objects_gets_a_warning() {
    let url = PostgresServer::shared().await.database().await;
    // With a single subscriber, another test's thread can disable an event for this one.
    let _second = tracing::Dispatch::new(tracing::subscriber::NoSubscriber::default());
    let log = tempfile::NamedTempFile::new().unwrap();
    let subscriber = tracing_subscriber::fmt().with_writer(log.reopen().unwrap());
    let _logging = tracing::subscriber::set_default(subscriber.finish());
    installed(&url).await.close().await.unwrap();
    let remedy = "REVOKE CREATE ON SCHEMA public FROM PUBLIC";
    for (change, warnings) in [
        (remedy, 0),
        ("GRANT CREATE ON SCHEMA public TO PUBLIC", 1),
        (remedy, 1),
    ] {
        execute(&url, change).await.unwrap();
        drop(PostgresStore::open(&url).await.unwrap());
        let logged = std::fs::read_to_string(log.path()).unwrap();
        assert_eq!(logged.matches(remedy).count(), warnings, "{logged}");
    }
}
