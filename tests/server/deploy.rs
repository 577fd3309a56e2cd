//! The settings, settings files and metric names that `deploy/` uses must exist.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use tests::service::Service;
use tests::tunnel::{Certificates, Tunnel};
use tests::{Launch, artifact, http, run_command};

/// Every file of `deploy/`, with its name.
fn files() -> Vec<(String, String)> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy");
    let entries = std::fs::read_dir(folder).unwrap().map(Result::unwrap);
    let read = entries.filter(|entry| entry.path().is_file()).map(|entry| {
        let name = entry.file_name().into_string().unwrap();
        (name, std::fs::read_to_string(entry.path()).unwrap())
    });
    read.collect()
}

/// Returns the identifiers in `text` that start with `beginning`.
fn names<'a>(text: &'a str, beginning: &str) -> BTreeSet<&'a str> {
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    words.filter(|word| word.starts_with(beginning)).collect()
}

#[test]
fn every_setting_of_the_deployments_is_one() {
    let ledger = Command::new(artifact::ledger_binary())
        .args(["serve", "--help"])
        .output()
        .unwrap();
    let known = [
        run_command(["serve", "--help"]).stdout,
        String::from_utf8(ledger.stdout).unwrap(),
    ];
    for (beginning, known) in ["LEASE_STORE_", "REWARD_LEDGER_"].into_iter().zip(&known) {
        let known = names(known, beginning);
        assert!(known.len() > 3, "{known:?}");
        let files = files();
        let asked = files.iter().map(|(name, text)| (name, names(text, beginning)));
        let asked: Vec<_> = asked.filter(|(_, settings)| !settings.is_empty()).collect();
        assert!(!asked.is_empty());
        for (file, settings) in asked {
            assert!(settings.is_subset(&known), "{file}: {settings:?}");
        }
    }
}

/// Returns the settings files embedded in `text` as `NAME.toml: |` blocks.
fn settings_files(text: &str) -> Vec<String> {
    let blocks = text.split(".toml: |\n").skip(1);
    let within = blocks.map(|rest| rest.lines().take_while(|line| line.starts_with("    ")));
    within
        .map(|lines| lines.map(|line| format!("{}\n", line.trim())).collect())
        .collect()
}

#[test]
fn the_settings_files_of_the_deployments_are_understood() {
    let directory = tempfile::tempdir().unwrap();
    let all: Vec<String> = files()
        .iter()
        .flat_map(|(_, text)| settings_files(text))
        .collect();
    assert_eq!(all.len(), 3);
    for text in all {
        let path = directory.path().join("settings.toml");
        std::fs::write(&path, &text).unwrap();
        let data = directory.path().join("data");
        let exit = Launch::from_file(&path)
            .args([Path::new("--data-dir"), &data])
            .run_to_end();
        // The only error is a missing secret, which exists only in the cluster.
        exit.expect_failure(&["/secrets/password"]);
    }
}

#[test]
fn the_unit_and_the_image_let_the_settings_file_choose_the_data_directory() {
    for (file, directive) in [
        ("lease-store.service", "\nEnvironment="),
        ("Dockerfile", "\nENV "),
    ] {
        let (_, text) = files().into_iter().find(|(name, _)| name == file).unwrap();
        let (_, assignment) = text.split_once(directive).unwrap();
        let (variable, _) = assignment.split_once('=').unwrap();
        let directory = tempfile::tempdir().unwrap();
        let [settings, default, chosen] =
            ["settings.toml", "default", "chosen"].map(|name| directory.path().join(name));
        let run_with = |text: &str| {
            std::fs::write(&settings, text).unwrap();
            let launch = Launch::from_file(&settings).env(variable, &default);
            let node = launch.listen("127.0.0.1:0").admin("127.0.0.1:0").spawn();
            node.stderr().wait_for_text("holds no store");
            node.stop();
        };

        run_with(&format!("data-dir = '{}'", chosen.display()));
        assert!(chosen.exists() && !default.exists(), "{file} overrides data-dir");
        run_with("");
        assert!(default.exists(), "{file} sets no default");
    }
}

#[test]
fn every_metric_of_the_dashboard_and_of_the_alerts_is_exported() {
    // With TLS, for the certificate metric.
    let certificates = Certificates::new();
    let node = Launch::in_memory().args(certificates.of_node(1)).start();
    let admin = Tunnel::to(node.admin(), &certificates.authority());
    let ledger = Service::start("memory:", &[]);
    let told = [
        http::get(admin.address(), "/metrics").body,
        http::get(ledger.address(), "/metrics").body,
    ];
    for (beginning, told) in ["lease_", "reward_ledger_"].into_iter().zip(&told) {
        let told = names(told, beginning);
        for file in ["grafana.json", "alerts.yaml"] {
            let (_, text) = files().into_iter().find(|(name, _)| name == file).unwrap();
            let asked = names(&text, beginning);
            assert!(!asked.is_empty() && asked.is_subset(&told), "{file}: {asked:?}");
        }
    }
    node.stop();
}

#[test]
#[ignore = "needs promtool"]
fn the_alert_rules_pass_their_promtool_tests() {
    let deploy = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy");
    let read = |name| std::fs::read_to_string(deploy.join(name)).unwrap();
    let (rules, cases) = (read("alerts.yaml"), read("alerts.test.yaml"));
    for alert in rules
        .lines()
        .filter_map(|line| line.trim().strip_prefix("- alert: "))
    {
        assert!(
            cases.contains(&format!("alertname=\"{alert}\"")),
            "{alert} is not tested"
        );
    }
    match Command::new("promtool")
        .args(["test", "rules", "alerts.test.yaml"])
        .current_dir(&deploy)
        .output()
    {
        Ok(output) => assert!(output.status.success(), "{output:?}"),
        Err(_) => {
            let text = b"\n!!! SKIPPED: alert rules (install promtool, Debian package prometheus)\n";
            std::io::Write::write_all(&mut std::io::stderr(), text).unwrap();
        }
    }
}

#[test]
#[ignore = "needs promtool"]
fn the_kubernetes_scrape_job_is_valid() {
    let (_, manifest) = files()
        .into_iter()
        .find(|(name, _)| name == "kubernetes.yaml")
        .unwrap();
    let (_, job) = manifest.split_once("lease-store.yaml: |\n").unwrap();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, job.split_once("---").unwrap().0).unwrap();
    let mut promtool = Command::new("promtool");
    promtool
        .args(["check", "config", "--syntax-only"])
        .arg(file.path());
    let output = promtool.output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn the_kubernetes_hook_waits_in_every_release_if_its_pod_serves() {
    let (_, manifest) = files()
        .into_iter()
        .find(|(name, _)| name == "kubernetes.yaml")
        .unwrap();
    let (_, hook) = manifest.split_once("command: [sh, -c, '").unwrap();
    let (hook, _) = hook.split_once("', hook, ").unwrap();
    // A degraded cluster gives 0 up to release 0.8.0, and 3 since. A pod that does not serve gives 1.
    for (status, calls) in [(0, "\n--wait=45s\n"), (3, "\n--wait=45s\n"), (1, "\n")] {
        let script = format!("health() {{ echo \"$@\"; return {status}; }}; {hook}");
        let output = Command::new("sh")
            .args(["-c", &script, "hook", "health"])
            .output();
        assert_eq!(output.unwrap().stdout, calls.as_bytes(), "{status}");
    }
}

#[test]
fn no_deployment_runs_cluster_init_by_itself() {
    for (name, text) in files().into_iter().filter(|(name, _)| name != "README.md") {
        let mut settings = text.lines().filter(|line| !line.trim_start().starts_with('#'));
        assert!(!settings.any(|line| line.contains("--hold-off")), "{name}");
    }
}

#[test]
fn the_kubernetes_upgrade_restarts_a_pod_only_after_30_healthy_seconds() {
    // Only `$down` reports a fault, and only three times. A deleted pod takes its place.
    const KUBECTL: &str = r#"
        exec 3>&1 >/dev/null
        sleep() {
            if [[ -z $down ]]; then ((healthy_for += $1)); elif ((++waits == 3)); then down=; fi
        }
        kubectl() {
            if [[ $1 == delete ]]; then
                ((healthy_for >= 30)) || echo "too early" >&3
                echo "$3" >&3; down=$3 waits=0 healthy_for=0
            elif [[ $2 == "$down" ]]; then
                echo "cluster 1 is degraded"
            else
                echo "cluster 1 is healthy"
            fi
        }
    "#;
    let text = |name| files().into_iter().find(|(found, _)| found == name).unwrap().1;
    assert!(text("kubernetes.yaml").contains("\n  updateStrategy: {type: OnDelete}\n"));
    let readme = text("README.md");
    let (_, section) = readme.split_once("### Upgrade").unwrap();
    let block = section.split("```").nth(1).unwrap().strip_prefix("bash").unwrap();
    for down in ["", "lease-store-0", "lease-store-1", "lease-store-2"] {
        let mut bash = Command::new("bash");
        let output = bash
            .env("down", down)
            .args(["-c", &format!("{KUBECTL}{block}")])
            .output()
            .unwrap();
        assert_eq!(
            output.stdout, b"lease-store-0\nlease-store-1\nlease-store-2\n",
            "{down}: {output:?}"
        );
    }
}
