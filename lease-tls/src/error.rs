use std::path::PathBuf;

use thiserror::Error;

/// Why TLS cannot be configured.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum TlsError {
    /// A file is unreadable or its content is invalid.
    #[error("cannot load the {wanted} from {}: {problem}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The expected content.
        wanted: &'static str,
        /// The cause.
        problem: String,
    },
    /// The certificate and key do not match, or their type is unsupported.
    #[error("the certificate in {} cannot be used with the key in {}: {problem}", certificate.display(), key.display())]
    Pair {
        /// The certificate file.
        certificate: PathBuf,
        /// The key file.
        key: PathBuf,
        /// The cause.
        problem: String,
    },
    /// The system trust store is empty.
    #[error("the system trust store is empty; install ca-certificates or specify a CA bundle")]
    NoSystemAuthorities,
    /// The TLS library rejected the configuration.
    #[error("cannot set up TLS: {problem}")]
    Setup {
        /// The cause.
        problem: String,
    },
}

impl TlsError {
    pub(crate) fn setup(problem: &impl ToString) -> Self {
        let problem = problem.to_string();
        Self::Setup { problem }
    }
}
