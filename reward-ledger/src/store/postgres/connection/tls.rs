//! Turns libpq's TLS settings into a rustls configuration.
//!
//! | `sslmode` | encrypted | checked |
//! |---|---|---|
//! | `disable` | never | nothing |
//! | `allow` | if the server requires it | nothing |
//! | `prefer` | if the server supports it | nothing |
//! | `require` | always | the chain, if there is a CA file |
//! | `verify-ca` | always | the chain, against the CA file |
//! | `verify-full` | always | the chain and the host name; without `sslrootcert`, the system's CAs are trusted too |
//!
//! Without a mode, a loopback address gets `prefer`, because it is often a tunnel or a proxy to a server of another name.
//! Every other address gets `verify-full`.
//!
//! Settings in the connection string are stricter than in libpq in two ways. `sslrootcert` implies `verify-full` unless the
//! mode is `disable` or `verify-ca`, and a mode that requires TLS fails on a Unix socket.

use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use lease_tls::{Identity, Roots, trusted};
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

const VERIFIED_BY_DEFAULT: &str = "without sslmode, the server must have a certificate that can be verified: set \
     sslrootcert to its CA's file, sslmode=require to only encrypt, or sslmode=disable on a trusted network";

#[derive(Clone)]
pub(super) struct Tls {
    /// The mode that the settings name or imply.
    named: Option<Mode>,
    info: Conninfo,
    connector: MakeRustlsConnect,
    /// For the default of `verify-full`. It is built on first use, because loopback must work on a host without any CAs.
    verifying: Arc<OnceLock<Result<MakeRustlsConnect, InvalidConfig>>>,
}

/// How to connect to one address.
pub(super) struct Transport {
    /// The attempts to make, in order.
    pub(super) modes: &'static [SslMode],
    pub(super) connector: MakeRustlsConnect,
    /// What to add to the error of a failed handshake.
    pub(super) remedy: Option<&'static str>,
}

impl Tls {
    pub(super) fn new(info: &Conninfo) -> Result<Self, InvalidConfig> {
        let named = mode(info)?;
        Ok(Self {
            named,
            info: info.clone(),
            connector: connector(info, named.unwrap_or(Mode::Prefer))?,
            verifying: Arc::default(),
        })
    }

    /// `None` stands for a Unix socket.
    pub(super) fn transport(&self, address: Option<IpAddr>) -> Result<Transport, String> {
        let is_remote = address.is_some_and(|address| !address.to_canonical().is_loopback());
        if is_remote && self.named.is_none() {
            let verifying = self
                .verifying
                .get_or_init(|| connector(&self.info, Mode::VerifyFull));
            return Ok(Transport {
                modes: &[SslMode::Require],
                connector: verifying
                    .clone()
                    .map_err(|error| format!("{error}; {VERIFIED_BY_DEFAULT}"))?,
                remedy: Some(VERIFIED_BY_DEFAULT),
            });
        }
        let is_explicit = self.info.is_explicit("sslmode") || self.info.is_explicit("sslrootcert");
        let modes: &[SslMode] = match self.named.unwrap_or(Mode::Prefer) {
            _ if address.is_none() && !is_explicit => &[SslMode::Disable],
            Mode::Disable => &[SslMode::Disable],
            Mode::Allow => &[SslMode::Disable, SslMode::Require],
            Mode::Prefer => &[SslMode::Prefer],
            Mode::Require | Mode::VerifyCa | Mode::VerifyFull => &[SslMode::Require],
        };
        Ok(Transport {
            modes,
            connector: self.connector.clone(),
            remedy: None,
        })
    }
}

fn connector(info: &Conninfo, mode: Mode) -> Result<MakeRustlsConnect, InvalidConfig> {
    let provider = lease_tls::provider();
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
    Ok(MakeRustlsConnect::new(config))
}

fn mode(info: &Conninfo) -> Result<Option<Mode>, InvalidConfig> {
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
            mode
        }
        (None | Some(Mode::VerifyFull), Some("system")) => Some(Mode::VerifyFull),
        // Anyone can get a certificate from a public CA, so only the name identifies the server.
        (_, Some("system")) => {
            return Err(info.invalid("sslmode", "must be verify-full with sslrootcert=system"));
        }
        (Some(Mode::VerifyCa), _) => mode,
        _ if info.is_explicit("sslrootcert") => Some(Mode::VerifyFull),
        _ => mode,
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
