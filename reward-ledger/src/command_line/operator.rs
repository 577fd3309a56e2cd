//! Names the person who runs a command, for the log of operator actions.

use std::env;

/// The first of these variables that is set names the operator.
const VARIABLES: [&str; 4] = ["REWARD_LEDGER_OPERATOR", "SUDO_USER", "USER", "LOGNAME"];

/// There is a name even in a container without a login, because a service logs only the claims that come with one.
pub(super) fn name() -> String {
    let mut names = VARIABLES.iter().filter_map(|variable| env::var(variable).ok());
    let name = names.find(|name| !name.is_empty() && !name.contains(char::is_control));
    name.unwrap_or_else(|| "unknown".to_owned())
}

/// Logs a command that writes without a service. Its options are omitted, because they may contain a password.
pub(super) fn log_direct_write() {
    let words = env::args_os()
        .skip(1)
        .map(|word| word.to_string_lossy().into_owned());
    let command = Vec::from_iter(words.take_while(|word| !word.starts_with("--"))).join(" ");
    tracing::info!(name = name(), command, "operator action");
}
