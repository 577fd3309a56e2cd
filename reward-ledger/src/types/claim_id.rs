/// A claim's sequence number in the ledger. Numbers start at 1 and increase.
///
/// It parses from the text that it displays as, so a history's cursor can travel in a URL:
///
/// ```
/// let cursor: reward_ledger::ClaimId = "17".parse()?;
/// assert_eq!(cursor.to_string(), "17");
/// # Ok::<(), std::num::ParseIntError>(())
/// ```
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    derive_more::Display,
    serde::Serialize,
    serde::Deserialize,
)]
pub struct ClaimId(u64);

impl ClaimId {
    /// The claim of this number; 0 comes before the first.
    pub(crate) const fn new(value: u64) -> Self {
        Self(value)
    }

    /// The number.
    #[must_use]
    pub const fn get(self) -> u64 {
        self.0
    }

    /// The next number; stays at the last one, which nothing reaches (2^64 claims).
    pub(crate) const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl std::str::FromStr for ClaimId {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.parse().map(Self)
    }
}
