//! The `CLIENT` subcommands with which client libraries set up and identify a connection.

use lease_core::redis::{shown, syntax_error};
use lease_core::wire::{Reply, Request};

use super::client_admin;
use super::registry::Registration;
use super::session::Session;
use super::verb::{err, err_quoting, is, subcommand, unknown_subcommand, wrong_subcommand_arity};

/// Answers `CLIENT subcommand ..`.
pub(super) fn client(own: &mut Registration, session: &mut Session, request: &Request) -> Reply {
    let (subcommand, arguments) = subcommand(request);
    match (subcommand.as_str(), arguments.as_slice()) {
        ("setname", [name]) => session.set_name(name).err().unwrap_or(Reply::OK),
        ("getname", []) if session.name.is_empty() => Reply::Nil,
        ("getname", []) => Reply::bulk(&session.name),
        ("id", []) => Reply::count(session.id),
        ("info", []) => {
            own.update(session);
            Reply::Verbatim(client_admin::describe(&own.client).into())
        }
        // Reached only from EXEC, which evaluates this before it knows whether the transaction commits.
        ("list" | "kill", _) => err("CLIENT LIST and CLIENT KILL are not allowed inside a transaction"),
        ("setinfo", [option, value]) => set_info(option, value),
        ("tracking", [mode, options @ ..]) => tracking(mode, options),
        ("no-evict" | "no-touch", _) => Reply::OK,
        ("setname" | "getname" | "id" | "info" | "setinfo" | "tracking", _) => {
            wrong_subcommand_arity(request)
        }
        _ => unknown_subcommand(request),
    }
}

fn set_info(option: &[u8], value: &[u8]) -> Reply {
    if !is(option, "LIB-NAME") && !is(option, "LIB-VER") {
        err_quoting(&[b"Unrecognized option '", shown(option, usize::MAX), b"'"])
    } else if value.iter().all(u8::is_ascii_graphic) {
        Reply::OK
    } else {
        err_quoting(&[option, b" cannot contain spaces, newlines or special characters."])
    }
}

/// Accepts `CLIENT TRACKING` only in forms that need no invalidation messages, which this server never sends. With
/// `OPTIN`, a key is tracked only after `CLIENT CACHING YES`, which is not supported. In any other mode, the client
/// would trust a stale cache.
fn tracking(mode: &[u8], options: &[&[u8]]) -> Reply {
    let all_known = options.iter().all(|word| is(word, "OPTIN") || is(word, "NOLOOP"));
    let opts_in = options.iter().any(|word| is(word, "OPTIN"));
    if all_known && (is(mode, "OFF") || (is(mode, "ON") && opts_in)) {
        Reply::OK
    } else if is(mode, "ON") {
        err("client-side caching is not supported: CLIENT TRACKING accepts only ON OPTIN [NOLOOP] and OFF")
    } else {
        syntax_error().into()
    }
}
