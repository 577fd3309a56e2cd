//! The settings file: TOML whose keys are the names of the flags, with a section for the cluster.
//!
//! An unknown key is an error that names its line and the nearest known key, so a typo cannot silently drop a setting.

use std::net::{Ipv4Addr, SocketAddr};
use std::num::NonZeroU64;
use std::path::Path;
use std::str::FromStr;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::duration;
use super::settings::Settings;
use crate::ClusterConfig;

/// The section for cluster settings.
const CLUSTER: &str = "cluster";

/// Declares the keys of the file, each as `SECTION, NAME => FIELD = PARSER`. The parser is a method of [`Entry`].
macro_rules! keys {
    ($($section:expr, $name:literal => $($field:ident).+ = $parser:ident($($wanted:literal)?);)+) => {
        /// The section and name of each key.
        const KEYS: &[(Option<&str>, &str)] = &[$(($section, $name)),+];

        /// Parses the value of a key that is in [`KEYS`] into its field.
        fn set(settings: &mut Settings, entry: &Entry<'_>) -> Result<(), Located> {
            match entry.key {
                $($name => settings.$($field).+ = Some(entry.$parser($($wanted)?)?),)+
                other => unreachable!("{other} is not in KEYS"),
            }
            Ok(())
        }

        /// Takes from `file` whatever `settings` leaves unset.
        pub(crate) fn fill_unset(mut settings: Settings, file: Settings) -> Settings {
            $(settings.$($field).+ = settings.$($field).+.or(file.$($field).+);)+
            settings
        }
    };
}

keys! {
    None, "data-dir" => data_dir = parsed("a path");
    None, "memory" => memory = switch();
    None, "listen" => listen = address();
    None, "admin" => admin = address();
    None, "advertise" => advertise = parsed("a quoted \"host:port\"");
    None, "sentinel-name" => sentinel_name = parsed("a quoted ASCII name without spaces");
    None, "sentinel-listen" => sentinel_listen = address();
    None, "password-file" => password_file = parsed("a path");
    None, "users-file" => users_file = parsed("a path");
    None, "quotas-file" => quotas_file = parsed("a path");
    None, "tls-cert" => tls.tls_cert = parsed("a path");
    None, "tls-key" => tls.tls_key = parsed("a path");
    None, "tls-ca" => tls.tls_ca = parsed("a path");
    None, "peer-tls-cert" => tls.peer_tls_cert = parsed("a path");
    None, "peer-tls-key" => tls.peer_tls_key = parsed("a path");
    None, "peer-tls-ca" => tls.peer_tls_ca = parsed("a path");
    None, "insecure" => insecure = switch();
    None, "token-floor" => token_floor = number();
    None, "max-connections" => max_connections = number();
    None, "auth-timeout" => auth_timeout = duration();
    None, "max-leases" => limits.max_leases = positive();
    None, "max-state-bytes" => limits.max_state_bytes = positive();
    None, "max-waiters" => limits.max_waiters = positive();
    None, "max-waiters-per-name" => limits.max_waiters_per_name = positive();
    None, "max-request-ids" => limits.max_request_ids = positive();
    None, "max-value" => max_value = number();
    None, "databases" => databases = number();
    None, "allow-flush" => allow_flush = switch();
    None, "workers" => workers = number();
    Some(CLUSTER), "node-id" => node_id = number();
    Some(CLUSTER), "peer-listen" => peer_listen = address();
    Some(CLUSTER), "members" => cluster = members();
    Some(CLUSTER), "join" => join = switch();
    Some(CLUSTER), "heartbeat-interval" => heartbeat_interval = duration();
    Some(CLUSTER), "election-timeout" => election_timeout = duration();
}

/// An error at a byte offset of the file.
#[derive(Debug)]
struct Located {
    offset: usize,
    problem: String,
}

/// Reads a settings file.
pub(crate) fn read(path: &Path) -> anyhow::Result<Settings> {
    let text = std::fs::read(path).and_then(|bytes| Ok(lease_process::text::decode(&bytes)?));
    let path = path.display();
    let text = text.with_context(|| format!("cannot read the configuration file {path}"))?;
    parse(&text)
        .map_err(|Located { offset, problem }| anyhow!("{path}:{}: {problem}", line_of(&text, offset)))
}

fn parse(text: &str) -> Result<Settings, Located> {
    let table = DeTable::parse(text).map_err(|error| Located {
        offset: error.span().map_or(0, |span| span.start),
        problem: format!("not TOML: {}", error.message()),
    })?;
    let mut settings = Settings::default();
    take_all(table.get_ref(), None, &mut settings)?;
    Ok(settings)
}

fn take_all(table: &DeTable<'_>, section: Option<&str>, settings: &mut Settings) -> Result<(), Located> {
    for (key, value) in table {
        let name: &str = key.get_ref();
        let entry = Entry { key: name, value };
        match (section, name, value.get_ref()) {
            (None, CLUSTER, DeValue::Table(cluster)) => take_all(cluster, Some(CLUSTER), settings)?,
            (None, CLUSTER, _) => {
                return Err(
                    entry.must_be("a section: [cluster] with \"node-id\", \"peer-listen\" and \"members\"")
                );
            }
            _ if KEYS.contains(&(section, name)) => set(settings, &entry)?,
            _ => {
                return Err(Located {
                    offset: key.span().start,
                    problem: format!(
                        "unknown key {name:?}; the nearest one is {}",
                        nearest(section, name)
                    ),
                });
            }
        }
    }
    Ok(())
}

/// A known key and its value.
struct Entry<'a> {
    key: &'a str,
    value: &'a Spanned<DeValue<'a>>,
}

impl Entry<'_> {
    fn parsed<T: FromStr>(&self, wanted: &'static str) -> Result<T, Located> {
        let text = self.value.get_ref().as_str().filter(|text| !text.is_empty());
        text.and_then(|text| text.parse().ok())
            .ok_or_else(|| self.must_be(wanted))
    }

    fn address(&self) -> Result<SocketAddr, Located> {
        self.parsed("an address in quotes, as \"127.0.0.1:7420\"")
    }

    fn duration(&self) -> Result<Duration, Located> {
        let text = self.value.get_ref().as_str();
        text.and_then(|text| duration::parse(text).ok())
            .ok_or_else(|| self.must_be("a quoted duration, such as \"10s\""))
    }

    fn positive(&self) -> Result<NonZeroU64, Located> {
        let number = self.number().ok().and_then(NonZeroU64::new);
        number.ok_or_else(|| self.must_be("a positive integer"))
    }

    fn switch(&self) -> Result<bool, Located> {
        let value = self.value.get_ref().as_bool();
        value.ok_or_else(|| self.must_be("true or false"))
    }

    fn number<T: TryFrom<i128>>(&self) -> Result<T, Located> {
        let number = self.value.get_ref().as_integer();
        number
            .and_then(|number| i128::from_str_radix(number.as_str(), number.radix()).ok())
            .and_then(|number| T::try_from(number).ok())
            .ok_or_else(|| self.must_be("an unquoted integer in its range"))
    }

    /// Parses a table of peer addresses by node id.
    fn members(&self) -> Result<ClusterConfig, Located> {
        const WANTED: &str = "a table of addresses by node ids, as { 1 = \"host:port\", 2 = \"host:port\" }";
        let table = self.value.get_ref().as_table();
        let mut members = Vec::new();
        for (id, address) in table.ok_or_else(|| self.must_be(WANTED))? {
            let member = Entry {
                key: self.key,
                value: address,
            };
            let id = id.get_ref().parse().map_err(|_| member.must_be(WANTED))?;
            let address = address.get_ref().as_str().ok_or_else(|| member.must_be(WANTED))?;
            members.push((id, address.to_owned()));
        }
        // The listen address is a placeholder. Another key sets it.
        let anywhere = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        ClusterConfig::new(members, anywhere).map_err(|error| self.located(error.to_string()))
    }

    fn must_be(&self, wanted: &'static str) -> Located {
        let (key, found) = (self.key, shown(self.value.get_ref()));
        self.located(format!("{key} must be {wanted}, not {found}"))
    }

    fn located(&self, problem: String) -> Located {
        Located {
            offset: self.value.span().start,
            problem,
        }
    }
}

/// Formats a value for an error message.
fn shown(value: &DeValue<'_>) -> String {
    match value {
        DeValue::String(text) => format!("{text:?}"),
        DeValue::Integer(number) => number.as_str().to_owned(),
        DeValue::Boolean(value) => value.to_string(),
        DeValue::Float(number) => number.as_str().to_owned(),
        DeValue::Datetime(_) | DeValue::Array(_) | DeValue::Table(_) => format!("a {}", value.type_str()),
    }
}

/// Names the known key with the smallest edit distance. A tie goes to the same section.
fn nearest(section: Option<&str>, name: &str) -> String {
    let asked = name.to_lowercase().replace('_', "-");
    let far = |(of, known): &(Option<&str>, &str)| (strsim::levenshtein(&asked, known), *of != section);
    match KEYS.iter().copied().min_by_key(far).unwrap_or_default() {
        (Some(section), name) => format!("{name:?} in [{section}]"),
        (None, name) => format!("{name:?}"),
    }
}

fn line_of(text: &str, offset: usize) -> usize {
    let before = text.bytes().take(offset);
    before.filter(|byte| *byte == b'\n').count().saturating_add(1)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    /// The reference page, whose example users copy.
    const OPERATING: &str = include_str!("../../../docs/reference/options.md");

    fn refused(text: &str) -> (usize, String) {
        let Located { offset, problem } = parse(text).unwrap_err();
        (line_of(text, offset), problem)
    }

    #[test]
    fn the_example_of_the_operating_guide_sets_every_key_and_makes_a_server() {
        let example = OPERATING
            .split("```toml\n")
            .nth(1)
            .and_then(|rest| rest.split("```").next());
        let settings = parse(example.unwrap()).unwrap();
        let said = example.unwrap();
        for (_, name) in KEYS {
            assert!(
                said.contains(&format!("{name} = ")),
                "{name} is not in the example"
            );
        }
        settings.resolve().unwrap();
    }

    #[test]
    fn every_option_has_a_key_and_every_key_an_option() {
        let mut keys: Vec<&str> = KEYS.iter().map(|(_, name)| *name).collect();
        keys.iter_mut()
            .filter(|name| **name == "members")
            .for_each(|name| *name = "cluster");
        keys.sort_unstable();
        let command = super::super::Cli::command();
        // Hidden ones are not for users.
        let shown = command.get_arguments().filter(|option| !option.is_hide_set());
        let options = shown.filter_map(clap::Arg::get_long);
        let mut options: Vec<&str> = options
            .filter(|name| !["config", "default-data-dir", "help", "version"].contains(name))
            .collect();
        options.sort_unstable();
        assert_eq!(keys, options);
        for option in options {
            assert!(
                OPERATING.contains(&format!("| `--{option}")),
                "--{option} is not in docs/reference/options.md"
            );
        }
    }

    #[test]
    fn a_key_that_is_not_known_is_named_with_its_line_and_the_nearest_one() {
        assert_eq!(
            refused("memory = true\n\nlisten_on = \"127.0.0.1:1\"\n"),
            (
                3,
                r#"unknown key "listen_on"; the nearest one is "listen""#.to_owned()
            )
        );
        assert_eq!(
            refused("data_dir = \"x\"").1,
            r#"unknown key "data_dir"; the nearest one is "data-dir""#
        );
        assert_eq!(
            refused("node-id = 1").1,
            r#"unknown key "node-id"; the nearest one is "node-id" in [cluster]"#
        );
        assert_eq!(
            refused("[cluster]\nnodeid = 1\n"),
            (
                2,
                r#"unknown key "nodeid"; the nearest one is "node-id" in [cluster]"#.to_owned()
            )
        );
        assert_eq!(
            refused("[cluster]\nworkers = 1\n").1,
            r#"unknown key "workers"; the nearest one is "workers""#
        );
    }

    #[test]
    fn a_value_of_another_kind_is_named_with_its_line() {
        for (text, line, said) in [
            (
                "\nlisten = 7420",
                2,
                "listen must be an address in quotes, as \"127.0.0.1:7420\", not 7420",
            ),
            ("memory = \"yes\"", 1, "memory must be true or false, not \"yes\""),
            (
                "workers = -1",
                1,
                "workers must be an unquoted integer in its range, not -1",
            ),
            (
                "databases = 256",
                1,
                "databases must be an unquoted integer in its range, not 256",
            ),
            ("cluster = \"1=a:1\"", 1, "cluster must be a section"),
            (
                "[cluster]\nmembers = [\"a:1\"]",
                2,
                "members must be a table of addresses by node ids",
            ),
            (
                "[cluster.members]\n1 = \"a:1\"\nx = \"b:1\"",
                3,
                "members must be a table of addresses",
            ),
            (
                "[cluster.members]\n1 = \"a:1\"",
                1,
                "--cluster needs at least two nodes",
            ),
            (
                "listen = \"127.0.0.1:1\"\nlisten = \"127.0.0.1:2\"",
                2,
                "not TOML: duplicate key",
            ),
            ("workers = 1\nlisten =", 2, "not TOML:"),
        ] {
            let (at, message) = refused(text);
            assert!(message.starts_with(said), "{text}: {message}");
            assert_eq!(at, line, "{text}: {message}");
        }
    }
}
