use std::path::PathBuf;

use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};

use crate::error::TlsError;
use crate::explain::describe;
use crate::pem::{self, read_certificates};
use crate::validity::Validity;

/// The files of a certificate and its private key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    /// The certificate in PEM format, followed by any intermediates.
    pub certificate: PathBuf,
    /// The unencrypted private key in PEM format.
    pub key: PathBuf,
}

impl Identity {
    pub(crate) fn files(&self) -> Vec<PathBuf> {
        vec![self.certificate.clone(), self.key.clone()]
    }

    /// Reads the certificate chain and the key.
    ///
    /// # Errors
    /// A file is unreadable or invalid.
    pub fn read(&self) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), TlsError> {
        let (key, _) = pem::read(&self.key, "private key")?;
        Ok((read_certificates(&self.certificate)?, key))
    }

    /// Applies [`Identity::reject`] to a chain that is not valid now.
    pub(crate) fn check_validity<T>(
        &self,
        chain: &[CertificateDer<'_>],
        fallback: Option<&T>,
    ) -> Result<Option<Validity>, TlsError> {
        let validity = Validity::of(chain);
        if let Some(problem) = validity.and_then(|it| it.problem_at(UnixTime::now().as_secs())) {
            self.reject(problem, fallback)?;
        }
        Ok(validity)
    }

    /// Fails if there is a certificate to fall back on. Otherwise only warns, so that a server starts and picks up the
    /// corrected file later.
    pub(crate) fn reject<T>(&self, problem: String, fallback: Option<&T>) -> Result<(), TlsError> {
        if fallback.is_some() {
            return Err(TlsError::File {
                path: self.certificate.clone(),
                wanted: "certificate",
                problem,
            });
        }
        tracing::warn!(
            "TLS handshakes with {} are likely to fail: {problem}",
            self.certificate.display()
        );
        Ok(())
    }

    pub(crate) fn unfit(&self, error: &rustls::Error) -> TlsError {
        TlsError::Pair {
            certificate: self.certificate.clone(),
            key: self.key.clone(),
            problem: describe(error),
        }
    }
}
