//! Lists.

use super::frame::{Frame, Replied, Write, bulk_or_nil, count, error, integer, positions};
use crate::lua::ScriptReply;
use crate::state::keyspace::{Members, Sequence};
use crate::types::SharedBytes;
use crate::wire::Reply;
use crate::wire::redis::read_timeout;

fn list(frame: &Frame<'_>, key: usize) -> Result<Sequence<SharedBytes>, ScriptReply> {
    frame.collection(key, |members| {
        let Members::List(items) = members else {
            return None;
        };
        Some(items)
    })
}

/// `LPUSH key element [element ..]`
pub(super) fn lpush(frame: &mut Frame<'_>) -> Replied {
    push(frame, |_| 0)
}

/// `RPUSH key element [element ..]`
pub(super) fn rpush(frame: &mut Frame<'_>) -> Replied {
    push(frame, |len| len)
}

fn push(frame: &mut Frame<'_>, position: fn(usize) -> usize) -> Replied {
    let (([_], elements), mut items) = (frame.split()?, list(frame, 0)?);
    for element in elements {
        items.insert(position(items.len()), element.clone());
    }
    let len = items.len();
    frame.update(elements.len(), Members::List(items));
    Ok(count(len))
}

/// `LPOP key [count]`
pub(super) fn lpop(frame: &mut Frame<'_>) -> Replied {
    let wanted = frame.arguments.get(1).map(|wanted| {
        let wanted = integer(wanted)
            .ok()
            .and_then(|wanted| usize::try_from(wanted).ok());
        wanted.ok_or_else(|| error("value is out of range, must be positive"))
    });
    let (wanted, mut items) = (wanted.transpose()?, list(frame, 0)?);
    if items.len() == 0 {
        return Ok(ScriptReply::Nil);
    }
    let mut popped: Vec<_> = (0..wanted.unwrap_or(1)).map_while(|_| items.remove(0)).collect();
    frame.update(popped.len(), Members::List(items));
    Ok(match wanted {
        Some(_) => frame.array(popped.iter()),
        None => bulk_or_nil(popped.pop()),
    })
}

/// One attempt of `BLPOP key [key ..] timeout`. The server does the waiting.
pub(super) fn blpop(frame: &mut Frame<'_>) -> Replied {
    read_timeout(frame.arguments.last().map_or(&[], SharedBytes::as_slice))?;
    for (at, key) in frame.arguments.iter().enumerate().take(frame.keys.len()) {
        let mut items = list(frame, at)?;
        if let Some(element) = items.remove(0) {
            frame.write = Some((at, Write::Update(Members::List(items))));
            return Ok(frame.array([key, &element].into_iter()));
        }
    }
    Ok(ScriptReply::Nil)
}

/// `LLEN key`
pub(super) fn llen(frame: &mut Frame<'_>) -> Replied {
    Ok(count(list(frame, 0)?.len()))
}

/// `LINDEX key index`
pub(super) fn lindex(frame: &mut Frame<'_>) -> Replied {
    let (([_, index], _), items) = (frame.split()?, list(frame, 0)?);
    if items.len() == 0 {
        return Ok(ScriptReply::Nil);
    }
    let index = integer(index)?;
    let found = positions(index, index, items.len()).next();
    Ok(bulk_or_nil(found.and_then(|at| items.get(at)).cloned()))
}

/// `LRANGE key start stop`
pub(super) fn lrange(frame: &mut Frame<'_>) -> Replied {
    let ([_, start, stop], _) = frame.split()?;
    let (start, stop, items) = (integer(start)?, integer(stop)?, list(frame, 0)?);
    Ok(frame.array(items.range(positions(start, stop, items.len()))))
}

/// `LTRIM key start stop`
pub(super) fn ltrim(frame: &mut Frame<'_>) -> Replied {
    let ([_, start, stop], _) = frame.split()?;
    let (start, stop, mut items) = (integer(start)?, integer(stop)?, list(frame, 0)?);
    let (len, kept) = (items.len(), positions(start, stop, items.len()));
    for at in (0..kept.start).chain(kept.end..len).rev() {
        items.remove(at).inspect(|element| frame.walk(element));
    }
    frame.update(len.saturating_sub(kept.len()), Members::List(items));
    Ok(ScriptReply::ok())
}

/// `LREM` from version 5, which refuses the one count that cannot be negated.
pub(super) fn lrem_checked(frame: &mut Frame<'_>) -> Replied {
    let ([_, wanted], _) = frame.split()?;
    if integer(wanted)? == i64::MIN {
        let max = i64::MAX;
        return Err(error(&format!(
            "value is out of range, value must between -{max} and {max}"
        )));
    }
    lrem(frame)
}

/// `LREM key count element`. A negative count starts at the tail, and 0 removes all.
pub(super) fn lrem(frame: &mut Frame<'_>) -> Replied {
    let ([_, wanted, element], _) = frame.split()?;
    let (wanted, mut items) = (integer(wanted)?, list(frame, 0)?);
    let most = usize::try_from(wanted.unsigned_abs())
        .ok()
        .filter(|most| *most > 0);
    let len = items.len();
    let order = (0..len).map(|at| {
        if wanted < 0 {
            len.saturating_sub(at).saturating_sub(1)
        } else {
            at
        }
    });
    let matching = order.filter(|at| {
        frame.walk(element);
        items.get(*at) == Some(element)
    });
    let mut found: Vec<usize> = matching.take(most.unwrap_or(len)).collect();
    found.sort_unstable();
    for at in found.iter().rev() {
        items.remove(*at);
    }
    frame.update(found.len(), Members::List(items));
    Ok(count(found.len()))
}

/// A pop that would return an array returns a null array for a missing key.
pub(super) fn popped_reply(arguments: &[SharedBytes], reply: Reply) -> Reply {
    match (arguments, reply) {
        ([_, _, ..], Reply::Nil) => Reply::NilArray,
        (_, reply) => reply,
    }
}
