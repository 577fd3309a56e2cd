//! The server's durability settings, and the store's own configuration.

use std::time::Duration;

use super::{applied, gold, installed};
use crate::error::{ClaimError, StoreError};
use crate::store::postgres::{OpenPostgresError, PostgresConfig, PostgresStore};
use crate::testing::server::{PostgresServer, connect};

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn unsafe_settings_are_refused_and_named() {
    let server = PostgresServer::start(&[("fsync", "off")]).await.unwrap();
    let refused = PostgresStore::for_test(server.url("postgres")).await.unwrap_err();
    assert!(
        matches!(refused, OpenPostgresError::UnsafeSetting { setting: "fsync" }),
        "{refused:?}"
    );

    let url = PostgresServer::shared().await.database().await;
    let admin = connect(&url).await.unwrap();
    let name: String = admin
        .query_one("SELECT current_database()", &[])
        .await
        .unwrap()
        .get(0);
    let weaken = format!("ALTER DATABASE {name} SET synchronous_commit = off");
    admin.batch_execute(&weaken).await.unwrap();
    let refused = PostgresStore::for_test(&url).await.unwrap_err();
    assert!(
        matches!(
            refused,
            OpenPostgresError::UnsafeSetting {
                setting: "synchronous_commit"
            }
        ),
        "{refused:?}"
    );
    assert!(!refused.is_retryable());
}

/// A setting can change under an open connection; each transaction looks.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_server_that_becomes_unsafe_is_refused_from_the_next_claim_on() {
    let server = PostgresServer::start(&[]).await.unwrap();
    let url = server.url("postgres");
    let ledger = installed(&url).await;
    applied(
        ledger
            .claim(gold(1, 42, "week-34").build().unwrap())
            .await
            .unwrap(),
    );
    let admin = connect(&url).await.unwrap();
    admin.batch_execute("ALTER SYSTEM SET fsync = off").await.unwrap();
    admin.batch_execute("SELECT pg_reload_conf()").await.unwrap();
    let mut week = 0;
    let refused = loop {
        week += 1;
        match ledger
            .claim(gold(1, 1, &format!("week-{week}")).build().unwrap())
            .await
        {
            Ok(_) if week < 2_000 => {}
            other => break other.unwrap_err(),
        }
    };
    assert!(!refused.may_have_applied());
    let ClaimError::Store(StoreError::Unavailable { failure, .. }) = &refused else {
        panic!("{refused:?}");
    };
    assert!(failure.to_string().contains("fsync"), "{failure}");
}

#[test]
fn a_configuration_never_shows_its_password_and_holds_together() {
    let config = PostgresConfig::builder("postgres://ledger:hunter2@db/rewards")
        .build()
        .unwrap();
    assert!(!format!("{config:?}").contains("hunter2"));
    let builder = PostgresConfig::builder("postgres://ledger:hunter2@db/rewards");
    assert!(!format!("{builder:?}").contains("hunter2"));
    for refused in [
        PostgresConfig::builder("postgres://ledger:hunter2@db:port/rewards").build(),
        PostgresConfig::builder("postgres://ledger:hunter2@db/rewards?sslmode=whatever").build(),
        PostgresConfig::builder("host=db").writers(0).build(),
        PostgresConfig::builder("host=db")
            .patience(Duration::from_millis(1))
            .build(),
    ] {
        let refused = refused.unwrap_err();
        assert!(!format!("{refused} {refused:?}").contains("hunter2"), "{refused}");
    }
}
