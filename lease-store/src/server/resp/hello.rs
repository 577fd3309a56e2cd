//! `HELLO` and `AUTH`. `HELLO` sets the protocol version, the user and the client name in one request.

use lease_core::wire::{Access, ErrorWord, Protocol, Reply, Request};

use super::REDIS_VERSION;
use super::sentinel::Mode;
use super::session::Session;
use super::verb::{err, err_quoting, is, parse, wrong_arity};
use lease_core::redis::{shown, syntax_error};

/// Answers `HELLO [protover [AUTH username password] [SETNAME clientname]]`.
pub(super) fn hello(session: &mut Session, mode: Mode, request: &Request) -> Result<Reply, Reply> {
    let protocol = request.arg(1).map_or(Ok(session.protocol), read_protocol)?;
    let options: Vec<&[u8]> = request.args().skip(2).collect();
    let (mut rest, mut login, mut name) = (options.as_slice(), None, None);
    while let [option, values @ ..] = rest {
        match values {
            [user, password, tail @ ..] if is(option, "AUTH") => {
                (login, rest) = (Some((user, password)), tail)
            }
            [value, tail @ ..] if is(option, "SETNAME") => (name, rest) = (Some(value), tail),
            _ => {
                let option = shown(option, usize::MAX);
                return Err(err_quoting(&[b"Syntax error in HELLO option '", option, b"'"]));
            }
        }
    }
    if let Some((user, password)) = login {
        session.authenticate(Some(user), password)?;
    }
    if session.access == Access::Unauthenticated {
        return Err(Reply::error(
            ErrorWord::NoAuth,
            "HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> \
             option can be used to authenticate the client and select the RESP protocol version at the same time",
        ));
    }
    if let Some(name) = name {
        session.set_name(name)?;
    }
    session.protocol = protocol;
    Ok(greeting(session, mode))
}

fn read_protocol(number: &[u8]) -> Result<Protocol, Reply> {
    let number = parse(number).ok_or_else(|| err("Protocol version is not an integer or out of range"))?;
    Protocol::from_number(number)
        .ok_or_else(|| Reply::error(ErrorWord::NoProto, "unsupported protocol version"))
}

/// Some clients read `proto`, `version`, `mode` and `role`, and require `id` to be a number.
fn greeting(session: &Session, mode: Mode) -> Reply {
    let pair = |name, value| (Reply::word(name), value);
    let role = match mode {
        Mode::Standalone => "master",
        Mode::Sentinel => "sentinel",
    };
    Reply::Map(vec![
        pair("server", Reply::word("lease-store")),
        pair("version", Reply::word(REDIS_VERSION)),
        pair("proto", Reply::Integer(session.protocol.number())),
        pair("id", Reply::count(session.id)),
        pair("mode", Reply::word(mode.name())),
        pair("role", Reply::word(role)),
        pair("modules", Reply::Array(Vec::new())),
    ])
}

/// Answers `AUTH [username] password`.
pub(super) fn auth(session: &mut Session, request: &Request) -> Reply {
    let shown = match (request.arg(1), request.arg(2), request.arg(3)) {
        (Some(password), None, _) => session.authenticate(None, password),
        (Some(user), Some(password), None) => session.authenticate(Some(user), password),
        (Some(_), Some(_), Some(_)) => Err(syntax_error().into()),
        (None, ..) => Err(wrong_arity("auth")),
    };
    shown.err().unwrap_or(Reply::OK)
}
