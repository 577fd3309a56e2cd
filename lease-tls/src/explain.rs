//! Turns rustls errors, most of which display as Rust identifiers, into a cause and a remedy.
#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "rustls has many rare errors, which share one wording"
)]

use std::{fmt, io};

use rustls::{AlertDescription as Alert, CertificateError, Error};

use crate::validity::{expired, not_yet_valid};

/// Describes the TLS failure in `error` or its sources. Returns `None` if there is none.
#[must_use]
pub fn explain(error: &(dyn std::error::Error + 'static)) -> Option<String> {
    if let Some(error) = error.downcast_ref() {
        return Some(describe(error));
    }
    // `io::Error::source` skips the error that it wraps.
    match error.downcast_ref().and_then(io::Error::get_ref) {
        Some(inner) => explain(inner),
        None => explain(error.source()?),
    }
}

/// Rewords a TLS failure and keeps its kind.
pub(crate) fn readable(error: io::Error) -> io::Error {
    match explain(&error) {
        Some(text) => io::Error::new(error.kind(), text),
        None => error,
    }
}

pub(crate) fn describe(error: &Error) -> String {
    match error {
        Error::InvalidCertificate(error) => certificate(error),
        Error::AlertReceived(Alert::UnknownCA) => {
            "the remote side does not trust the CA that signed this certificate; add the CA to its bundle"
                .into()
        }
        Error::AlertReceived(alert) => {
            format!("the remote side rejected the TLS connection: {}", words(alert))
        }
        Error::InconsistentKeys(_) => "the key does not match the first certificate in the file".into(),
        Error::InvalidMessage(_)
        | Error::InappropriateMessage { .. }
        | Error::InappropriateHandshakeMessage { .. } => {
            "the remote side did not send valid TLS; check the port, and that both sides have TLS enabled"
                .into()
        }
        Error::PeerIncompatible(why) => {
            format!(
                "the remote side has no TLS 1.2 or 1.3 settings in common with this one: {}",
                words(why)
            )
        }
        Error::PeerMisbehaved(why) => format!("the remote side violated the TLS protocol: {}", words(why)),
        Error::General(text) => text.clone(),
        other => other.to_string(),
    }
}

fn certificate(error: &CertificateError) -> String {
    match error {
        CertificateError::ExpiredContext { not_after, .. } => expired(not_after.as_secs()),
        CertificateError::NotValidYetContext { not_before, .. } => not_yet_valid(not_before.as_secs()),
        CertificateError::UnknownIssuer => {
            "the certificate is signed by an unknown CA; check the CA bundle, and that the certificate file includes \
             any intermediates".into()
        }
        CertificateError::BadSignature => {
            "the certificate's signature does not match the trusted CA of that name; check the CA bundle".into()
        }
        CertificateError::NotValidForNameContext { expected, presented } => {
            // Each is formatted as `DnsName("a")` or `IpAddress(::1)`.
            let names = presented.iter().filter_map(|name| name.split_once('('));
            let names: Vec<_> = names.map(|(_, name)| name.trim_matches(['"', ')']).escape_debug().to_string()).collect();
            let names = if names.is_empty() { "no names".into() } else { names.join(", ") };
            format!("the certificate is not valid for name {}; its subjectAltName lists {names}", expected.to_str())
        }
        CertificateError::InvalidPurposeContext { required, .. } => {
            format!("the certificate does not allow {required}; reissue it with that extended key usage")
        }
        CertificateError::Other(other) => match words(&other.0).as_str() {
            "ca used as end entity" => {
                "a CA certificate cannot identify a server; issue one with basicConstraints=CA:FALSE".into()
            }
            "unsupported cert version" => {
                "the certificate is not X.509 version 3; reissue it with a subjectAltName extension".into()
            }
            words => format!("the certificate is invalid: {words}"),
        },
        other => format!("the certificate is invalid: {}", words(other)),
    }
}

/// The name of an enum variant as lower-case words.
fn words(variant: &impl fmt::Debug) -> String {
    let mut words = String::new();
    let mut after_capital = true;
    for letter in format!("{variant:?}")
        .chars()
        .take_while(char::is_ascii_alphanumeric)
    {
        if letter.is_ascii_uppercase() && !after_capital {
            words.push(' ');
        }
        after_capital = letter.is_ascii_uppercase();
        words.push(letter.to_ascii_lowercase());
    }
    words.trim_end_matches(" context").to_owned()
}
