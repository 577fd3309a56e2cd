use std::error::Error;

/// Formats an error and its sources as `error: cause: root cause`.
#[must_use]
pub fn error_chain(error: &(impl Error + ?Sized)) -> String {
    let causes = std::iter::successors(error.source(), |&cause| cause.source());
    causes.fold(error.to_string(), |text, cause| format!("{text}: {cause}"))
}
