//! Reward event ids: the key under which a reward is granted at most once.
//!
//! An id is built from what the reward is, never from the request: a retry that generates a new id is paid again. Ids
//! that look random are therefore refused unless the caller opts in.

mod builder;
mod invalid;
mod of_player;
mod parts;
mod random_look;
#[cfg(test)]
mod tests;

use std::cmp::Ordering;
use std::hash::{Hash, Hasher};
use std::str::FromStr;
use std::sync::Arc;

pub use builder::EventIdBuilder;
pub use invalid::InvalidEventId;
pub(crate) use parts::EventParts;
pub use random_look::RandomLook;
pub(crate) use random_look::starts_with_uuid;

use crate::limits::EVENT_ID_BYTES_MAX;
use crate::types::{InvalidField, PlayerId, check_length, spelling};

/// Identifies a reward, such as `season-2026-week-34:player-42:rank-3`: 1 to 256 bytes of UTF-8 in any script, without
/// whitespace, control characters or invisible characters.
///
/// An id keeps its spelling, and `==` compares spellings. The ledger compares [canonical forms](Self::canonical).
///
/// ```
/// use reward_ledger::RewardEventId;
///
/// let event = RewardEventId::builder("season-2026-week-34", 42, "rank-3").build()?;
/// assert_eq!(event.as_str(), "season-2026-week-34:player-42:rank-3");
/// assert!(RewardEventId::parse("5f0c4a7e-8a44-4c0e-9a53-0d8f5c9b2a11").is_err());
/// # Ok::<(), reward_ledger::InvalidEventId>(())
/// ```
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display)]
#[display("{}", self.as_str())]
pub struct RewardEventId(Arc<Spellings>);

/// Compared by its text.
#[derive(derive_more::Debug)]
#[debug("{text:?}")]
struct Spellings {
    text: Box<str>,
    /// `None` if it equals the text.
    canonical: Option<Box<str>>,
    /// The player for whom the canonical form was made, unless it is a number.
    player: Option<Box<PlayerId>>,
}

impl PartialEq for Spellings {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for Spellings {}

impl Ord for Spellings {
    fn cmp(&self, other: &Self) -> Ordering {
        self.text.cmp(&other.text)
    }
}

impl PartialOrd for Spellings {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Hash for Spellings {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.text.hash(state);
    }
}

impl RewardEventId {
    /// Parses a structured or free-form id.
    ///
    /// # Errors
    /// [`InvalidEventId`] if the text is invalid or looks random.
    pub fn parse(text: impl AsRef<str>) -> Result<Self, InvalidEventId> {
        let id = Self::parse_allowing_random_look(text)?;
        match random_look::find(&spelling::fold(id.as_str())) {
            Some(look) => Err(InvalidEventId::LooksRandom { look }),
            None => Ok(id),
        }
    }

    /// Like [`RewardEventId::parse`], for an event of `player`, whose own id does not count as random.
    ///
    /// # Errors
    /// [`InvalidEventId`] if the text is invalid or looks random.
    pub fn parse_for(player: impl Into<PlayerId>, text: impl AsRef<str>) -> Result<Self, InvalidEventId> {
        let player = player.into();
        Self::parse_of(player, text.as_ref())?.not_random_for(player)
    }

    /// Like [`RewardEventId::parse_for`], but accepts ids that look random.
    pub(crate) fn parse_of(player: PlayerId, text: &str) -> Result<Self, InvalidEventId> {
        Ok(Self::parse_with(text, |digits| player.text() == Some(digits))?.of(player))
    }

    /// Parses an id that is valid for some player of some type.
    #[cfg(feature = "service")]
    pub(crate) fn parse_untyped(text: impl AsRef<str>) -> Result<Self, InvalidEventId> {
        Self::parse_with(text.as_ref(), |_| true)
    }

    /// Completes [`RewardEventId::parse_untyped`] once the player is known.
    #[cfg(feature = "service")]
    pub(crate) fn check_spelling(&self, player: PlayerId) -> Result<(), InvalidEventId> {
        parts::check_spelling(self.as_str(), |digits| player.text() == Some(digits))
    }

    pub(crate) fn not_random_for(&self, player: PlayerId) -> Result<Self, InvalidEventId> {
        match random_look::find(&of_player::masked(self.as_str(), player)) {
            Some(look) => Err(InvalidEventId::LooksRandom { look }),
            None => Ok(self.of(player)),
        }
    }

    /// The id as an event of `player`: its canonical form also covers the spellings of the player's id.
    pub(crate) fn of(&self, player: PlayerId) -> Self {
        let player = Some(player.canonical()).filter(|player| player.text().is_some());
        match player == self.0.player.as_deref().copied() {
            true => self.clone(),
            false => Self::with(self.as_str(), player),
        }
    }

    /// The player that this event of `player` names instead, if any.
    pub(crate) fn other_player(&self, player: PlayerId) -> Option<PlayerId> {
        let named = self.parts().map(|parts| parts.player);
        let named = named.or_else(|| self.0.player.as_ref().and(of_player::named(self.canonical())));
        named.filter(|named| !named.is(player) && named.to_string() != player.to_string())
    }

    /// Like [`RewardEventId::parse`], but accepts ids that look random. Every retry of a reward must use the same id.
    ///
    /// # Errors
    /// [`InvalidEventId`] if the text is invalid.
    pub fn parse_allowing_random_look(text: impl AsRef<str>) -> Result<Self, InvalidEventId> {
        Self::parse_with(text.as_ref(), |_| false)
    }

    fn parse_with(text: &str, is_exact: impl Fn(&str) -> bool) -> Result<Self, InvalidEventId> {
        check_length("reward event id", 1, EVENT_ID_BYTES_MAX, text.len())?;
        if let Some(found) = forbidden_character(text) {
            return Err(InvalidEventId::Character {
                part: "reward event id",
                found,
            });
        }
        parts::check_spelling(text, is_exact)?;
        let id = Self::new(text);
        check_length(
            "normalized reward event id",
            1,
            EVENT_ID_BYTES_MAX,
            id.canonical().len(),
        )?;
        Ok(id)
    }

    /// An id that this ledger has stored: its rules held when it was taken, whatever they are now.
    pub(crate) fn stored(text: &str) -> Result<Self, InvalidField> {
        check_length("reward event id", 1, EVENT_ID_BYTES_MAX, text.len())?;
        Ok(Self::new(text))
    }

    fn new(text: &str) -> Self {
        Self::with(text, None)
    }

    fn with(text: &str, player: Option<PlayerId>) -> Self {
        let canonical = player.map_or_else(
            || parts::canonical(text),
            |player| of_player::canonical(text, player),
        );
        let canonical = Some(canonical).filter(|canonical| canonical != text);
        Self(Arc::new(Spellings {
            text: text.into(),
            canonical: canonical.map(Into::into),
            player: player.map(Box::new),
        }))
    }

    /// Returns the id as it was written.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0.text
    }

    /// Returns the form in which ids are compared: Unicode NFKC with look-alike characters replaced. Structured ids also
    /// lose upper case, extra colons, leading zeros and version 1. Free-form ids are case-sensitive.
    ///
    /// ```
    /// let event = reward_ledger::RewardEventId::parse("s34:player-42:Rank-3:")?;
    /// assert_eq!(event.canonical(), "s34:player-42:rank-3");
    /// # Ok::<(), reward_ledger::InvalidEventId>(())
    /// ```
    #[must_use]
    pub fn canonical(&self) -> &str {
        self.0.canonical.as_deref().unwrap_or(&self.0.text)
    }

    pub(crate) fn is_canonical(&self) -> bool {
        self.0.canonical.is_none()
    }

    /// The same event in its canonical spelling.
    pub(crate) fn to_canonical(&self) -> Self {
        match &self.0.canonical {
            Some(canonical) => Self::new(canonical),
            None => self.clone(),
        }
    }

    /// Returns the parts of a structured id in any spelling, or `None` for a free-form id. A player that is not a number
    /// is recognized only in an id that was built or parsed for that player, or taken from a claim or receipt.
    #[must_use]
    pub(crate) fn parts(&self) -> Option<EventParts<'_>> {
        parts::split(self.canonical(), self.0.player.as_deref())
    }
}

/// U+FFFD is refused because it replaces undecodable bytes, which would make different ids equal.
fn forbidden_character(text: &str) -> Option<char> {
    if text.bytes().all(|byte| byte.is_ascii_graphic()) {
        return None;
    }
    let previous = std::iter::once(' ').chain(text.chars());
    let found = previous.zip(text.chars()).find(|&(previous, c)| {
        let joins = spelling::is_joiner(c) && !previous.is_ascii();
        c.is_whitespace() || c.is_control() || c == '\u{fffd}' || (spelling::is_invisible(c) && !joins)
    });
    found.map(|(_, c)| c)
}

impl FromStr for RewardEventId {
    type Err = InvalidEventId;

    fn from_str(text: &str) -> Result<Self, InvalidEventId> {
        Self::parse(text)
    }
}

impl AsRef<str> for RewardEventId {
    fn as_ref(&self) -> &str {
        self.as_str()
    }
}
