use std::fmt;
use std::num::NonZeroU16;

use thiserror::Error;

/// The port of an address that does not specify one.
pub(crate) const PORT_DEFAULT: u16 = 7_420;
/// The most endpoints in one list, which is more than any cluster has members.
const ENDPOINTS_MAX: usize = 64;
/// Characters that no host name contains. Text with one of them may contain a password.
const URL_CHARACTERS: [char; 5] = ['@', '/', '?', '#', '='];

/// The host and port of a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Endpoint {
    pub(crate) host: String,
    pub(crate) port: u16,
}

impl Endpoint {
    /// Parses a comma-separated list.
    pub(crate) fn parse_list(text: &str) -> Result<Vec<Self>, InvalidEndpoint> {
        let mut endpoints = Vec::new();
        Self::append(text, PORT_DEFAULT, &mut endpoints)
            .map_err(|problem| InvalidEndpoint::new(text, problem))?;
        Ok(endpoints)
    }

    /// Appends a comma-separated list to `endpoints`.
    pub(crate) fn append(
        text: &str,
        default_port: u16,
        endpoints: &mut Vec<Self>,
    ) -> Result<(), &'static str> {
        for part in text.split(',') {
            if endpoints.len() == ENDPOINTS_MAX {
                return Err("there are more than 64 servers");
            }
            endpoints.push(Self::parse(part.trim(), default_port)?);
        }
        Ok(())
    }

    fn parse(text: &str, default_port: u16) -> Result<Self, &'static str> {
        if text.contains(URL_CHARACTERS) {
            return Err("an entry is neither a host nor a complete URL");
        }
        if text.contains(char::is_whitespace) {
            return Err("an entry contains a space");
        }
        let (host, port) = match text.strip_prefix('[') {
            Some(rest) => match rest.split_once(']') {
                Some((host, "")) => (host, None),
                Some((host, port)) => (host, Some(port.strip_prefix(':').ok_or("':' must follow ']'")?)),
                None => return Err("']' is missing"),
            },
            None => match text.split_once(':') {
                Some((_, port)) if port.contains(':') => {
                    return Err("an IPv6 address needs brackets, as in [::1]:7420");
                }
                Some((host, port)) => (host, Some(port)),
                // The resolver would read 7420 as the address 0.0.28.252.
                None if text.parse::<NonZeroU16>().is_ok() => {
                    return Err("a port needs a host, as in 127.0.0.1:7420");
                }
                None => (text, None),
            },
        };
        if host.is_empty() {
            return Err("the host is missing");
        }
        let port = match port {
            None => default_port,
            Some(port) => port
                .parse()
                .ok()
                .filter(|port| *port > 0)
                .ok_or("the port must be 1 to 65535")?,
        };
        Ok(Self {
            host: host.to_owned(),
            port,
        })
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// An invalid server address or URL.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error(
    "invalid server list '{text}': {problem}; use HOST:PORT or redis[s]://[USER:PASSWORD@]HOST:PORT[/DB], separated by commas"
)]
#[non_exhaustive]
pub struct InvalidEndpoint {
    /// The input, or `<redacted>` if it may contain a password.
    pub text: String,
    /// The cause.
    pub problem: &'static str,
}

impl InvalidEndpoint {
    pub(crate) fn new(text: &str, problem: &'static str) -> Self {
        let text = if text.contains(URL_CHARACTERS) {
            "<redacted>"
        } else {
            text
        };
        Self {
            text: text.to_owned(),
            problem,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_are_read_with_names_addresses_and_default_ports() {
        let list = Endpoint::parse_list("127.0.0.1:7420, lease-2 ,[::1]:7430,[fe80::1]").unwrap();
        let shown: Vec<_> = list.iter().map(Endpoint::to_string).collect();
        assert_eq!(
            shown,
            ["127.0.0.1:7420", "lease-2:7420", "[::1]:7430", "[fe80::1]:7420"]
        );
    }

    #[test]
    fn what_is_no_endpoint_is_refused_with_the_reason() {
        for text in [
            "",
            ",",
            "a,",
            ":7420",
            "host:",
            "host:0",
            "host:70000",
            "::1",
            "[::1",
            "[::1]7420",
            "a b:1",
            "7420",
            "host:7420,7430",
        ] {
            assert!(Endpoint::parse_list(text).is_err(), "{text:?}");
        }
        let many = vec!["a:1"; ENDPOINTS_MAX + 1].join(",");
        assert!(Endpoint::parse_list(&many).is_err());
        let spaced = Endpoint::parse_list("127.0.0.1:7420 127.0.0.1:7421").unwrap_err();
        assert_eq!(spaced.problem, "an entry contains a space");
    }
}
