//! The encoding of a membership change and its result.
//!
//! A change is its kind, its node id and, for an addition or an update, the node's address. The result is one byte. A
//! refusal adds its reason as text, which is only shown to the operator.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};

use super::wire::{CHANGE_MEMBERS, Malformed, body_of, message};
use crate::node::forward::{Attempt, Change};

const ADD: u8 = 1;
const REMOVE: u8 = 2;
const TRANSFER: u8 = 3;
const UPDATE: u8 = 4;

const DONE: u8 = 1;
const AGAIN: u8 = 2;
const REFUSED: u8 = 3;

pub(super) fn put_change(out: &mut BytesMut, change: &Change) {
    let (kind, address) = match change {
        Change::Add { address, .. } => (ADD, address.as_str()),
        Change::Update { address, .. } => (UPDATE, address.as_str()),
        Change::Remove { .. } => (REMOVE, ""),
        Change::Transfer { .. } => (TRANSFER, ""),
    };
    out.put_u8(kind);
    out.put_u64_le(change.node());
    out.put_slice(address.as_bytes());
}

pub(super) fn take_change(bytes: &mut Bytes) -> Result<Change, Malformed> {
    let kind = bytes.try_get_u8().map_err(|_| Malformed)?;
    let node = bytes.try_get_u64_le().map_err(|_| Malformed)?;
    match kind {
        ADD => text(bytes).map(|address| Change::Add { node, address }),
        UPDATE => text(bytes).map(|address| Change::Update { node, address }),
        REMOVE if bytes.is_empty() => Ok(Change::Remove { node }),
        TRANSFER if bytes.is_empty() => Ok(Change::Transfer { to: node }),
        _ => Err(Malformed),
    }
}

pub(super) fn encode_attempt(attempt: &Attempt) -> Bytes {
    let mut out = message(CHANGE_MEMBERS);
    match attempt {
        Attempt::Done => out.put_u8(DONE),
        Attempt::Again => out.put_u8(AGAIN),
        Attempt::Refused(reason) => {
            out.put_u8(REFUSED);
            out.put_slice(reason.as_bytes());
        }
    }
    out.freeze()
}

pub(super) fn decode_attempt(bytes: Bytes) -> Result<Attempt, Malformed> {
    let mut bytes = body_of(CHANGE_MEMBERS, bytes)?;
    match bytes.try_get_u8().map_err(|_| Malformed)? {
        DONE => Ok(Attempt::Done),
        AGAIN => Ok(Attempt::Again),
        REFUSED => Ok(Attempt::Refused(text(&bytes)?)),
        _ => Err(Malformed),
    }
}

fn text(bytes: &[u8]) -> Result<String, Malformed> {
    String::from_utf8(bytes.to_vec()).map_err(|_| Malformed)
}
