//! Secret files work as editors save them and are reloaded. A password in the arguments is never shown.

use std::fs;
use std::io::Write as _;
use std::process::{Command, Stdio};

use rustix::process::Signal;

use crate::frameworks::{Framework, Items, Logged, eventually};
use crate::program::{program, read_answer, run};

const PASSWORD: &str = "hunter2";

#[test]
fn a_store_that_is_mistyped_is_named_without_its_password() {
    for store in [
        "postgress://ledger:hunter2@db.internal/rewards",
        "ledger:hunter2@db.internal",
        "host=db.internal password=hunter2",
        "postgres://ledger:hunter2@db.internal/rewards?sslmod=require",
        "postgres://ledger:hunter2@db.internal/rewards?sslmode=verify",
        "postgres://ledger:hunter2@db.internal:port/rewards",
    ] {
        let exit = run(store, &["audit"]);
        assert!(matches!(exit.code, Some(1 | 2)), "{exit:#?}");
        assert!(
            !exit.stderr.contains(PASSWORD) && !exit.stdout.contains(PASSWORD),
            "{exit:#?}"
        );
        assert!(exit.stderr.len() > 30, "it says what is wrong: {exit:#?}");
    }
}

#[test]
fn an_argument_that_is_mistyped_is_named_without_its_password() {
    let url = "postgres://ledger:hunter2@db.internal/rewards";
    let glued = format!("--stor={url}");
    for words in [
        &["audit", url] as &[&str],
        &["audit", "--stor", url],
        &["audit", &glued],
        &[url],
        &["outbox", url],
        &["serve", "--targe", "http://items/grant?http_key=hunter2"],
        &["serve", "http://items/grant/hunter2"],
        &["serve", "--listen", url],
    ] {
        let exit = run("memory:", words);
        assert_eq!(exit.code, Some(2), "{words:?}: {exit:#?}");
        assert!(!exit.stderr.contains(PASSWORD), "{words:?}: {exit:#?}");
    }
    let mistyped = run("memory:", &["audit", "--unheard"]);
    assert!(
        mistyped.code == Some(2) && mistyped.stderr.contains("--unheard"),
        "{mistyped:#?}"
    );
}

#[test]
fn a_store_of_the_environment_is_not_shown_either() {
    for words in [
        &["audit", "--help"] as &[&str],
        &["audit"],
        &["serve", "--target-tries", "x"],
    ] {
        let output = Command::new(program("memory:", &[]).get_program())
            .args(words)
            .env(
                "REWARD_LEDGER_STORE",
                "postgress://ledger:hunter2@db.internal/rewards",
            )
            .stdin(Stdio::null())
            .output()
            .unwrap();
        let said = [output.stdout, output.stderr].concat();
        let said = String::from_utf8(said).unwrap();
        assert!(!said.contains(PASSWORD), "{words:?}: {said}");
    }
}

#[test]
fn a_target_that_is_mistyped_is_named_without_its_password() {
    for target in [
        "htp://ledger:hunter2@items/",
        "http://ledger:hunter2@items:port/",
        "ledger:hunter2@items",
    ] {
        let exit = run(
            "memory:",
            &[
                "serve",
                "--listen",
                "127.0.0.1:0",
                "--target",
                target,
                "--target-remembers=0",
            ],
        );
        assert!(
            exit.code == Some(1) && exit.stderr.contains("target"),
            "{exit:#?}"
        );
        assert!(!exit.stderr.contains(PASSWORD), "{exit:#?}");
    }
}

const TOKEN: &str = "0123456789abcdef";

/// Writes to a socket, because the HTTP client refuses credentials that are not ASCII.
fn start_with_token(file: &std::path::Path) -> Logged {
    let dir = tempfile::tempdir().unwrap();
    let application = crate::program::app_token(dir.path());
    Logged::start("memory:", &["--token-file", file.to_str().unwrap(), &application])
}

fn status_with(ledger: &Logged, authorization: &str) -> u16 {
    let head = "GET /v1/outbox HTTP/1.1\r\nhost: localhost\r\nconnection: close";
    let mut socket = ledger.serving.connect();
    write!(socket, "{head}\r\nauthorization: {authorization}\r\n\r\n").unwrap();
    read_answer(&mut socket).unwrap().0
}

#[test]
fn a_token_file_works_as_editors_save_it_and_the_scheme_in_any_case() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let utf16 = format!("\u{feff}{TOKEN}\r\n");
    for content in [
        format!("{TOKEN} \r\n\r\n").into_bytes(),
        format!("\n{TOKEN}\n \n").into_bytes(),
        utf16.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        format!("\u{feff}{TOKEN}\n").into_bytes(),
        format!("\t{TOKEN}\u{a0}").into_bytes(),
    ] {
        fs::write(&file, content).unwrap();
        let ledger = start_with_token(file.path());
        for scheme in ["Bearer", "bearer", "BEARER "] {
            assert_eq!(status_with(&ledger, &format!("{scheme} {TOKEN}")), 200);
        }
        for wrong in [
            format!("Bearer{TOKEN}"),
            format!("Bearer \u{feff}{TOKEN}"),
            format!("Bearer {}", TOKEN.to_uppercase()),
        ] {
            assert_eq!(status_with(&ledger, &wrong), 401);
        }
    }
}

#[test]
fn the_token_file_is_reloaded_and_sighup_does_not_stop_the_service() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, TOKEN).unwrap();
    let ledger = start_with_token(file.path());
    fs::write(&file, format!("{TOKEN}\n{PASSWORD}")).unwrap();
    ledger.serving.process.signal(Signal::HUP);
    ledger.logged("line 2");
    assert_eq!(status_with(&ledger, &format!("Bearer {TOKEN}")), 200);
    fs::write(&file, format!("new-{TOKEN}")).unwrap();
    eventually(|| match status_with(&ledger, &format!("Bearer new-{TOKEN}")) {
        200 => Ok(()),
        status => Err(status.to_string()),
    });
    assert_eq!(status_with(&ledger, &format!("Bearer {TOKEN}")), 401);
    assert!(!ledger.serving.stop_and_read_log().contains(PASSWORD));
}

#[test]
#[ignore = "needs Express"]
fn the_header_file_is_sent_and_reloaded() {
    let (token, headers) = (
        tempfile::NamedTempFile::new().unwrap(),
        tempfile::NamedTempFile::new().unwrap(),
    );
    fs::write(&token, TOKEN).unwrap();
    fs::write(&headers, "Authorization: Bearer expired").unwrap();
    let (token, file) = (token.path().to_str().unwrap(), headers.path().to_str().unwrap());
    let Some(items) = Items::start(Framework::Express, &["--token-file", token]) else {
        return;
    };
    let options = [
        "--target",
        &items.url(),
        "--target-remembers=86400",
        "--target-header-file",
        file,
    ];
    let both = run(
        "memory:",
        &[
            &["serve", "--listen", "127.0.0.1:0", "--target-token-file", token],
            &options[..],
        ]
        .concat(),
    );
    assert!(
        both.code == Some(1) && both.stderr.contains("keep one"),
        "{both:#?}"
    );
    let ledger = Logged::start("memory:", &options);
    ledger.claim(42, "daily");
    ledger.logged("status 401");
    fs::write(
        file,
        format!("\u{feff}X-Tenant: 7\r\n\r\nAuthorization: Bearer {TOKEN} \r\n"),
    )
    .unwrap();
    assert_eq!(ledger.settled(), ["delivered done"]);
}
