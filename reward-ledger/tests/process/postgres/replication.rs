//! Standbys, failover and host lists.

use std::process::{Command, Stdio};
use std::sync::Arc;

use reward_ledger::testing::server::PostgresServer;
use rustix::process::{Pid, Signal, kill_process};

use super::{
    Service, can_be_read, claim, configure, fails, own_server, run, sql, wait_for_value, wait_until,
};
use crate::done;

const CLAIMS: &str = "SELECT count(*) FROM reward_claim";

fn host_list(servers: [&PostgresServer; 2], database: &str) -> String {
    let [first, second] = servers.map(|server| server.socket_dir().to_str().unwrap().replace('/', "%2F"));
    format!("postgres://postgres@{first},{second}/{database}")
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_commit_that_the_standby_never_confirmed_has_an_unknown_outcome() {
    let primary = own_server().await;
    let admin = crate::created(primary.uri("postgres", "postgres"));
    done(&run(&admin, &claim(1)), "applied");
    let standby = primary.standby().await.unwrap();
    configure(&primary, "synchronous_standby_names", "*").await;
    let hosts = host_list([&primary, &standby], "postgres");
    let [service, other] = [2..22, 22..42].map(|players| {
        let service = Service::start(&hosts, "");
        // Opens all its connections while the standby still confirms commits.
        service.grants_all(players);
        Arc::new(service)
    });

    configure(&standby, "primary_conninfo", "").await;
    wait_for_value(&admin, "SELECT count(*) FROM pg_stat_replication", "0").await;
    let send = |service: &Arc<Service>| {
        let service = Arc::clone(service);
        std::thread::spawn(move || service.claim(42))
    };
    let cancel = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
    let first = send(&service);
    wait_until("a commit that only the primary has", async || {
        sql(&admin, cancel).await;
        sql(&admin, CLAIMS).await == ["42"]
    })
    .await;
    let replay = send(&other);
    wait_until("both responses", async || {
        sql(&admin, cancel).await;
        first.is_finished() && replay.is_finished()
    })
    .await;
    let [first, replay] = [first, replay].map(|request| request.join().unwrap());
    assert_eq!((first.0, replay.0), (503, 503), "{first:?} {replay:?}");
    assert!(first.1.contains(r#""may_have_applied":true"#), "{first:?}");
    service.wait_for_log("synchronous standby").await;

    drop(primary);
    sql(&standby.url("postgres"), "SELECT pg_promote()").await;
    assert_eq!(service.claim(2).0, 200);
    assert_eq!(service.claim(42).0, 201);
    assert_eq!(service.claim(42).0, 200);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_payout_rerun_waits_for_the_standby() {
    let primary = own_server().await;
    let admin = primary.uri("postgres", "postgres");
    done(&run(&admin, "migrate --outbox --schema public"), "up to date");
    let standby = primary.standby().await.unwrap();
    configure(&primary, "synchronous_standby_names", "*").await;
    configure(&standby, "primary_conninfo", "").await;
    wait_for_value(&admin, "SELECT count(*) FROM pg_stat_replication", "0").await;
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("payout.csv");
    std::fs::write(&file, "player_id,reward_event_id,item,amount\n1,rank,gold,500\n").unwrap();
    let stated = crate::payout::sheets::stated("1,rank,gold,500");
    let payout = format!(
        "payout {} --resource lock --fence-token 7 {stated}",
        file.display()
    );
    // Leaves a commit that only the primary has, as an interrupted run does.
    let local = format!("{admin}?options=-c%20synchronous_commit%3Dlocal");
    done(&run(&local, &payout), "applied: 500");
    done(&run(&admin, &format!("{payout} --dry-run")), "replayed: 500");

    let rerun = {
        let (admin, payout) = (admin.clone(), payout.clone());
        std::thread::spawn(move || run(&admin, &payout))
    };
    let cancel = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
    wait_until("the rerun", async || {
        sql(&admin, cancel).await;
        rerun.is_finished()
    })
    .await;
    fails(rerun.join().unwrap(), &["standby"]);

    configure(&primary, "synchronous_standby_names", "").await;
    done(&run(&admin, &payout), "replayed: 500");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_standby_can_be_read_and_is_skipped_for_writes() {
    let primary = own_server().await;
    done(
        &run(&crate::created(primary.uri("postgres", "postgres")), &claim(1)),
        "applied",
    );
    let standby = primary.standby().await.unwrap();
    let alone = standby.uri("postgres", "postgres");
    can_be_read(&alone);
    fails(run(&alone, &claim(2)), &["standby", "connect to the primary"]);

    for (target, order, is_standby) in [
        ("primary", [&standby, &primary], false),
        ("read-write", [&standby, &primary], false),
        ("any", [&standby, &primary], true),
        ("standby", [&primary, &standby], true),
        ("read-only", [&primary, &standby], true),
        ("prefer-standby", [&primary, &standby], true),
        ("prefer-standby", [&primary, &primary], false),
    ] {
        let hosts = format!("{}?target_session_attrs={target}", host_list(order, "postgres"));
        let exit = run(&hosts, "fence get lock:1");
        done(&exit, "7");
        let warned = exit.stderr.contains("connected to a standby");
        assert_eq!(warned, is_standby, "{target}: {exit:#?}");
    }
    done(
        &run(&host_list([&standby, &primary], "postgres"), &claim(2)),
        "applied",
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_frozen_first_host_is_skipped() {
    let second = PostgresServer::shared().await;
    let first = own_server().await;
    let name = second.restricted_database().await;
    let pid_file = std::fs::read_to_string(first.socket_dir().join("data/postmaster.pid")).unwrap();
    let postmaster = Pid::from_raw(pid_file.lines().next().unwrap().parse().unwrap()).unwrap();
    kill_process(postmaster, Signal::STOP).unwrap();

    let hosts = format!("{}?connect_timeout=3", host_list([&first, second], &name));
    done(&run(&hosts, &claim(1)), "applied");
    assert_eq!(sql(&second.url(&name), CLAIMS).await, ["1"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_running_base_backup_is_no_standby() {
    let primary = own_server().await;
    let admin = primary.uri("postgres", "postgres");
    done(&run(&admin, "migrate --schema public"), "up to date");
    sql(&admin, "CREATE ROLE worker LOGIN").await;
    let dir = tempfile::tempdir().unwrap();
    let mut backup = Command::new("pg_basebackup")
        .args(["--dbname", &admin, "--checkpoint=fast", "--max-rate=32k"])
        .args(["--slot=copy", "--create-slot", "--pgdata"])
        .arg(dir.path())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let senders = "SELECT string_agg(state, ' ' ORDER BY state) FROM pg_stat_replication";
    wait_for_value(&admin, senders, "backup streaming").await;

    // Only the first role can read the senders' states.
    let mut warnings = Vec::new();
    for role in ["postgres", "worker"] {
        let query = "SELECT ledger_replication_warnings()";
        warnings.extend(sql(&primary.uri(role, "postgres"), query).await);
    }
    drop(primary);
    backup.wait().unwrap();
    assert_eq!(warnings, Vec::<String>::new());
}
