//! Parsing and precedence. Nothing here opens a connection.

use std::time::Duration;

use super::Conninfo;
use crate::error::InvalidConfig;
use crate::store::postgres::Access;
use crate::store::postgres::connection::hosts::Servers;

fn resolve(text: &str, variables: &[(&str, &str)]) -> Result<Servers, InvalidConfig> {
    let lookup = |name: &str| Some(variables.iter().find(|(key, _)| *key == name)?.1.into());
    Servers::new(
        &Conninfo::resolve(text, &lookup)?,
        Access::ReadWrite,
        Duration::from_secs(10),
    )
}

fn hosts(servers: &Servers) -> String {
    let hosts: Vec<_> = servers
        .hosts
        .iter()
        .map(|host| format!("{}:{}", host.name, host.port))
        .collect();
    hosts.join(" ")
}

#[test]
fn strings_that_the_driver_accepts_keep_their_meaning() {
    for (text, expected) in [
        (
            "postgres://me:p?x/%ff%@a:5,[::1],[::2]:7/d%20b?connect_timeout=3&",
            "a:5 ::1:5432 ::2:7",
        ),
        (
            "postgresql://me@%2Fa%20b/db?options=-c%20a=b&tcp_user_timeout=10000",
            "/a b:5432",
        ),
        ("postgres://me:%+f%4@a/db", "a:5432"),
        ("postgres://a/db?host=b&port=2", "a:5432 b:2"),
        (
            r"host = a,b port=1 user=m\ e password='a \'sslmode=x\\' dbname='\'\\'",
            "a:1 b:1",
        ),
        ("hostaddr=127.0.0.1 password=a://b", "127.0.0.1:5432"),
    ] {
        let servers = resolve(text, &[]).unwrap();
        assert_eq!(hosts(&servers), expected);
        let [ours, drivers] = [servers.driver, text.parse().unwrap()].map(|config| {
            let names = [config.get_user(), config.get_dbname(), config.get_options()];
            let timeouts = [config.get_connect_timeout(), config.get_tcp_user_timeout()];
            format!("{names:?} {timeouts:?} {:?}", config.get_password())
        });
        assert_eq!(ours, drivers);
    }
}

#[test]
fn the_settings_of_providers_and_of_other_programs_are_accepted() {
    let variables = [("PGTZ", "UTC"), ("PGCLIENTENCODING", "LATIN1")];
    for query in [
        "sslmode=require&channel_binding=require&options=endpoint%3Da",
        "sslmode=require&gssencmode=disable&sslcompression=0&client_encoding=utf8",
    ] {
        let servers = resolve(&format!("postgres://me@a/db?{query}"), &variables);
        assert_eq!(hosts(&servers.unwrap()), "a:5432");
    }
}

#[test]
fn the_string_overrides_the_service_file_which_overrides_the_environment() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let text = "\u{feff}[game]\r\n# note\r\nuser=file\r\n\r\ndbname=file \r\n[bad]\r\nsslmod=require";
    std::fs::write(&file, text).unwrap();
    let variables = [
        ("PGSERVICEFILE", file.path().to_str().unwrap()),
        ("PGSERVICE", "game"),
        ("PGDATABASE", "variable"),
        ("PGHOST", "variable"),
        ("PGPORT", "7"),
    ];
    let servers = resolve("postgres://a?user=me@corp", &variables).unwrap();
    assert_eq!(hosts(&servers), "a:7");
    assert_eq!(
        (servers.driver.get_user(), servers.driver.get_dbname()),
        (Some("me@corp"), Some("file"))
    );
    let error = resolve("service=bad", &variables).err().unwrap().to_string();
    assert!(error.contains("line 7: unknown parameter sslmod"), "{error}");
}

#[test]
fn a_setting_that_cannot_be_applied_is_refused_by_name_without_its_value() {
    for variable in
        "PGSSLMODE PGPORT PGHOSTADDR PGSSLCRL PGGSSENCMODE PGREQUIREAUTH PGREQUIREPEER PGSSLKEY PGSSLSNI \
         PGCHANNELBINDING PGCONNECT_TIMEOUT PGTARGETSESSIONATTRS PGLOADBALANCEHOSTS PGSSLMINPROTOCOLVERSION"
            .split(' ')
    {
        let error = resolve("host=a", &[(variable, "hunter2")])
            .err()
            .unwrap()
            .to_string();
        assert!(error.contains(variable) && !error.contains("hunter2"), "{error}");
    }
    for (text, expected) in [
        ("postgres://me:a@hunter2@a/db", "%40"),
        ("postgres://a/db?currentSchema=x", "--schema"),
        ("postgres://a/db?sslmode", "name=value"),
        ("host=a password=a hunter2 user=me", "unknown parameter"),
        ("host=a =x sslmode=require", "unknown parameter"),
        ("host=a password='hunter2", "closing quote"),
        ("host=a sslpassword=hunter2", "decrypt"),
        ("host=a requiressl=1", "use sslmode"),
        ("host=a krbsrvname=hunter2", "unknown parameter krbsrvname"),
        ("host=a port=1,2", "each host"),
        ("host=a tcp_user_timeout=10", "milliseconds"),
        ("service=missing", "PGSERVICEFILE"),
    ] {
        let error = resolve(text, &[]).err().unwrap().to_string();
        assert!(error.contains(expected) && !error.contains("hunter2"), "{error}");
    }
}
