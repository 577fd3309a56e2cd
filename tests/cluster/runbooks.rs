//! Runs the shell blocks of `docs/operate/runbooks.md` and the Kubernetes ones of `deploy/README.md`.
//!
//! Hosts, ports and mount paths are mapped to local ones. The tests perform what the prose says between two blocks. On
//! loopback and without a settings file, `cluster init` finds a store that already exists; `init.rs` tests the rest.

use std::collections::{BTreeMap, VecDeque};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use lease_core::wire::Reply;
use tests::clock::{repeat_while, wait_until};
use tests::cluster::free_ports;
use tests::resp::words;
use tests::show::show;
use tests::tunnel::Tunnel;
use tests::{Client, Exit, Launch, Node, artifact, launch};

/// Secrets become directories, and `exec` runs locally. The test starts the pods.
const KUBECTL: &str = r#"
kubectl() {
  case "$*" in
    "create secret generic lease-store --from-file="*) mkdir -p secrets; cp "${5#*=}" secrets ;;
    "create secret generic lease-store-certificates --from-file="*)
      mkdir -p certificates; find "${5#*=}" -maxdepth 1 -type f -exec cp {} certificates \; ;;
    "exec lease-store-0 -- "*) shift 3; "$@" ;;
    "apply -f "*) cp "$3" applied.yaml ;;
    "replace -f -" | "delete pod lease-store-1") ;;
    *) echo "unexpected: kubectl $*" >&2; return 1 ;;
  esac
}
"#;

/// The test is every user, and starts the unit itself.
const SUDO: &str = r#"
sudo() {
  case "$*" in
    "systemctl enable --now lease-store" | "systemctl disable --now lease-store") ;;
    "chown -R lease-store: lib/lease-store") ;;
    systemctl* | chown*) echo "unexpected: sudo $*" >&2; return 1 ;;
    *) "$@" ;;
  esac
}
"#;
const SYSTEMD_HEADING: &str = "## With systemd";

struct Runbook {
    nodes: BTreeMap<u64, Node>,
    directory: tempfile::TempDir,
    first_port: u16,
    prelude: String,
    blocks: VecDeque<String>,
}

fn document(path: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)).unwrap()
}

impl Runbook {
    fn new(text: &str) -> Option<Self> {
        if Command::new("openssl").arg("version").output().is_err() {
            let text = b"\n!!! SKIPPED: the runbooks (install openssl)\n";
            std::io::Write::write_all(&mut std::io::stderr(), text).unwrap();
            return None;
        }
        let blocks = text.split("```sh\n").skip(1);
        Some(Self {
            nodes: BTreeMap::new(),
            directory: tempfile::tempdir().unwrap(),
            first_port: free_ports(3),
            prelude: String::new(),
            blocks: blocks
                .map(|rest| rest.split_once("```").unwrap().0.replace("\\\n", ""))
                .collect(),
        })
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn localize(&self, text: &str) -> String {
        let mut text = text
            .replace("10.0.0.", "127.0.0.")
            .replace("localhost", "127.0.0.1")
            .replace("/var/lib", "lib")
            .replace("/etc/lease-store/", "")
            .replace("/usr/local/bin/", "")
            .replace("/certificates/", "certificates/")
            .replace("/secrets/", "secrets/");
        for n in 0..3 {
            text = text
                .replace(
                    &format!("lease-store-{n}.lease-store-nodes"),
                    &format!("127.0.0.{}", n + 1),
                )
                .replace(&format!(":742{n}"), &format!(":{}", self.first_port + n));
        }
        text
    }

    fn shell(&self, line: &str) -> Node {
        let programs = artifact::server_binary().parent().unwrap().display();
        let mut command = Command::new("sh");
        launch::without_settings(&mut command);
        command
            .args(["-ec", &self.localize(&format!("{}\n{line}", self.prelude))])
            .env("PATH", format!("{programs}:{}", std::env::var("PATH").unwrap()))
            .current_dir(&self.directory)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        Node::spawn(&mut command)
    }

    /// Runs the next block, which must contain `landmark`. Returns the output of its last finished command.
    fn run(&mut self, landmark: &str) -> String {
        let block = self.blocks.pop_front().unwrap();
        assert!(block.contains(landmark), "expected {landmark:?} in:\n{block}");
        self.run_lines(&block)
    }

    fn run_lines(&mut self, block: &str) -> String {
        let mut output = String::new();
        for line in block.lines() {
            if let Some(rest) = line.strip_prefix("start_node ") {
                let process = self.shell(line);
                self.nodes
                    .insert(rest.split_once(' ').unwrap().0.parse().unwrap(), process);
            } else {
                let exit = self.settle(line);
                assert_eq!(exit.code, Some(0), "{line}\n{exit:#?}");
                output = exit.stdout;
            }
        }
        self.nodes.values_mut().for_each(Node::wait_until_ready);
        output
    }

    /// Runs a command, and repeats it if it says to try again or finds a node unhealthy, as one is after a stall.
    fn settle(&self, line: &str) -> Exit {
        let is_temporary = |exit: &Exit| {
            exit.says_try_again()
                || exit.stdout.contains("is degraded")
                || exit.stderr.contains("too slow to serve")
        };
        repeat_while(is_temporary, || self.shell(line).wait())
    }

    fn take(&mut self, id: u64) -> Node {
        self.nodes.remove(&id).unwrap()
    }

    fn wait_for_reply(&self, id: u64, command: &str, reply: &str) {
        let tunnel = Tunnel::to(
            self.nodes.get(&id).unwrap().resp(),
            &self.path("lease-certs/ca.pem"),
        );
        let password = fs::read_to_string(self.path("password")).unwrap();
        let pipeline = [vec!["AUTH", password.trim()], words(command)];
        let mut client = Client::connect(tunnel.address()).reconnecting();
        wait_until(command, || {
            let replies = client.call_pipeline(&pipeline);
            assert_eq!(replies.first(), Some(&Reply::OK));
            show(replies.last()?).starts_with(reply).then_some(())
        });
    }

    /// Runs the unit's `ExecStart` with its `Environment`, and these settings for the cluster.
    fn start_unit(&self, cluster: &str) -> Node {
        let unit = document("deploy/lease-store.service");
        let value = |key| unit.lines().find_map(|line| line.strip_prefix(key)).unwrap();
        let settings = format!("listen = '10.0.0.1:7420'\nadmin = '10.0.0.1:7421'\n[cluster]\n{cluster}");
        fs::write(self.path("lease-store.toml"), self.localize(&settings)).unwrap();
        let (variable, command) = (value("Environment="), value("ExecStart="));
        self.shell(&format!("exec env {variable} {command}"))
    }

    /// Starts a pod with its settings from the applied ConfigMap.
    fn pod(&self, pod: u64) -> Node {
        let manifest = fs::read_to_string(self.path("applied.yaml")).unwrap();
        let (_, rest) = manifest
            .split_once(&format!("lease-store-{pod}.toml: |\n"))
            .unwrap();
        let settings: String = rest
            .split_inclusive('\n')
            .take_while(|line| line.starts_with("    "))
            .collect();
        let settings = settings.replace("0.0.0.0", &format!("127.0.0.{}", pod + 1));
        fs::write(self.path(&format!("{pod}.toml")), self.localize(&settings)).unwrap();
        self.shell(&format!(
            "exec lease-store --config {pod}.toml --data-dir volume-{pod}"
        ))
    }
}

fn voters(table: &str) -> Vec<u64> {
    let rows = table.lines().filter_map(|row| row.split_once(" voter "));
    rows.map(|(id, _)| id.trim().parse().unwrap()).collect()
}

fn cluster_id(health: &str) -> u64 {
    u64::from_str_radix(health.split(' ').nth(1).unwrap(), 16).unwrap()
}

/// No member calls the removed node 3, so it offers connections of its own.
fn assert_removal_is_noticed(member: &Node) {
    let is_notice = |line: &str| line.contains("was removed or added") && line.ends_with("peer=3");
    wait_until("node 1 takes the offer as a removed node's", || {
        member.stderr().text().lines().any(is_notice).then_some(())
    });
}

fn transfer_to_node_2(book: &mut Runbook) {
    let transfer = book.blocks.front().unwrap().clone();
    let mut table = book.run("cluster transfer");
    // A stall of the host can cause another election before the reply.
    wait_until("node 2 leads", || {
        let leads = table.starts_with("leader: node 2");
        if !leads {
            table = book.run_lines(&transfer);
        }
        leads.then_some(())
    });
}

#[test]
#[ignore = "needs OpenSSL"]
fn every_runbook_works_as_written() {
    let page = document("docs/operate/runbooks.md");
    let Some(mut book) = Runbook::new(page.split_once(SYSTEMD_HEADING).unwrap().0) else {
        return;
    };
    // With `exec`, signals reach the node instead of its shell.
    book.prelude = book
        .blocks
        .pop_front()
        .unwrap()
        .replace("lease-store serve", "exec lease-store serve");
    book.run("start_node 3");
    book.run("cluster init");
    assert_eq!(voters(&book.run("cluster status")), [1, 2, 3]);
    book.wait_for_reply(1, "SET lock me PX 600000", "+OK");
    let original_id = cluster_id(&book.run("cluster health"));

    transfer_to_node_2(&mut book);
    book.take(1).stop();
    book.run("start_node 1");

    book.take(3).stop();
    assert!(book.run("cluster update").contains("127.0.0.13:"));
    book.wait_for_reply(3, "GET lock", "\"me\"");

    assert_eq!(voters(&book.run("cluster add 4")), [1, 2, 3, 4]);
    assert_eq!(voters(&book.run("cluster remove 3")), [1, 2, 4]);
    assert_removal_is_noticed(&book.nodes[&1]);
    book.take(3).stop();

    book.take(2).kill();
    assert_eq!(voters(&book.run("cluster remove 2")), [1, 4, 5]);
    // The list still has node 2, at the address where node 5 now shows its certificate.
    book.take(1).stop();
    book.run_lines("start_node 1 10.0.0.1 --cluster \"$MEMBERS\"");

    book.prelude.push_str("TOKEN=4000000000000000\n");
    book.run("raise-token-floor");
    book.wait_for_reply(5, "SET raised me PX 600000", "+OK");
    book.wait_for_reply(5, "LEASE.TOKEN raised me", ":400000000000000");

    book.prelude.push_str("BACKUP=leases-2027-01-04.backup\n");
    for step in [
        "certs --node 1",
        "cat new-certs",
        "cp new-certs",
        "cp -R",
        "backup",
    ] {
        book.run(step);
        for id in [1, 5] {
            book.wait_for_reply(id, "GET lock", "\"me\"");
        }
    }

    book.run("--data-dir drill");
    let drill = Launch::in_directory(&book.path("drill")).start();
    assert_eq!(drill.client().say("SET lock drill NX PX 1000"), "+OK");
    book.wait_for_reply(5, "GET lock", "\"me\"");

    for log in [1, 4, 5].map(|id| book.nodes[&id].stderr().text()) {
        assert!(!log.contains("node-2.lease-store"), "{log}");
    }

    book.nodes.retain(|id, _| *id == 1);
    let refused = book.shell("admin 10.0.0.1 backup refused.backup").wait();
    refused.expect_failure(&["needs a quorum", "copy its data directory with `cp -a`"]);
    book.take(1).stop();
    let copy = book.run_lines("cp -a data-1 copy\nlease-store verify copy");
    assert!(copy.contains("last token 400000000000000"), "{copy}");

    book.run("start_node 6 10.0.0.1 --join");
    book.wait_for_reply(6, "SET lock you NX PX 1000", "-HOLDOFF");
    assert_eq!(voters(&book.run("cluster add 8")), [6, 7, 8]);
    assert_ne!(cluster_id(&book.run("cluster health")), original_id);

    book.nodes.clear();
    book.run("start_node 9 10.0.0.9 --join");
    book.wait_for_reply(9, "SET lock you NX PX 1000", "-HOLDOFF");
    assert!(book.blocks.is_empty(), "not run: {:?}", book.blocks);
}

#[test]
#[ignore = "needs OpenSSL"]
fn the_systemd_form_restores_a_survivor_in_place() {
    let page = document("docs/operate/runbooks.md");
    let Some(mut book) = Runbook::new(page.split_once(SYSTEMD_HEADING).unwrap().1) else {
        return;
    };
    book.prelude = SUDO.to_owned();
    book.run("systemctl enable");
    let mut survivor = book.start_unit("node-id = 1");
    survivor.stderr().wait_for_text("holds no store");
    book.settle("lease-store cluster init --hold-off 0s --admin http://10.0.0.1:7421")
        .expect_clean();
    survivor.wait_until_ready();
    assert_eq!(survivor.client().say("SET lock me PX 600000"), "+OK");
    survivor.stop();

    book.run("systemctl disable");
    book.run("lease-store restore");
    let mut restored = book.start_unit("node-id = 6\npeer-listen = '10.0.0.1:7422'\njoin = true");
    restored.wait_until_ready();
    let reply = restored.client().say("SET lock you NX PX 1000");
    assert!(reply.starts_with("-HOLDOFF"), "{reply}");
    assert!(book.blocks.is_empty(), "not run: {:?}", book.blocks);
}

#[test]
#[ignore = "needs OpenSSL"]
fn the_kubernetes_lost_volume_recipe_works_as_written() {
    let readme = document("deploy/README.md");
    let Some(mut book) = Runbook::new(readme.split_once("## Kubernetes").unwrap().1) else {
        return;
    };
    book.prelude = KUBECTL.to_owned();
    fs::create_dir(book.path("deploy")).unwrap();
    fs::write(
        book.path("deploy/kubernetes.yaml"),
        document("deploy/kubernetes.yaml"),
    )
    .unwrap();
    book.run("kubectl apply");
    assert!(!book.path("certificates/ca.key").exists());
    book.nodes = (0..3).map(|pod| (pod, book.pod(pod))).collect();
    for pod in book.nodes.values() {
        pod.stderr().wait_for_text("holds no store");
    }
    book.run("cluster init");
    book.wait_for_reply(0, "SET lock me PX 600000", "+OK");

    let manifest = document("deploy/kubernetes.yaml");
    let (_, pre_stop) = manifest.split_once("command: [").unwrap();
    let pre_stop = pre_stop.split_once(']').unwrap().0.replace(',', "");
    book.settle(&pre_stop).expect_clean();

    let (_, cron_job) = manifest.split_once("- >-\n").unwrap();
    let backup = Vec::from_iter(cron_job.lines().take(2)).concat();
    let backup = backup
        .replace("/backups/", "")
        .replace("lease-store:", "localhost:");
    book.settle(&backup).expect_clean();
    book.settle("lease-store verify ???.backup").expect_clean();

    book.take(1).kill();
    fs::remove_dir_all(book.path("volume-1")).unwrap();
    book.pod(1).wait().expect_failure(&["cluster remove"]);
    book.run("cluster remove");
    book.run("delete pod");
    book.nodes.insert(1, book.pod(1));
    assert_eq!(voters(&book.run("cluster add")), [1, 3, 4]);
    book.take(0).kill();
    book.wait_for_reply(1, "GET lock", "\"me\"");
    assert!(book.blocks.is_empty(), "not run: {:?}", book.blocks);
}
