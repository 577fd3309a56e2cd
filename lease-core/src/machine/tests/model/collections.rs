//! Hashes, sets, sorted sets and lists as standard collections, and the Redis commands on one of them.
#![expect(clippy::float_arithmetic, reason = "scores are doubles")]

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::limits::MEMBER_OVERHEAD_BYTES;
use crate::lua::ScriptReply;
use crate::machine::EndReason;
use crate::types::{FenceToken, OwnerId};

pub(super) const WRONG_TYPE: &str = "WRONGTYPE Operation against a key holding the wrong kind of value";
pub(super) const OVERFLOW: &str = "ERR increment or decrement would overflow";
const SYNTAX: &str = "ERR syntax error";

/// A value, or the text of an error reply.
pub(super) type Checked<T> = Result<T, &'static str>;

#[derive(Debug, Clone)]
pub(super) enum Collection {
    Hash(BTreeMap<String, (String, FenceToken)>),
    Set(BTreeSet<String>),
    Sorted(BTreeMap<String, f64>),
    List(VecDeque<String>),
}

impl Collection {
    pub(super) const fn type_name(&self) -> &'static str {
        match self {
            Self::Hash(_) => "hash",
            Self::Set(_) => "set",
            Self::Sorted(_) => "zset",
            Self::List(_) => "list",
        }
    }

    /// The fields, members or elements, in the order of a listing.
    pub(super) fn names(&self) -> Vec<String> {
        match self {
            Self::Hash(fields) => fields.keys().cloned().collect(),
            Self::Set(members) => members.iter().cloned().collect(),
            Self::Sorted(scores) => ranked(scores).into_iter().map(|(name, _)| name).collect(),
            Self::List(elements) => elements.iter().cloned().collect(),
        }
    }

    pub(super) fn bytes(&self) -> usize {
        let names = self.names().into_iter();
        let bytes: usize = names.map(|name| name.len() + MEMBER_OVERHEAD_BYTES).sum();
        match self {
            Self::Hash(fields) => bytes + fields.values().map(|(value, _)| value.len()).sum::<usize>(),
            // A member is indexed by name and by score.
            Self::Sorted(_) => 2 * bytes,
            Self::Set(_) | Self::List(_) => bytes,
        }
    }

    /// Listings show the first four members as the owner.
    pub(super) fn owner(&self) -> OwnerId {
        let names = self.names();
        let text = match names.len() {
            ..=4 => names.join(", "),
            len => format!("{} and {} more", names[..4].join(", "), len - 4),
        };
        OwnerId::redis_value(text.as_str()).unwrap()
    }
}

/// A command's working copy of one key.
#[derive(Debug)]
pub(super) struct Draft {
    /// `None` if the key does not exist, and an error if it holds no collection.
    pub(super) value: Checked<Option<Collection>>,
    /// The token that a write will draw.
    pub(super) token: FenceToken,
    pub(super) is_written: bool,
    /// The fields of a hash that were granted, or ended for a reason.
    pub(super) events: Vec<(String, FenceToken, Option<EndReason>)>,
}

/// Borrows the draft's collection as one type. A missing key is an empty collection.
macro_rules! typed {
    ($draft:expr, $variant:ident) => {{
        let value = $draft.value.as_mut().map_err(|error| *error)?;
        match value.get_or_insert_with(|| Collection::$variant(Default::default())) {
            Collection::$variant(inner) => inner,
            _ => return Err(WRONG_TYPE),
        }
    }};
}

impl Draft {
    /// Runs a command. The arguments exclude the key.
    pub(super) fn run(&mut self, name: &str, arguments: &[&str]) -> Checked<ScriptReply> {
        match &name[..1] {
            "h" => self.hash(name, arguments),
            "s" => self.set(name, arguments),
            "z" if name.contains("range") || name == "zcount" => self.sorted_range(name, arguments),
            "z" => self.sorted(name, arguments),
            _ => self.list(name, arguments),
        }
    }

    pub(super) fn scores(&mut self) -> Checked<&mut BTreeMap<String, f64>> {
        Ok(typed!(self, Sorted))
    }

    fn hash(&mut self, name: &str, arguments: &[&str]) -> Checked<ScriptReply> {
        let increment = match (name, arguments) {
            ("hincrby", [_, increment]) => integer(increment)?,
            _ => 0,
        };
        let fields = typed!(self, Hash);
        let before = fields.len();
        let reply = match (name, arguments) {
            ("hsetnx", [field, _]) if fields.contains_key(*field) => count(0),
            ("hset" | "hmset" | "hsetnx", pairs) => {
                for [field, value] in pairs.as_chunks().0 {
                    if fields.get(*field).is_some_and(|(old, _)| old == value) {
                        continue;
                    }
                    let old = fields.insert(field.to_string(), (value.to_string(), self.token));
                    let ended = old.map(|(_, token)| (field.to_string(), token, Some(EndReason::Superseded)));
                    self.events.extend(ended);
                    self.events.push((field.to_string(), self.token, None));
                }
                if name == "hmset" {
                    ok()
                } else {
                    count(fields.len() - before)
                }
            }
            ("hincrby", [field, _]) => {
                if !fields.contains_key(*field) {
                    fields.insert(field.to_string(), ("0".to_owned(), self.token));
                    self.events.push((field.to_string(), self.token, None));
                }
                let (value, _) = fields.get_mut(*field).unwrap();
                let old = integer(value).map_err(|_| "ERR hash value is not an integer")?;
                let new = old.checked_add(increment).ok_or(OVERFLOW)?;
                *value = new.to_string();
                ScriptReply::Integer(new)
            }
            ("hdel", names) => {
                for (field, (_, token)) in names.iter().filter_map(|name| fields.remove_entry(*name)) {
                    self.events.push((field, token, Some(EndReason::Released)));
                }
                count(before - fields.len())
            }
            ("hget", [field]) => fields
                .get(*field)
                .map_or(ScriptReply::Nil, |(value, _)| bulk(value)),
            ("hexists", [field]) => count(fields.contains_key(*field).into()),
            ("hlen", []) => count(before),
            ("hkeys", []) => array(fields.keys()),
            ("hgetall", []) => array(fields.iter().flat_map(|(field, (value, _))| [field, value])),
            _ => unreachable!("{name} {arguments:?}"),
        };
        self.is_written = name == "hincrby" || !self.events.is_empty();
        Ok(reply)
    }

    fn set(&mut self, name: &str, arguments: &[&str]) -> Checked<ScriptReply> {
        let members = typed!(self, Set);
        let before = members.len();
        match (name, arguments) {
            ("sadd", names) => members.extend(names.iter().map(ToString::to_string)),
            ("srem", names) => members.retain(|member| !names.contains(&member.as_str())),
            ("sismember", [member]) => return Ok(count(members.contains(*member).into())),
            ("scard", []) => return Ok(count(before)),
            ("smembers", []) => return Ok(array(members.iter())),
            _ => unreachable!("{name} {arguments:?}"),
        }
        self.is_written = members.len() != before;
        Ok(count(members.len().abs_diff(before)))
    }

    fn list(&mut self, name: &str, arguments: &[&str]) -> Checked<ScriptReply> {
        // These are checked before the type of the key.
        let numbers = match (name, arguments) {
            ("lrange" | "ltrim", [start, stop]) => vec![integer(start)?, integer(stop)?],
            ("lrem", [most, _]) => vec![integer(most)?],
            ("lpop", [most]) => {
                let most = integer(most).ok().filter(|most| *most >= 0);
                vec![most.ok_or("ERR value is out of range, must be positive")?]
            }
            _ => Vec::new(),
        };
        let list = typed!(self, List);
        let before = list.len();
        let reply = match (name, arguments, numbers.as_slice()) {
            ("lpush", elements, _) => {
                elements
                    .iter()
                    .for_each(|element| list.push_front(element.to_string()));
                count(list.len())
            }
            ("rpush", elements, _) => {
                list.extend(elements.iter().map(ToString::to_string));
                count(list.len())
            }
            ("lpop" | "lindex", ..) if list.is_empty() => ScriptReply::Nil,
            ("lpop", _, []) => bulk(list.pop_front().unwrap()),
            ("lpop", _, [most]) => array((0..*most).map_while(|_| list.pop_front())),
            ("llen", ..) => count(before),
            ("lindex", [index], _) => {
                let index = integer(index)?;
                let found = between(list.iter(), index, index).pop();
                found.map_or(ScriptReply::Nil, bulk)
            }
            ("lrange", _, [start, stop]) => array(between(list.iter(), *start, *stop)),
            ("ltrim", _, [start, stop]) => {
                *list = between(list.iter().cloned(), *start, *stop).into();
                ok()
            }
            ("lrem", [_, element], [most]) => {
                for _ in (1..).take_while(|nth| *most == 0 || *nth <= most.unsigned_abs()) {
                    let found = match most {
                        ..0 => list.iter().rposition(|other| other == element),
                        _ => list.iter().position(|other| other == element),
                    };
                    let Some(index) = found else { break };
                    list.remove(index);
                }
                count(before - list.len())
            }
            _ => unreachable!("{name} {arguments:?}"),
        };
        self.is_written = list.len() != before;
        Ok(reply)
    }

    fn sorted(&mut self, name: &str, arguments: &[&str]) -> Checked<ScriptReply> {
        Ok(match (name, arguments) {
            ("zadd", _) => return self.zadd(arguments),
            ("zincrby", [increment, member]) => {
                let increment = score(increment)?;
                let total = self.scores()?.entry(member.to_string()).or_default();
                *total += increment;
                if total.is_nan() {
                    return Err("ERR resulting score is not a number (NaN)");
                }
                let reply = bulk(total);
                self.is_written = true;
                reply
            }
            ("zrem", members) => {
                let scores = self.scores()?;
                let removed = members.iter().filter_map(|member| scores.remove(*member)).count();
                self.is_written = removed > 0;
                count(removed)
            }
            ("zscore", [member]) => self.scores()?.get(*member).map_or(ScriptReply::Nil, bulk),
            ("zcard", []) => count(self.scores()?.len()),
            ("zrank", [member, options @ ..]) => {
                let members = ranked(self.scores()?);
                match (members.iter().position(|(name, _)| name == member), options) {
                    (None, _) => ScriptReply::Nil,
                    (Some(rank), []) => count(rank),
                    (Some(rank), _) => ScriptReply::Array(vec![count(rank), bulk(members[rank].1)]),
                }
            }
            _ => unreachable!("{name} {arguments:?}"),
        })
    }

    fn zadd(&mut self, arguments: &[&str]) -> Checked<ScriptReply> {
        let options = arguments
            .iter()
            .take_while(|word| ["NX", "XX", "CH"].contains(word));
        let (options, pairs) = arguments.split_at(options.count());
        let (pairs, []) = pairs.as_chunks() else {
            return Err(SYNTAX);
        };
        if options.contains(&"NX") && options.contains(&"XX") {
            return Err("ERR XX and NX options at the same time are not compatible");
        }
        let pairs = pairs.iter().map(|[text, member]| Ok((score(text)?, *member)));
        let pairs = pairs.collect::<Checked<Vec<_>>>()?;
        let scores = self.scores()?;
        let (before, mut changed) = (scores.len(), 0);
        for (score, member) in pairs {
            let excluded_by = if scores.contains_key(member) { "NX" } else { "XX" };
            if !options.contains(&excluded_by) && scores.insert(member.to_owned(), score) != Some(score) {
                changed += 1;
            }
        }
        let added = scores.len() - before;
        self.is_written = changed > 0;
        Ok(count(if options.contains(&"CH") { changed } else { added }))
    }

    fn sorted_range(&mut self, name: &str, arguments: &[&str]) -> Checked<ScriptReply> {
        let (low, high, options) = (arguments[0], arguments[1], &arguments[2..]);
        let (offset, most) = match options {
            [.., "LIMIT", offset, most] => (integer(offset)?, integer(most)?),
            _ => (0, -1),
        };
        let mut members = if matches!(name, "zrange" | "zrevrange") {
            let (start, stop) = (integer(low)?, integer(high)?);
            let mut members = ranked(self.scores()?);
            if name == "zrevrange" {
                members.reverse();
            }
            between(members.into_iter(), start, stop)
        } else {
            let ((min, is_min_open), (max, is_max_open)) = (bound(low)?, bound(high)?);
            let mut members = ranked(self.scores()?);
            members.retain(|(_, score)| if is_min_open { *score > min } else { *score >= min });
            members.retain(|(_, score)| if is_max_open { *score < max } else { *score <= max });
            members
        };
        if name == "zremrangebyscore" {
            self.scores()?
                .retain(|name, _| members.iter().all(|(other, _)| other != name));
            self.is_written = !members.is_empty();
        }
        if matches!(name, "zcount" | "zremrangebyscore") {
            return Ok(count(members.len()));
        }
        // A negative offset selects nothing, and a negative count everything.
        members.drain(..usize::try_from(offset).unwrap_or(usize::MAX).min(members.len()));
        members.truncate(usize::try_from(most).unwrap_or(usize::MAX));
        let columns = if options.contains(&"WITHSCORES") { 2 } else { 1 };
        let row = |(name, score): (String, f64)| [name, score.to_string()].into_iter().take(columns);
        Ok(array(members.into_iter().flat_map(row)))
    }
}

/// The result of `ZINTERSTORE`. Scores are added from the smallest set to the largest, and NaN becomes 0.
pub(super) fn intersection(mut sets: Vec<(BTreeMap<String, f64>, f64)>) -> BTreeMap<String, f64> {
    sets.sort_by_key(|(set, _)| set.len());
    let mut totals: BTreeMap<_, _> = sets[0].0.keys().map(|name| (name.clone(), 0.0)).collect();
    for (set, weight) in &sets {
        totals.retain(|name, _| set.contains_key(name));
        for (name, total) in &mut totals {
            let sum: f64 = *total + set[name] * weight;
            *total = if sum.is_nan() { 0.0 } else { sum };
        }
    }
    totals
}

/// The members by score, and then by name.
fn ranked(scores: &BTreeMap<String, f64>) -> Vec<(String, f64)> {
    let mut members = Vec::from_iter(scores.clone());
    members.sort_by(|left, right| left.1.total_cmp(&right.1));
    members
}

/// The items from `start` to `stop` inclusive. Negative indexes count from the end.
fn between<T>(items: impl ExactSizeIterator<Item = T>, start: i64, stop: i64) -> Vec<T> {
    let len = i64::try_from(items.len()).unwrap();
    let [start, stop] = [start, stop].map(|index| if index < 0 { index + len } else { index });
    let selected = (0..)
        .zip(items)
        .filter(|(index, _)| (start..=stop).contains(index));
    selected.map(|(_, item)| item).collect()
}

/// Redis accepts only the canonical spelling of an integer.
pub(super) fn integer(text: &str) -> Checked<i64> {
    let number = text
        .parse()
        .ok()
        .filter(|number: &i64| number.to_string() == text);
    number.ok_or("ERR value is not an integer or out of range")
}

fn score(text: &str) -> Checked<f64> {
    text.parse().map_err(|_| "ERR value is not a valid float")
}

/// A bound of a range of scores, and whether it is excluded.
fn bound(text: &str) -> Checked<(f64, bool)> {
    let score = score(text.trim_start_matches('(')).map_err(|_| "ERR min or max is not a float")?;
    Ok((score, text.starts_with('(')))
}

pub(super) fn count(count: usize) -> ScriptReply {
    ScriptReply::Integer(count.try_into().unwrap())
}

pub(super) fn bulk(value: impl ToString) -> ScriptReply {
    ScriptReply::Bulk(value.to_string().as_str().into())
}

fn array(items: impl IntoIterator<Item = impl ToString>) -> ScriptReply {
    ScriptReply::Array(items.into_iter().map(bulk).collect())
}

fn ok() -> ScriptReply {
    ScriptReply::Status("OK".into())
}
