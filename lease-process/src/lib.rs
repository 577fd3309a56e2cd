//! Logging, panic and signal handling, reading and replacing files, DNS fallback and connection limits for `lease-store`, `reward-ledger` and `fence-client`.

#[cfg(unix)]
pub mod connections;
#[cfg(unix)]
pub mod descriptors;
pub mod directory;
pub mod dns;
#[cfg(all(unix, feature = "draft"))]
pub mod draft;
#[cfg(feature = "metrics")]
pub mod metrics;
#[cfg(unix)]
pub mod output;
#[cfg(unix)]
pub mod panics;
#[cfg(unix)]
pub mod replacement;
#[cfg(unix)]
pub mod signals;
pub mod text;

/// The CSS that the store's dashboard and the ledger's console share.
pub const PAGE_STYLE: &str = include_str!("page.css");

/// Sets the process up as a server: starts the log writer, makes panics fatal and raises the open file limit.
///
/// This changes process-wide state, so only a binary should call it.
#[cfg(unix)]
pub fn serve() -> output::Writer {
    descriptors::raise_limit();
    descriptors::grow_table();
    let writer = output::start();
    panics::install_hook();
    writer
}
