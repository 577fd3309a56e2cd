//! Commands on a sled ledger that is damaged, or whose directory cannot be written.

use std::fs::{self, File, Permissions};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

use crate::program::{Serving, program, run, run_to_end};

const NOBODY: u32 = 65_534;
const CLAIM: &str = r#"{"resource": "lock:42", "fence_token": "7", "player_id": "42", "reward_event_id": "quest-1",
    "item": "gold", "amount": "500", "attempt_id": "first"}"#;

fn store_in(dir: &Path) -> String {
    format!("sled:{}", dir.display())
}

#[test]
fn a_creation_and_a_repair_are_logged_and_the_repair_is_counted() {
    let dir = tempfile::tempdir().unwrap();
    let service = Serving::start(&store_in(dir.path()));
    assert_eq!(service.post("/v1/claims", CLAIM).0, 201);
    assert!(
        service
            .get("/metrics")
            .1
            .contains("reward_ledger_repairs_total 0")
    );
    assert!(
        service
            .stop_and_read_log()
            .contains("creating a new, empty ledger")
    );

    fs::remove_dir_all(dir.path().join("sled")).unwrap();
    let audit = run(&store_in(dir.path()), &["audit"]);
    assert_eq!(audit.code, Some(0), "{audit:?}");
    assert!(
        audit.stderr.contains("repaired the ledger's database"),
        "{audit:?}"
    );

    fs::remove_dir_all(dir.path().join("index")).unwrap();
    let service = Serving::start(&store_in(dir.path()));
    assert_eq!(service.post("/v1/claims", CLAIM).0, 200);
    assert!(
        service
            .get("/metrics")
            .1
            .contains("reward_ledger_repairs_total 1")
    );
    let log = service.stop_and_read_log();
    assert!(
        log.contains("repairing it from the database") && !log.contains("creating"),
        "{log}"
    );
}

fn change_modes(modes: &str, dir: &Path) {
    assert!(
        Command::new("chmod")
            .args(["-R", modes])
            .arg(dir)
            .status()
            .unwrap()
            .success()
    );
}

#[cfg(target_os = "linux")]
#[test]
fn a_read_only_snapshot_of_a_killed_ledger_is_exported() {
    let [dir, temporary] = [(); 2].map(|()| tempfile::tempdir_in("/tmp").unwrap());
    fs::set_permissions(&temporary, Permissions::from_mode(0o777)).unwrap();
    let export = || {
        // Root may write anywhere, and another user may not be able to reach the program by its path.
        let ordinary = program(&store_in(dir.path()), &["export"]);
        let file = File::open(ordinary.get_program()).unwrap();
        let mut command = Command::new(format!("/proc/self/fd/{}", file.as_raw_fd()));
        command
            .args(ordinary.get_args())
            .env_clear()
            .env("TMPDIR", temporary.path());
        if rustix::process::geteuid().is_root() {
            command.uid(NOBODY).gid(NOBODY);
        }
        run_to_end(command)
    };
    let service = Serving::start(&store_in(dir.path()));
    assert_eq!(service.post("/v1/claims", CLAIM).0, 201);
    change_modes("a=rX", dir.path());
    let while_open = export();
    assert!(
        while_open.code == Some(1) && while_open.stderr.contains("open elsewhere"),
        "{while_open:?}"
    );
    drop(service);

    let exported = export();
    assert_eq!(exported.code, Some(0), "{exported:?}");
    assert_eq!(fs::read_dir(&temporary).unwrap().count(), 0);
    change_modes("u+w", dir.path());
    let expected = run(&store_in(dir.path()), &["export"]).stdout;
    assert!(expected.contains("quest-1"));
    assert!(exported.stdout.lines().skip(1).eq(expected.lines().skip(1)));
}
