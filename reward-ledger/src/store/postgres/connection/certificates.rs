//! Verifies the server's certificate and presents the client's.

use std::sync::Arc;

use lease_tls::{Identity, explain};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{ResolvesClientCert, verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{self, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use x509_cert::Certificate;
use x509_cert::der::{Decode as _, Encode as _};

/// What the server's certificate must prove.
#[derive(Debug)]
pub(super) enum Check {
    Nothing,
    Chain(RootCertStore),
    ChainAndName(RootCertStore),
}

#[derive(Debug)]
pub(super) struct Verifier {
    pub(super) check: Check,
    pub(super) algorithms: WebPkiSupportedAlgorithms,
}

/// Handshake signatures are verified in every mode: channel binding relies on them.
impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if let Check::Chain(roots) | Check::ChainAndName(roots) = &self.check {
            let certificate = ParsedCertificate::try_from(end_entity).map_err(with_remedy)?;
            verify_server_cert_signed_by_trust_anchor(
                &certificate,
                roots,
                intermediates,
                now,
                self.algorithms.all,
            )
            .map_err(with_remedy)?;
            if matches!(self.check, Check::ChainAndName(_)) {
                verify_server_name(&certificate, server_name).map_err(with_remedy)?;
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match ParsedCertificate::try_from(certificate) {
            Ok(_) => crypto::verify_tls12_signature(message, certificate, signed, &self.algorithms),
            // rustls checks a bare key only against the schemes of TLS 1.3, which TLS 1.2 servers also prefer.
            Err(_) => self.verify_tls13_signature(message, certificate, signed),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls13_signature_with_raw_key(
            message,
            &public_key(certificate)?,
            signed,
            &self.algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// The public key of a certificate. rustls parses only version 3, but the PostgreSQL manual's recipe creates version 1.
fn public_key(certificate: &CertificateDer<'_>) -> Result<SubjectPublicKeyInfoDer<'static>, Error> {
    ParsedCertificate::try_from(certificate)
        .map(|parsed| parsed.subject_public_key_info())
        .or_else(|error| {
            let parsed = Certificate::from_der(certificate);
            let key = parsed.and_then(|parsed| parsed.tbs_certificate.subject_public_key_info.to_der());
            key.map(Into::into).map_err(|_| error)
        })
}

fn with_remedy(error: Error) -> Error {
    let Error::InvalidCertificate(cause) = &error else {
        return error;
    };
    let remedy = if matches!(
        cause,
        CertificateError::UnknownIssuer | CertificateError::BadSignature
    ) {
        "set sslrootcert to the file of the CA that signed it"
    } else if matches!(cause, CertificateError::NotValidForNameContext { .. }) {
        "connect to a name in its subjectAltName (the common name is not used), or use sslmode=verify-ca"
    } else if matches!(cause, CertificateError::Other(_)) {
        "to encrypt without verification, use sslmode=require without a CA file"
    } else {
        return error;
    };
    Error::General(format!("{}; {remedy}", explain(&error).unwrap_or_default()))
}

/// The files of `sslcert` and `sslkey`. Each handshake reads them, so a renewal needs no restart.
#[derive(Debug)]
pub(super) struct ClientCertificate(pub(super) Identity);

impl ClientCertificate {
    pub(super) fn load(&self) -> Result<CertifiedKey, String> {
        let (certificate_file, key_file) = (self.0.certificate.display(), self.0.key.display());
        let (chain, key) = self.0.read().map_err(|error| error.to_string())?;
        let public = chain.first().and_then(|first| public_key(first).ok());
        let public =
            public.ok_or_else(|| format!("sslcert {certificate_file} is not an X.509 certificate"))?;
        let key = crypto::ring::sign::any_supported_type(&key)
            .map_err(|error| format!("sslkey {key_file}: {error}"))?;
        if key.public_key().is_some_and(|own| own != public) {
            return Err(format!(
                "sslkey {key_file} does not match sslcert {certificate_file}"
            ));
        }
        Ok(CertifiedKey::new(chain, key))
    }
}

impl ResolvesClientCert for ClientCertificate {
    fn resolve(&self, _issuers: &[&[u8]], _schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let loaded = self
            .load()
            .inspect_err(|problem| tracing::warn!("could not load the client certificate: {problem}"));
        loaded.ok().map(Arc::new)
    }

    fn has_certs(&self) -> bool {
        true
    }
}
