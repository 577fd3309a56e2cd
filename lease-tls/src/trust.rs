use std::path::PathBuf;

use rustls::RootCertStore;

use crate::error::TlsError;
use crate::explain::describe;
use crate::pem::read_certificates;

/// The CAs to trust.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Roots {
    /// The system trust store.
    System,
    /// Only the CAs in this PEM file.
    File(PathBuf),
}

impl Roots {
    pub(crate) fn files(&self) -> Vec<PathBuf> {
        match self {
            Self::System => Vec::new(),
            Self::File(path) => vec![path.clone()],
        }
    }
}

/// Loads the trusted CAs, for use with another library's TLS client.
///
/// # Errors
/// No CA certificate could be loaded.
pub fn trusted(authority: &Roots) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    match authority {
        Roots::System => {
            let (taken, _) = roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
            if taken == 0 {
                return Err(TlsError::NoSystemAuthorities);
            }
        }
        Roots::File(path) => {
            for certificate in read_certificates(path)? {
                roots.add(certificate).map_err(|error| TlsError::File {
                    path: path.clone(),
                    wanted: "CA certificate",
                    problem: describe(&error),
                })?;
            }
        }
    }
    Ok(roots)
}
