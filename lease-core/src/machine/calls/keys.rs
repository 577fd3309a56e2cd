//! Commands that accept a key of any type.

use super::{Frame, Replied};
use crate::machine::keyspace::Value;
use crate::script::ScriptReply;

/// `TYPE key`
pub(crate) fn type_name(frame: &mut Frame<'_>) -> Replied {
    Ok(ScriptReply::Status(
        frame.value(0).map_or("none", Value::type_name).into(),
    ))
}

/// `LEASE.TOKEN key holder`, where the holder is a string's value or a hash's field.
pub(crate) fn token(frame: &mut Frame<'_>) -> Replied {
    let ([_, holder], _) = frame.split()?;
    let entry = frame.entries.first().and_then(Option::as_ref);
    let token = entry.and_then(|entry| entry.token_of(holder));
    let token = token.and_then(|token| i64::try_from(token.get()).ok());
    Ok(token.map_or(ScriptReply::Nil, ScriptReply::Integer))
}
