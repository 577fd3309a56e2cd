//! Keys as bytes, for the embedded stores and for cursors. All kinds share one ordered key space, so that one batch over
//! it is one transaction.
//!
//! | first byte | row | rest of the key |
//! |---|---|---|
//! | `m` | head, import, settings; on sled also format, conversion, sum, checkpoint | name |
//! | `g` | on sled, a packed grant or a page of them | claim id; or 0xff, page, part (1 byte) |
//! | `f` | fence | resource |
//! | `c` | claim | player, event |
//! | `l` | ledger | player, claim id |
//! | `b` | balance | player, canonical player id, a zero byte, item |
//! | `o` | outbox | claim id |
//! | `a` | attempt | length of the attempt id (1 byte), attempt id, token (0: unfenced) |
//! | `r` | refusal, by age | time, attempt id, token |
//! | `q` | open outbox row, by player | player, claim id |
//! | `h` | player with open outbox rows, by when the first is due | partition (2 bytes), time, player |
//! | `d` | dead outbox row | claim id |
//! | `v` | reversal | claim id of the claim |
//! | `e` | claim, by event | event, a zero byte, claim id |
//! | `t` | claim, by token | length of the resource (2 bytes), resource, token, claim id |
//! | `w` | claim, by time | time, claim id |
//! | `z` | claim, by the time of its reversal | time, claim id |
//! | `p` | payment attempt | attempt id |
//! | `n` | payment attempt, by order | length of the canonical order id (1 byte), that id, attempt id |
//! | `x` | payment attempt with an unsettled contradiction | attempt id |
//! | `s` | first spelling of an event, unless it is canonical | player, canonical event |
//! | `u` | redeemed source key | source key |
//! | `y` | void | player, canonical event; or 0, `source_key`, a space, source key |
//! | `k` | payment attempt that is ready, unknown or unrecorded | attempt id |
//!
//! Numbers are 8 bytes, big-endian. Players are their keys, with the sign bit inverted, so that they sort as numbers.

use lease_core::{FenceToken, LeaseName};

use super::schema::{Index, Key, PlayerKey, Range};
use crate::types::{AttemptId, ClaimId, Partition, PlayerId, UnixMillis};

const SIGN_BIT: u64 = 1 << 63;

impl Key {
    pub(crate) fn encode(&self) -> Vec<u8> {
        match self {
            Self::Head() => b"mhead".to_vec(),
            Self::Import() => b"mimport".to_vec(),
            Self::Settings() => b"msettings".to_vec(),
            Self::Fence(resource) => join(b'f', &[resource.as_bytes()]),
            Self::Claim(key, event) => join(b'c', &[&player(*key), event.as_bytes()]),
            Self::Spelling(key, event) => join(b's', &[&player(*key), event.as_bytes()]),
            Self::Void(key, event) => join(b'y', &[&player(*key), event.as_bytes()]),
            Self::Source(key) => join(b'u', &[key.as_bytes()]),
            Self::Ledger(key, id) => join(b'l', &[&player(*key), &number(*id)]),
            Self::Balance(key, id, item) => {
                join(b'b', &[&player(*key), id.as_bytes(), &[0], item.as_bytes()])
            }
            Self::Outbox(id) => join(b'o', &[&number(*id)]),
            Self::Reversal(id) => join(b'v', &[&number(*id)]),
            Self::Attempt(attempt, shown) => join(b'a', &[&counted(attempt.as_str()), &token(*shown)]),
            Self::Payment(attempt) => join(b'p', &[text(attempt)]),
            Self::Index(index) => index.encode(),
            Self::Malformed(bytes) => bytes.clone(),
        }
    }

    /// The inverse of [`Key::encode`], for any bytes.
    pub(crate) fn decode(bytes: &[u8]) -> Self {
        let key = bytes.split_first().and_then(|(&kind, rest)| {
            let mut rest = Rest(rest);
            rest.key(kind).filter(|_| rest.0.is_empty())
        });
        key.unwrap_or_else(|| Self::Malformed(bytes.to_vec()))
    }
}

impl Index {
    fn encode(&self) -> Vec<u8> {
        match self {
            Self::Refusal(at, attempt, shown) => join(b'r', &[&time(*at), text(attempt), &token(*shown)]),
            Self::Open(key, id) => join(b'q', &[&player(*key), &number(*id)]),
            Self::Due(at, key) => join(b'h', &[&partition_of(*key), &time(*at), &player(*key)]),
            Self::Dead(id) => join(b'd', &[&number(*id)]),
            Self::ByEvent(event, id) => join(b'e', &[event.as_bytes(), &[0], &number(*id)]),
            Self::ByToken(name, shown, id) => join(
                b't',
                &[&length(name), name.as_bytes(), &token(Some(*shown)), &number(*id)],
            ),
            Self::ByTime(at, id) => join(b'w', &[&time(*at), &number(*id)]),
            Self::ByReversalTime(at, id) => join(b'z', &[&time(*at), &number(*id)]),
            Self::ByOrder(order, attempt) => join(b'n', &[&counted(order), text(attempt)]),
            Self::Contradicted(attempt) => join(b'x', &[text(attempt)]),
            Self::Unresolved(attempt) => join(b'k', &[text(attempt)]),
        }
    }
}

impl Range {
    /// What the keys of the range, and no others, begin with.
    pub(crate) fn prefix(&self) -> Vec<u8> {
        match self {
            Self::Fences => vec![b'f'],
            Self::Claims | Self::StoredClaims => vec![b'c'],
            Self::Voids => vec![b'y'],
            Self::Ledger(None) | Self::StoredLedger => vec![b'l'],
            Self::Ledger(Some(key)) => join(b'l', &[&player(*key)]),
            Self::Balances(None) => vec![b'b'],
            Self::Balances(Some(key)) => join(b'b', &[&player(*key)]),
            Self::Outbox | Self::StoredOutbox => vec![b'o'],
            Self::Attempts | Self::StoredAttempts => vec![b'a'],
            Self::AttemptsOf(attempt) => join(b'a', &[&counted(attempt.as_str())]),
            Self::Payments => vec![b'p'],
            Self::Refusals => vec![b'r'],
            Self::Open(key) => join(b'q', &[&player(*key)]),
            Self::Due(partition) => join(b'h', &[&partition.get().to_be_bytes()]),
            Self::Dead => vec![b'd'],
            // No event id has a zero byte.
            Self::ByEvent(event) => join(b'e', &[event.as_bytes(), &[0]]),
            Self::ByEventPrefix(prefix) => join(b'e', &[prefix.as_bytes()]),
            Self::ByToken(name, None) => join(b't', &[&length(name), name.as_bytes()]),
            Self::ByToken(name, shown) => join(b't', &[&length(name), name.as_bytes(), &token(*shown)]),
            Self::ByTime | Self::StoredByTime => vec![b'w'],
            Self::ByReversalTime => vec![b'z'],
            Self::ByOrder(order) => join(b'n', &[&counted(order)]),
            Self::Contradicted => vec![b'x'],
            Self::Unresolved => vec![b'k'],
        }
    }
}

fn join(kind: u8, parts: &[&[u8]]) -> Vec<u8> {
    let mut key = Vec::with_capacity(1 + parts.iter().map(|part| part.len()).sum::<usize>());
    key.push(kind);
    parts.iter().for_each(|part| key.extend_from_slice(part));
    key
}

/// Normalization can expand an order id past the length byte. Such an id ends with a zero byte.
fn counted(text: &str) -> Vec<u8> {
    match u8::try_from(text.len()) {
        Ok(len) if len < u8::MAX => join(len, &[text.as_bytes()]),
        Ok(_) | Err(_) => join(u8::MAX, &[text.as_bytes(), &[0]]),
    }
}

fn length(name: &LeaseName) -> [u8; 2] {
    u16::try_from(name.as_bytes().len())
        .unwrap_or(u16::MAX)
        .to_be_bytes()
}

fn text(attempt: &AttemptId) -> &[u8] {
    attempt.as_str().as_bytes()
}

const fn player(key: PlayerKey) -> [u8; 8] {
    (key.cast_unsigned() ^ SIGN_BIT).to_be_bytes()
}

fn partition_of(key: PlayerKey) -> [u8; 2] {
    Partition::of(PlayerId::new(key)).get().to_be_bytes()
}

const fn number(id: ClaimId) -> [u8; 8] {
    id.get().to_be_bytes()
}

const fn time(at: UnixMillis) -> [u8; 8] {
    at.get().to_be_bytes()
}

fn token(token: Option<FenceToken>) -> [u8; 8] {
    token.map_or(0, FenceToken::get).to_be_bytes()
}

/// The unread part of a key.
struct Rest<'a>(&'a [u8]);

impl<'a> Rest<'a> {
    fn key(&mut self, kind: u8) -> Option<Key> {
        Some(match kind {
            b'm' => match self.all_but(0)? {
                b"head" => Key::Head(),
                b"import" => Key::Import(),
                b"settings" => Key::Settings(),
                _ => return None,
            },
            b'f' => Key::Fence(LeaseName::new(self.all_but(0)?).ok()?),
            b'c' => Key::Claim(self.player()?, self.text(0)?.to_owned()),
            b's' => Key::Spelling(self.player()?, self.text(0)?.to_owned()),
            b'y' => Key::Void(self.player()?, self.text(0)?.to_owned()),
            b'u' => Key::Source(self.text(0)?.to_owned()),
            b'l' => Key::Ledger(self.player()?, self.id()?),
            b'b' => Key::Balance(
                self.player()?,
                self.terminated()?.to_owned(),
                self.text(0)?.to_owned(),
            ),
            b'o' => Key::Outbox(self.id()?),
            b'v' => Key::Reversal(self.id()?),
            b'a' => Key::Attempt(AttemptId::new(self.counted()?).ok()?, self.token()?),
            b'p' => Key::Payment(self.attempt(0)?),
            _ => Key::Index(self.index(kind)?),
        })
    }

    fn index(&mut self, kind: u8) -> Option<Index> {
        Some(match kind {
            b'r' => Index::Refusal(self.time()?, self.attempt(8)?, self.token()?),
            b'q' => Index::Open(self.player()?, self.id()?),
            b'h' => {
                let (partition, at, key) = (self.take(2)?, self.time()?, self.player()?);
                (partition == partition_of(key)).then_some(Index::Due(at, key))?
            }
            b'd' => Index::Dead(self.id()?),
            b'e' => Index::ByEvent(self.terminated()?.to_owned(), self.id()?),
            b't' => {
                let len = u16::from_be_bytes(self.take(2)?.try_into().ok()?);
                let name = LeaseName::new(self.take(len.into())?).ok()?;
                Index::ByToken(name, self.token()??, self.id()?)
            }
            b'w' => Index::ByTime(self.time()?, self.id()?),
            b'z' => Index::ByReversalTime(self.time()?, self.id()?),
            b'n' => Index::ByOrder(self.counted()?.to_owned(), self.attempt(0)?),
            b'x' => Index::Contradicted(self.attempt(0)?),
            b'k' => Index::Unresolved(self.attempt(0)?),
            _ => return None,
        })
    }

    fn take(&mut self, len: usize) -> Option<&'a [u8]> {
        self.0.split_off(..len)
    }

    fn all_but(&mut self, left: usize) -> Option<&'a [u8]> {
        self.take(self.0.len().checked_sub(left)?)
    }

    fn text(&mut self, left: usize) -> Option<&'a str> {
        str::from_utf8(self.all_but(left)?).ok()
    }

    fn attempt(&mut self, left: usize) -> Option<AttemptId> {
        AttemptId::new(self.text(left)?).ok()
    }

    fn terminated(&mut self) -> Option<&'a str> {
        let len = self.0.iter().position(|&byte| byte == 0)?;
        str::from_utf8(self.take(len + 1)?.get(..len)?).ok()
    }

    fn counted(&mut self) -> Option<&'a str> {
        match *self.0.split_off_first()? {
            u8::MAX => self.terminated().filter(|text| text.len() >= u8::MAX.into()),
            len => str::from_utf8(self.take(len.into())?).ok(),
        }
    }

    fn number(&mut self) -> Option<u64> {
        Some(u64::from_be_bytes(self.take(8)?.try_into().ok()?))
    }

    fn player(&mut self) -> Option<PlayerKey> {
        Some((self.number()? ^ SIGN_BIT).cast_signed())
    }

    fn id(&mut self) -> Option<ClaimId> {
        self.number().map(ClaimId::new)
    }

    fn time(&mut self) -> Option<UnixMillis> {
        self.number().map(UnixMillis::new)
    }

    /// `Some(None)` for an unfenced claim.
    fn token(&mut self) -> Option<Option<FenceToken>> {
        match self.number()? {
            0 => Some(None),
            number => FenceToken::new(number).ok().map(Some),
        }
    }
}
