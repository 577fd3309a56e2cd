//! Sorted sets.

use std::ops::Range;

use super::frame::{Frame, Replied, Write, count, error, integer, is, positions, syntax_error};
use crate::format::snapshot::Scored;
use crate::lua::ScriptReply;
use crate::state::keyspace::{Members, SortedSet};
use crate::types::{Score, SharedBytes};
use crate::wire::redis::wrong_arity;
use crate::wire::{Protocol, Reply};

fn sorted_set(frame: &Frame<'_>, key: usize) -> Result<SortedSet, ScriptReply> {
    frame.collection(key, |members| {
        let Members::Sorted(set) = members else {
            return None;
        };
        Some(set)
    })
}

fn score(text: &SharedBytes) -> Result<Score, ScriptReply> {
    Score::parse(text.as_slice()).ok_or_else(|| error("value is not a valid float"))
}

fn text(score: Score) -> ScriptReply {
    ScriptReply::Bulk(score.to_string().as_str().into())
}

/// `ZADD key [NX | XX] [CH] score member [score member ..]`
pub(super) fn zadd(frame: &mut Frame<'_>) -> Replied {
    let ([_], rest) = frame.split()?;
    let is_option = |word: &&SharedBytes| ["NX", "XX", "CH"].iter().any(|option| is(word, option));
    let (options, rest) = rest.split_at(rest.iter().take_while(is_option).count());
    let has = |option| options.iter().any(|word| is(word, option));
    let (only_new, only_existing) = (has("NX"), has("XX"));
    let (pairs @ [_, ..], []) = rest.as_chunks() else {
        return Err(syntax_error());
    };
    if only_new && only_existing {
        return Err(error("XX and NX options at the same time are not compatible"));
    }
    let members = pairs.iter().map(|[text, name]| {
        let name = name.clone();
        score(text).map(|score| Scored { score, name })
    });
    let members: Vec<Scored> = members.collect::<Result<_, _>>()?;
    let mut set = sorted_set(frame, 0)?;
    let (before, mut changed) = (set.by_score().len(), 0_usize);
    for member in members {
        let found = set.find(&member.name);
        if found.map_or(!only_existing, |found| !only_new && *found != member) {
            set.put(member);
            changed = changed.saturating_add(1);
        }
    }
    let added = set.by_score().len().saturating_sub(before);
    frame.update(changed, Members::Sorted(set));
    Ok(count(if has("CH") { changed } else { added }))
}

/// `ZINCRBY key increment member`
pub(super) fn zincrby(frame: &mut Frame<'_>) -> Replied {
    let ([_, increment, name], _) = frame.split()?;
    let (increment, mut set) = (score(increment)?, sorted_set(frame, 0)?);
    let score = set
        .find(name)
        .map_or(Score::ZERO, |found| found.score)
        .plus(increment);
    let score = score.ok_or_else(|| error("resulting score is not a number (NaN)"))?;
    let name = name.clone();
    set.put(Scored { score, name });
    frame.update(1, Members::Sorted(set));
    Ok(text(score))
}

/// `ZREM key member [member ..]`
pub(super) fn zrem(frame: &mut Frame<'_>) -> Replied {
    let (([_], names), mut set) = (frame.split()?, sorted_set(frame, 0)?);
    let removed = names.iter().filter_map(|name| set.take(name)).count();
    frame.update(removed, Members::Sorted(set));
    Ok(count(removed))
}

/// `ZREMRANGEBYSCORE key min max`
pub(super) fn zremrangebyscore(frame: &mut Frame<'_>) -> Replied {
    let (before, range) = between_scores(frame)?;
    let mut set = before.clone();
    for member in before.by_score().range(range.clone()) {
        frame.walk(&member.name);
        set.take(&member.name);
    }
    frame.update(range.len(), Members::Sorted(set));
    Ok(count(range.len()))
}

/// `ZSCORE key member`
pub(super) fn zscore(frame: &mut Frame<'_>) -> Replied {
    let (([_, name], _), set) = (frame.split()?, sorted_set(frame, 0)?);
    Ok(set.find(name).map_or(ScriptReply::Nil, |found| text(found.score)))
}

/// `ZRANK key member [WITHSCORE]`. Before version 5, the row's arity excludes the option.
pub(super) fn zrank(frame: &mut Frame<'_>) -> Replied {
    let ([_, name], options) = frame.split()?;
    match options {
        [_, _, ..] => return Err(wrong_arity("zrank").into()),
        [word] if !is(word, "WITHSCORE") => return Err(syntax_error()),
        _ => {}
    }
    let set = sorted_set(frame, 0)?;
    Ok(match set.find(name) {
        None => ScriptReply::Nil,
        Some(found) if options.is_empty() => count(set.rank(found)),
        Some(found) => ScriptReply::Array(vec![count(set.rank(found)), text(found.score)]),
    })
}

/// `ZCARD key`
pub(super) fn zcard(frame: &mut Frame<'_>) -> Replied {
    Ok(count(sorted_set(frame, 0)?.by_score().len()))
}

/// `ZCOUNT key min max`
pub(super) fn zcount(frame: &mut Frame<'_>) -> Replied {
    Ok(count(between_scores(frame)?.1.len()))
}

/// `ZRANGE key start stop [WITHSCORES]`
pub(super) fn zrange(frame: &mut Frame<'_>) -> Replied {
    let (set, range, options) = between_ranks(frame)?;
    Ok(options.reply(frame, set.by_score().range(range)))
}

/// `ZREVRANGE key start stop [WITHSCORES]`
pub(super) fn zrevrange(frame: &mut Frame<'_>) -> Replied {
    let (set, range, options) = between_ranks(frame)?;
    let mirror = |at| set.by_score().len().saturating_sub(at);
    let members: Vec<_> = set
        .by_score()
        .range(mirror(range.end)..mirror(range.start))
        .collect();
    Ok(options.reply(frame, members.into_iter().rev()))
}

/// `ZRANGEBYSCORE key min max [WITHSCORES] [LIMIT offset count]`
pub(super) fn zrangebyscore(frame: &mut Frame<'_>) -> Replied {
    let options = RangeOptions::parse(frame)?;
    let (set, range) = between_scores(frame)?;
    // A negative offset selects nothing, and a negative count everything.
    let (offset, most) = options.limit.unwrap_or((0, -1));
    let after = |start: usize, more| start.saturating_add(usize::try_from(more).unwrap_or(usize::MAX));
    let start = after(range.start, offset).min(range.end);
    Ok(options.reply(
        frame,
        set.by_score().range(start..after(start, most).min(range.end)),
    ))
}

#[derive(Default)]
struct RangeOptions {
    with_scores: bool,
    limit: Option<(i64, i64)>,
}

impl RangeOptions {
    fn parse(frame: &Frame<'_>) -> Result<Self, ScriptReply> {
        let (([_, _, _], mut rest), mut options) = (frame.split()?, Self::default());
        loop {
            rest = match rest {
                [] => return Ok(options),
                [word, rest @ ..] if is(word, "WITHSCORES") => {
                    options.with_scores = true;
                    rest
                }
                [word, offset, most, rest @ ..] if is(word, "LIMIT") => {
                    options.limit = Some((integer(offset)?, integer(most)?));
                    rest
                }
                _ => return Err(syntax_error()),
            };
        }
    }

    fn reply<'m>(&self, frame: &mut Frame<'_>, members: impl Iterator<Item = &'m Scored>) -> ScriptReply {
        let mut items = Vec::new();
        for member in members {
            frame.walk(&member.name);
            items.push(ScriptReply::Bulk(member.name.clone()));
            items.extend(self.with_scores.then(|| text(member.score)));
        }
        ScriptReply::Array(items)
    }
}

fn between_ranks(frame: &Frame<'_>) -> Result<(SortedSet, Range<usize>, RangeOptions), ScriptReply> {
    let (([_, start, stop], _), options) = (frame.split()?, RangeOptions::parse(frame)?);
    if options.limit.is_some_and(|(_, most)| most != -1) {
        let text = "syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX";
        return Err(error(text));
    }
    let (start, stop, set) = (integer(start)?, integer(stop)?, sorted_set(frame, 0)?);
    let range = positions(start, stop, set.by_score().len());
    Ok((set, range, options))
}

/// The positions between the bounds that follow the key. `(` excludes a bound.
fn between_scores(frame: &Frame<'_>) -> Result<(SortedSet, Range<usize>), ScriptReply> {
    let bound = |text: &SharedBytes| {
        let open = text.as_slice().strip_prefix(b"(");
        let score = Score::parse(open.unwrap_or(text.as_slice()));
        score
            .map(|score| (score, open.is_some()))
            .ok_or_else(|| error("min or max is not a float"))
    };
    let ([_, min, max], _) = frame.split()?;
    let ((min, skips_min), (max, skips_max), set) = (bound(min)?, bound(max)?, sorted_set(frame, 0)?);
    let members = set.by_score();
    let start = members.partition_point(|member| member.score < min || (skips_min && member.score == min));
    let end = members.partition_point(|member| member.score < max || (!skips_max && member.score == max));
    Ok((set, start..end.max(start)))
}

/// `ZINTERSTORE destination numkeys key [key ..] [WEIGHTS weight [weight ..]]`
pub(super) fn zinterstore(frame: &mut Frame<'_>) -> Replied {
    let ([_, sources], rest) = frame.split()?;
    let Ok(sources @ 1..) = usize::try_from(integer(sources)?) else {
        return Err(error("at least 1 input key is needed for 'zinterstore' command"));
    };
    let options = rest.get(sources..).ok_or_else(syntax_error)?;
    let sets: Vec<_> = (1..=sources)
        .map(|key| sorted_set(frame, key))
        .collect::<Result<_, _>>()?;
    let weights: Vec<Score> = match options {
        [] => vec![Score::ONE; sources],
        [word, weights @ ..] if is(word, "WEIGHTS") && weights.len() == sources => {
            let weights: Option<_> = weights.iter().map(|text| Score::parse(text.as_slice())).collect();
            weights.ok_or_else(|| error("weight value is not a float"))?
        }
        _ => return Err(syntax_error()),
    };
    // Redis adds the scores from the smallest set to the largest, and replaces a sum that is NaN with 0.
    let mut sets: Vec<(SortedSet, Score)> = sets.into_iter().zip(weights).collect();
    sets.sort_by_key(|(set, _)| set.by_score().len());
    let mut result = SortedSet::default();
    for Scored { name, .. } in sets.iter().take(1).flat_map(|(set, _)| set.by_score().iter()) {
        let total = sets.iter().try_fold(Score::ZERO, |total, (set, weight)| {
            frame.walk(name);
            let weighted = set.find(name)?.score.times(*weight);
            Some(
                weighted
                    .and_then(|score| total.plus(score))
                    .unwrap_or(Score::ZERO),
            )
        });
        if let Some(score) = total {
            let name = name.clone();
            result.put(Scored { score, name });
        }
    }
    let len = result.by_score().len();
    frame.write = Some((0, Write::Replace(Members::Sorted(result))));
    Ok(count(len))
}

/// In RESP3, a score is a double.
pub(super) fn score_reply(score: Reply) -> Reply {
    let Reply::Bulk(text) = &score else { return score };
    let number = std::str::from_utf8(text).ok().and_then(|text| text.parse().ok());
    number.map_or(score, Reply::Double)
}

/// In RESP3, `WITHSCORES` pairs each member with its score.
pub(super) fn range_reply(arguments: &[SharedBytes], items: Vec<Reply>) -> Reply {
    if !arguments.iter().skip(3).any(|word| is(word, "WITHSCORES")) {
        return Reply::Array(items);
    }
    let mut items = items.into_iter();
    let pairs = std::iter::from_fn(|| Some(Reply::Array(vec![items.next()?, score_reply(items.next()?)])));
    Reply::Array(pairs.collect())
}

/// With `WITHSCORE`, a rank is an array.
pub(super) fn rank_reply(arguments: &[SharedBytes], protocol: Protocol, reply: Reply) -> Reply {
    match (arguments, reply) {
        ([_, _, _, ..], Reply::Nil) => Reply::NilArray,
        (_, Reply::Array(items)) if protocol != Protocol::Resp2 => {
            Reply::Array(items.into_iter().map(score_reply).collect())
        }
        (_, reply) => reply,
    }
}
