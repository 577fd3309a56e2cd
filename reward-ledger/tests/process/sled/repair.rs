//! Commands on a sled ledger that is damaged, or whose directory cannot be written.

use std::fs::{self, File, Permissions};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

use crate::program::{Serving, program, run, run_to_end};

pub(crate) const NOBODY: u32 = 65_534;
const CLAIM: &str = r#"{"resource": "lock:42", "fence_token": "7", "player_id": "42", "reward_event_id": "quest-1",
    "item": "gold", "amount": "500", "attempt_id": "first"}"#;

fn store_in(dir: &Path) -> String {
    format!("sled:{}", dir.display())
}

#[test]
fn a_creation_and_a_repair_are_logged_and_the_repair_is_counted() {
    let dir = tempfile::tempdir().unwrap();
    let created = run(&store_in(dir.path()), &["create", "--outbox"]);
    assert!(
        created.stderr.contains("creating a new, empty ledger"),
        "{created:?}"
    );
    let service = Serving::start(&store_in(dir.path()));
    assert_eq!(service.post("/v1/claims", CLAIM).0, 201);
    assert!(
        service
            .get("/metrics")
            .1
            .contains("reward_ledger_repairs_total 0")
    );
    assert_eq!(service.stop(), Some(0));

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

/// Root may write anywhere. Another user may not be able to reach the program by its path, so keep the file open.
#[cfg(target_os = "linux")]
pub(crate) fn without_root(store: &str, words: &[&str]) -> (Command, File) {
    let ordinary = program(store, words);
    let file = File::open(ordinary.get_program()).unwrap();
    let mut command = Command::new(format!("/proc/self/fd/{}", file.as_raw_fd()));
    command.args(ordinary.get_args()).env_clear();
    if rustix::process::geteuid().is_root() {
        command.uid(NOBODY).gid(NOBODY);
    }
    (command, file)
}

#[cfg(target_os = "linux")]
#[test]
fn a_stopped_export_removes_its_copy_although_nobody_reads_its_output() {
    use std::io::Read as _;
    use std::process::Stdio;

    use rustix::process::{Pid, Signal, kill_process};

    let [dir, temporary] = [(); 2].map(|()| tempfile::tempdir_in("/tmp").unwrap());
    fs::set_permissions(&temporary, Permissions::from_mode(0o777)).unwrap();
    let (store, payout) = (
        crate::sled_ledger(&dir.path().join("ledger")),
        dir.path().join("payout.csv"),
    );
    let rows = String::from_iter((1..=500).map(|player| format!("{player},quest,gold,1\n")));
    fs::write(&payout, format!("player_id,reward_event_id,item,amount\n{rows}")).unwrap();
    let words = [
        "payout",
        payout.to_str().unwrap(),
        "--resource=lock",
        "--fence-token=1",
        "--event=quest",
        "--expect-total=500",
        "--new-item=gold",
        "--max-new-players=500",
    ];
    run(&store, &words).expect_clean();
    change_modes("a=rX", dir.path());

    let (mut command, _program) = without_root(&store, &["export"]);
    command.env("TMPDIR", temporary.path());
    let mut export = command
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    // The rest of the export does not fit into the pipe.
    let mut output = export.stdout.take().unwrap();
    output.read_exact(&mut [0; 1_000]).unwrap();
    kill_process(Pid::from_child(&export), Signal::TERM).unwrap();
    assert!(!export.wait().unwrap().success());
    change_modes("u+w", dir.path());
    assert_eq!(fs::read_dir(&temporary).unwrap().count(), 0);
}

#[cfg(target_os = "linux")]
#[test]
fn a_read_only_snapshot_of_a_killed_ledger_is_exported() {
    let [dir, temporary] = [(); 2].map(|()| tempfile::tempdir_in("/tmp").unwrap());
    fs::set_permissions(&temporary, Permissions::from_mode(0o777)).unwrap();
    let export = || {
        let (mut command, _program) = without_root(&store_in(dir.path()), &["export"]);
        command.env("TMPDIR", temporary.path());
        run_to_end(command)
    };
    let service = Serving::start(&crate::sled_ledger(dir.path()));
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
