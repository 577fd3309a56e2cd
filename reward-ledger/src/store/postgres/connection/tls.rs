//! Turns libpq's TLS settings into a rustls configuration.
//!
//! | `sslmode` | encrypted | checked |
//! |---|---|---|
//! | `disable` | never | nothing |
//! | `allow` | if the server requires it | nothing |
//! | `prefer` (default) | if the server supports it | nothing |
//! | `require` | always | the chain, if there is a CA file |
//! | `verify-ca` | always | the chain, against the CA file |
//! | `verify-full` | always | the chain and the host name; without `sslrootcert`, the system's CAs are trusted too |
//!
//! Settings in the connection string are stricter than in libpq in two ways. `sslrootcert` implies `verify-full` unless the
//! mode is `disable` or `verify-ca`, and a mode that requires TLS fails on a Unix socket.

use std::net::IpAddr;
use std::sync::Arc;

use lease_tls::{Identity, Roots, trusted};
use rustls::crypto::ring;
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, RootCertStore, SupportedProtocolVersion};
use tokio_postgres::config::SslMode;
use tokio_postgres_rustls::MakeRustlsConnect;

use super::certificates::{Check, ClientCertificate, Verifier};
use super::conninfo::Conninfo;
use crate::error::InvalidConfig;

/// The ALPN name, which PostgreSQL 17 requires for direct TLS.
const PROTOCOL: &[u8] = b"postgresql";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Mode {
    Disable,
    Allow,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

const MODES: &[(&str, Mode)] = &[
    ("disable", Mode::Disable),
    ("allow", Mode::Allow),
    ("prefer", Mode::Prefer),
    ("require", Mode::Require),
    ("verify-ca", Mode::VerifyCa),
    ("verify-full", Mode::VerifyFull),
];

#[derive(Clone)]
pub(super) struct Tls {
    mode: Mode,
    /// Whether the mode also applies to Unix sockets.
    is_explicit: bool,
    pub(super) connector: MakeRustlsConnect,
}

impl Tls {
    pub(super) fn new(info: &Conninfo) -> Result<Self, InvalidConfig> {
        let mode = mode(info)?;
        let provider = Arc::new(ring::default_provider());
        let verifier = Verifier {
            check: check(info, mode)?,
            algorithms: provider.signature_verification_algorithms,
        };
        let builder = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&versions(info)?)
            .map_err(|_| {
                info.invalid(
                    "ssl_max_protocol_version",
                    "must be at least TLSv1.2 and the minimum version",
                )
            })?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let mut config = match client_certificate(info, mode)? {
            Some(certificate) => builder.with_client_cert_resolver(Arc::new(certificate)),
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols = vec![PROTOCOL.to_vec()];
        config.enable_sni = info
            .choice("sslsni", &[("0", false), ("1", true)])?
            .unwrap_or(true);
        Ok(Self {
            mode,
            is_explicit: info.is_explicit("sslmode") || info.is_explicit("sslrootcert"),
            connector: MakeRustlsConnect::new(config),
        })
    }

    /// The attempts to make on an address, or on a Unix socket for `None`.
    pub(super) const fn modes(&self, address: Option<IpAddr>) -> &'static [SslMode] {
        if address.is_none() && !self.is_explicit {
            return &[SslMode::Disable];
        }
        match self.mode {
            Mode::Disable => &[SslMode::Disable],
            Mode::Allow => &[SslMode::Disable, SslMode::Require],
            Mode::Prefer => &[SslMode::Prefer],
            Mode::Require | Mode::VerifyCa | Mode::VerifyFull => &[SslMode::Require],
        }
    }
}

fn mode(info: &Conninfo) -> Result<Mode, InvalidConfig> {
    let mode = info.choice("sslmode", MODES)?;
    // The environment must not weaken the verification that the connection string asks for.
    let mode = mode.filter(|mode| {
        *mode != Mode::Disable || info.is_explicit("sslmode") || !info.is_explicit("sslrootcert")
    });
    Ok(match (mode, info.get("sslrootcert")) {
        (Some(Mode::Disable), _) => {
            for name in ["sslrootcert", "sslcert", "sslkey"]
                .into_iter()
                .filter(|name| info.get(name).is_some())
            {
                tracing::warn!("{} has no effect with sslmode=disable", info.label(name));
            }
            Mode::Disable
        }
        (None | Some(Mode::VerifyFull), Some("system")) => Mode::VerifyFull,
        // Anyone can get a certificate from a public CA, so only the name identifies the server.
        (_, Some("system")) => {
            return Err(info.invalid("sslmode", "must be verify-full with sslrootcert=system"));
        }
        (Some(Mode::VerifyCa), _) => Mode::VerifyCa,
        _ if info.is_explicit("sslrootcert") => Mode::VerifyFull,
        _ => mode.unwrap_or(Mode::Prefer),
    })
}

fn check(info: &Conninfo, mode: Mode) -> Result<Check, InvalidConfig> {
    let load = |roots: Roots| {
        trusted(&roots).map_err(|error| unusable(format!("{}: {error}", info.label("sslrootcert"))))
    };
    let default = info
        .home_file(".postgresql/root.crt")
        .filter(|_| mode >= Mode::Require);
    let roots: RootCertStore = match (mode, info.get("sslrootcert"), default) {
        (Mode::Disable, ..) => return Ok(Check::Nothing),
        (_, Some("system"), _) | (Mode::VerifyFull, None, None) => load(Roots::System)?,
        (_, Some(file), _) => load(Roots::File(file.into()))?,
        (Mode::VerifyFull, None, Some(file)) => {
            let system = trusted(&Roots::System).into_iter().flat_map(|store| store.roots);
            system.chain(load(Roots::File(file))?.roots).collect()
        }
        (_, None, Some(file)) => load(Roots::File(file))?,
        (Mode::VerifyCa, None, None) => {
            return Err(info.invalid(
                "sslmode",
                "is verify-ca, which needs a CA file; set sslrootcert or use verify-full",
            ));
        }
        (_, None, None) => return Ok(Check::Nothing),
    };
    if let Some(list) = info.home_file(".postgresql/root.crl") {
        tracing::warn!(
            "ignoring {}: certificate revocation lists are not supported",
            list.display()
        );
    }
    Ok(if mode == Mode::VerifyFull {
        Check::ChainAndName(roots)
    } else {
        Check::Chain(roots)
    })
}

fn versions(info: &Conninfo) -> Result<Vec<&'static SupportedProtocolVersion>, InvalidConfig> {
    let names = [("TLSv1", 0), ("TLSv1.1", 1), ("TLSv1.2", 2), ("TLSv1.3", 3)];
    let min = info.choice("ssl_min_protocol_version", &names)?.unwrap_or(2);
    let max = info.choice("ssl_max_protocol_version", &names)?.unwrap_or(3);
    let versions = [(3, &TLS13), (2, &TLS12)].into_iter();
    Ok(versions
        .filter_map(|(minor, version)| (min..=max).contains(&minor).then_some(version))
        .collect())
}

fn client_certificate(info: &Conninfo, mode: Mode) -> Result<Option<ClientCertificate>, InvalidConfig> {
    if mode == Mode::Disable || info.get("sslcertmode") == Some("disable") {
        return Ok(None);
    }
    match (
        info.file("sslcert", ".postgresql/postgresql.crt"),
        info.file("sslkey", ".postgresql/postgresql.key"),
    ) {
        (Some(certificate), Some(key)) => {
            let files = ClientCertificate(Identity { certificate, key });
            files.load().map_err(unusable)?;
            Ok(Some(files))
        }
        (Some(file), None) => Err(unusable(format!(
            "the client certificate {} has no key; set sslkey",
            file.display()
        ))),
        (None, _) if info.get("sslkey").is_some() => {
            Err(info.invalid("sslkey", "needs a certificate; set sslcert"))
        }
        (None, _) => Ok(None),
    }
}

const fn unusable(problem: String) -> InvalidConfig {
    InvalidConfig::DatabaseTls { problem }
}
