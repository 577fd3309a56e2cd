//! The service configured by variables alone, as its systemd unit and its container do it.

use std::process::Command;

use crate::program::{Serving, program, run};

fn serve(variables: &[(&str, &str)]) -> Command {
    let mut command = program("memory:", &["serve", "--listen", "127.0.0.1:0"]);
    for (name, value) in variables {
        command.env(format!("REWARD_LEDGER_{name}"), value);
    }
    command
}

#[test]
fn every_option_of_the_service_has_the_variable_of_its_name() {
    let help = run("memory:", &["serve", "--help"]).stdout;
    let words = help.lines().filter_map(|line| line.split_whitespace().next());
    let options: Vec<&str> = words.filter_map(|word| word.strip_prefix("--")).collect();
    assert!(options.len() > 25, "{help}");
    for option in options {
        let variable = format!("[env: REWARD_LEDGER_{}", option.to_uppercase().replace('-', "_"));
        assert!(
            help.contains(&format!("{variable}=")) || help.contains(&format!("{variable}]")),
            "--{option} has no variable"
        );
    }
}

#[test]
fn a_switch_follows_the_value_of_its_variable() {
    let unfenced = r#"{"unfenced": true, "player_id": "42", "amount": "5", "item": "gold",
        "reward_event_id": "e", "attempt_id": "a"}"#;
    for (value, granted) in [("true", true), ("1", true), ("false", false), ("0", false)] {
        let serving = Serving::spawn(serve(&[("ALLOW_UNFENCED", value)]));
        let (status, told) = serving.post("/v1/claims", unfenced);
        assert_eq!(status == 201, granted, "{value}: {told}");
    }
}

#[test]
fn a_switch_that_is_off_excludes_nothing() {
    let (target, memory) = (
        ("TARGET", "http://127.0.0.1:1/items"),
        ("TARGET_REMEMBERS", "86400"),
    );
    for other in [("TARGET_STATUS_QUERY", "key"), ("TARGET_TELLS", "86400")] {
        let serving = Serving::spawn(serve(&[target, memory, other, ("TARGET_NO_STATUS", "false")]));
        assert_eq!(serving.stop(), Some(0));
        let refused = serve(&[target, memory, other, ("TARGET_NO_STATUS", "true")])
            .output()
            .unwrap();
        assert_eq!(refused.status.code(), Some(2), "{refused:?}");
    }
}
