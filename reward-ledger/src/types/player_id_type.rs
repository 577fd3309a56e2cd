use std::str::FromStr;

use super::player_id::{is_decimal, uuid};
use super::{InvalidField, PlayerId};

/// Which player ids a ledger pays, and which spellings name one player.
///
/// ```
/// use reward_ledger::PlayerIdType;
///
/// assert_eq!(PlayerIdType::Text.parse("04102605")?.to_string(), "04102605");
/// assert!(PlayerIdType::Integer.parse("dragon77").is_err());
/// # Ok::<(), reward_ledger::InvalidField>(())
/// ```
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, derive_more::Display)]
#[display(rename_all = "lowercase")]
#[non_exhaustive]
pub enum PlayerIdType {
    /// The type is guessed from each id, as by [`PlayerId::parse`].
    #[default]
    Auto,
    /// A signed or unsigned 64-bit integer, without a plus sign or leading zeros.
    Integer,
    /// A UUID in any spelling.
    Uuid,
    /// Text that is compared exactly, including its case and leading zeros.
    Text,
}

impl PlayerIdType {
    pub(crate) const ALL: [Self; 4] = [Self::Auto, Self::Integer, Self::Uuid, Self::Text];

    /// Parses an id of this type.
    ///
    /// # Errors
    /// [`InvalidField`] if a ledger of this type would refuse the id.
    pub fn parse(self, text: impl AsRef<str>) -> Result<PlayerId, InvalidField> {
        let (what, text) = ("player id", text.as_ref());
        let refuse = |problem| Err(InvalidField::Format { what, problem });
        match self {
            Self::Integer if !is_integer(text) => refuse(
                "must be a 64-bit integer without a plus sign or leading zeros: the player ids of this ledger have the \
                 type integer",
            ),
            Self::Uuid if uuid(text).is_none() => refuse(
                "must be a UUID with 32 hexadecimal digits: the player ids of this ledger have the type uuid",
            ),
            Self::Text if is_decimal(text) => self.stored(text),
            Self::Text => PlayerId::parse(text).map(PlayerId::exact),
            Self::Auto | Self::Integer | Self::Uuid => PlayerId::parse(text),
        }
    }

    /// Validates the spelling of `player`, and returns the id that it names under this type.
    pub(crate) fn admit(self, player: PlayerId) -> Result<PlayerId, InvalidField> {
        match player.text() {
            Some(text) => self.parse(text),
            None if self == Self::Uuid => self.parse(player.to_string()),
            None => Ok(player),
        }
    }

    /// Like [`PlayerId::stored`], in a ledger of this type.
    pub(crate) fn stored(self, text: &str) -> Result<PlayerId, InvalidField> {
        PlayerId::stored(text).map(|player| self.rekey(player))
    }

    /// Corrects the key of an id that was read without knowing the ledger's type.
    pub(crate) fn rekey(self, player: PlayerId) -> PlayerId {
        match self {
            Self::Text => player.exact(),
            Self::Auto | Self::Integer | Self::Uuid => player,
        }
    }

    /// The most permissive type that compares ids as this one does. Lookups use it, so that they also find the claims
    /// from before the type was set.
    pub(crate) const fn widened(self) -> Self {
        match self {
            Self::Text => Self::Text,
            Self::Auto | Self::Integer | Self::Uuid => Self::Auto,
        }
    }
}

fn is_integer(text: &str) -> bool {
    let range = i128::from(i64::MIN)..=i128::from(u64::MAX);
    text.parse::<i128>()
        .is_ok_and(|number| range.contains(&number) && number.to_string() == text)
}

impl FromStr for PlayerIdType {
    type Err = InvalidField;

    fn from_str(name: &str) -> Result<Self, InvalidField> {
        let found = Self::ALL.into_iter().find(|it| it.to_string() == name);
        found.ok_or(InvalidField::Format {
            what: "the type of player id",
            problem: "must be auto, integer, uuid or text",
        })
    }
}
