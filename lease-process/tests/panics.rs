//! Panic handling in a real process: each test runs itself again as the server.
#![expect(
    clippy::disallowed_methods,
    clippy::unwrap_used,
    reason = "these tests need unsupervised tasks"
)]

use std::process::{Command, Output};
use std::time::Duration;

const CHILD: &str = "LEASE_PROCESS_TEST_CHILD";

/// Runs `task` in a server process, which exits with status 0 if it survives for `lifetime`.
async fn server(test: &str, lifetime: Duration, task: impl Future<Output = ()> + Send + 'static) -> Output {
    if std::env::var_os(CHILD).is_none() {
        let mut child = Command::new(std::env::current_exe().unwrap());
        return child.args(["--exact", test]).env(CHILD, "1").output().unwrap();
    }
    let serving = lease_process::serve();
    tokio::spawn(task).await.unwrap_err();
    let _ = tokio::time::timeout(lifetime, std::future::pending::<()>()).await;
    drop(serving);
    std::process::exit(0)
}

#[tokio::test]
async fn a_panic_in_a_task_ends_the_process() {
    let task = async { panic!("injected") };
    let exit = server(
        "a_panic_in_a_task_ends_the_process",
        Duration::from_secs(30),
        task,
    )
    .await;
    assert_eq!(exit.status.code(), Some(1), "{exit:?}");
    assert!(
        String::from_utf8_lossy(&exit.stderr).contains("injected"),
        "{exit:?}"
    );
}

#[tokio::test]
async fn a_panic_in_a_connection_is_contained() {
    let task = lease_process::panics::contained(async { panic!("injected") });
    let exit = server(
        "a_panic_in_a_connection_is_contained",
        Duration::from_secs(3),
        task,
    )
    .await;
    assert_eq!(exit.status.code(), Some(0), "{exit:?}");
    assert!(
        String::from_utf8_lossy(&exit.stderr).contains("closing a connection"),
        "{exit:?}"
    );
}
