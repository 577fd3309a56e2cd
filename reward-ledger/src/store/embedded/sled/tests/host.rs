//! Limits that the host sets for a whole process. Each test runs itself again as that process.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::time::Duration;

use rustix::process::{Resource, Rlimit, geteuid, getrlimit, setrlimit};

use super::{assert_paid, open, open_with, pay};
use crate::store::Health;
use crate::store::embedded::sled::SledConfig;
use crate::testing::crash;

const DIR: &str = "REWARD_LEDGER_CHILD_DIR";
const NOBODY: u32 = 65_534;

fn assert_succeeds(command: &mut Command) {
    let ended = command.stderr(std::process::Stdio::piped()).output().unwrap();
    assert!(
        ended.status.success() && String::from_utf8_lossy(&ended.stdout).contains("@done"),
        "{ended:?}"
    );
}

#[tokio::main(flavor = "current_thread")]
async fn exhaust_descriptors() {
    let dir = tempfile::tempdir().unwrap();
    let config = SledConfig::builder(dir.path()).checkpoint_bytes(500);
    let ledger = open_with(config.stuck_after(Duration::from_millis(500)));
    let limit = Rlimit {
        current: Some(64),
        ..getrlimit(Resource::Nofile)
    };
    setrlimit(Resource::Nofile, limit).unwrap();
    ledger.keep_balances().await.unwrap();
    let idle = Vec::from_iter(std::iter::from_fn(|| File::open("/dev/null").ok()));

    let (rewards, mut quests) = (crate::Rewards::unfenced(ledger.clone()), 0);
    let grant = |quest: i64| rewards.grant(42, format!("quest-{quest}"), [("gold", 1)]);
    while grant(quests).await.is_ok() {
        quests += 1;
    }
    let health = ledger.health();
    drop(idle);
    assert!(matches!(health, Health::Stalled | Health::Serving), "{health:?}");

    for quest in quests..quests + 20 {
        while let Err(error) = grant(quest).await {
            assert!(error.is_retryable(), "{error:?}");
            tokio::task::yield_now().await;
        }
    }
    ledger.close().await.unwrap();
    assert_paid(dir.path(), quests + 20, "after the wait").await;
    crash::say("done");
}

mod timed {
    use super::*;

    #[test]
    fn a_checkpoint_waits_for_a_free_file_descriptor() {
        crash::run_if_child(exhaust_descriptors);
        assert_succeeds(&mut crash::child(None));
    }
}

#[tokio::main(flavor = "current_thread")]
async fn create_and_reopen() {
    let dir = std::path::PathBuf::from(std::env::var_os(DIR).unwrap());
    assert!(fs::read_dir(dir.parent().unwrap()).is_err());
    let ledger = open(&dir);
    pay(&ledger, 0..2).await;
    ledger.close().await.unwrap();
    assert_paid(&dir, 2, "reopened").await;
    crash::say("done");
}

#[test]
fn a_ledger_opens_in_a_parent_that_cannot_be_listed() {
    crash::run_if_child(create_and_reopen);
    let parent = tempfile::tempdir_in("/tmp").unwrap();
    let dir = parent.path().join("ledger");
    fs::create_dir(&dir).unwrap();
    // Another user may not be able to reach this program by its path.
    let (child, mut command) = (crash::child(None), Command::new("/proc/self/exe"));
    let variables = child.get_envs().filter_map(|(key, value)| Some((key, value?)));
    command.args(child.get_args()).envs(variables).env(DIR, &dir);
    if geteuid().is_root() {
        chown(&dir, Some(NOBODY), Some(NOBODY)).unwrap();
        command.uid(NOBODY).gid(NOBODY);
    }
    fs::set_permissions(&parent, Permissions::from_mode(0o311)).unwrap();
    assert_succeeds(&mut command);
    fs::set_permissions(&parent, Permissions::from_mode(0o700)).unwrap();
}
