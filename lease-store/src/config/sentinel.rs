//! The settings of the Sentinel protocol.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use thiserror::Error;

/// The limit of a DNS name, also used for the service name.
const NAME_BYTES_MAX: usize = 253;

/// How a [`Server`](crate::Server) presents itself to Redis Sentinel clients.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SentinelConfig {
    /// The name that clients ask for. Use the same one on every node.
    pub name: ServiceName,
    /// The client address to announce. The default is the bound address; a wildcard host is replaced by the host of
    /// the node's peer address.
    pub advertise: Option<HostPort>,
    /// The address of a second listener that reports Sentinel mode and serves no data.
    pub listen: Option<SocketAddr>,
}

/// An invalid Sentinel setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum SentinelConfigError {
    /// Events separate their fields with spaces, so the name cannot contain any.
    #[error("a service name must be 1 to {NAME_BYTES_MAX} printable ASCII characters without spaces")]
    Name,
    /// The text is not `host:port`.
    #[error("an address must be HOST:PORT with a port from 1 to 65535, such as node-1:7420 or [::1]:7420")]
    Address,
}

/// The Sentinel service name, which clients call the master name. The default is `lease-store`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceName(String);

impl ServiceName {
    /// Returns the name as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl Default for ServiceName {
    fn default() -> Self {
        Self("lease-store".to_owned())
    }
}

impl FromStr for ServiceName {
    type Err = SentinelConfigError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_valid = is_name(text, |byte| byte.is_ascii_graphic());
        is_valid
            .then(|| Self(text.to_owned()))
            .ok_or(SentinelConfigError::Name)
    }
}

/// A host name or IP address, and a port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostPort {
    /// An IPv6 address has no brackets here, as in Sentinel's replies.
    pub(crate) host: String,
    pub(crate) port: u16,
}

impl HostPort {
    /// Replaces the host if it is `0.0.0.0` or `::`.
    pub(crate) fn or_host(&self, host: &str) -> Self {
        let is_wildcard = self.host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified());
        Self {
            host: if is_wildcard { host } else { &self.host }.to_owned(),
            port: self.port,
        }
    }
}

impl From<SocketAddr> for HostPort {
    fn from(address: SocketAddr) -> Self {
        Self {
            host: address.ip().to_canonical().to_string(),
            port: address.port(),
        }
    }
}

impl FromStr for HostPort {
    type Err = SentinelConfigError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let by_name = || {
            let (host, port) = text.rsplit_once(':')?;
            let (host, port) = (host.to_owned(), port.parse().ok()?);
            is_name(&host, |byte| {
                byte.is_ascii_alphanumeric() || b".-_".contains(&byte)
            })
            .then_some(Self { host, port })
        };
        let address = text.parse::<SocketAddr>().ok().map(Self::from).or_else(by_name);
        address
            .filter(|address| address.port != 0)
            .ok_or(SentinelConfigError::Address)
    }
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

fn is_name(text: &str, is_allowed: impl Fn(u8) -> bool) -> bool {
    (1..=NAME_BYTES_MAX).contains(&text.len()) && text.bytes().all(is_allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_round_trip_and_nothing_that_would_break_an_event_is_accepted() {
        for text in ["node-1.example:7420", "10.0.0.1:1", "[::1]:65535"] {
            assert_eq!(text.parse::<HostPort>().unwrap().to_string(), text);
        }
        for text in [
            "",
            "node",
            ":1",
            "node:0",
            "node:65536",
            "a b:1",
            "a\r\n:1",
            "::1:1",
            "redis://a:1",
        ] {
            assert_eq!(
                text.parse::<HostPort>(),
                Err(SentinelConfigError::Address),
                "{text}"
            );
        }
        for text in ["", "two words", "é"] {
            assert_eq!(
                text.parse::<ServiceName>(),
                Err(SentinelConfigError::Name),
                "{text}"
            );
        }
    }
}
