//! Keeps a server process either serving or visibly down. Shared by `lease-store` and `reward-ledger`.

pub mod connections;
pub mod descriptors;
pub mod output;
pub mod panics;

/// Flushes the log when dropped. Keep it until `main` returns.
#[derive(Debug)]
#[must_use]
pub struct Serving(());

/// Sets the process up as a server: starts the log writer, makes panics fatal and raises the open file limit.
///
/// This changes process-wide state, so only a binary should call it.
pub fn serve() -> Serving {
    output::start();
    panics::install_hook();
    descriptors::raise_limit();
    Serving(())
}

impl Drop for Serving {
    fn drop(&mut self) {
        output::flush();
    }
}
