use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{InvalidField, PlayerIdType, UnixMillis};

const PLAYER_ID_TYPE: &str = "player_id_type";

/// The settings that are stored in a ledger, because all of its writers must agree on them.
///
/// They serialize as a map from name to text, without those that have their default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "BTreeMap<String, String>", into = "BTreeMap<String, String>")]
pub struct Settings {
    pub(crate) player_id_type: PlayerIdType,
    /// Those that need no parsing, such as `wallet`.
    others: BTreeMap<String, String>,
}

/// The mark of a ledger that is being moved, or has been. Such a ledger only reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Seal {
    /// The target records the same time for its import, by which a rerun recognizes it.
    pub(crate) at: UnixMillis,
    /// Whether the target may serve. Until then, another target can take its place.
    pub(crate) is_final: bool,
}

impl Settings {
    /// Present if a ledger keeps balances.
    const BALANCES: &str = "balances";
    /// The name of a wallet function.
    const WALLET: &str = "wallet";
    /// `on` if a ledger uses the outbox. For the embedded stores' own form, see [`Settings::of_new_ledger`].
    const OUTBOX: &str = "outbox";
    /// [`Seal::at`].
    const SEALED: &str = "sealed_at_ms";
    /// Present if [`Seal::is_final`].
    const MOVED: &str = "moved";
    const ON: &str = "on";
    const OFF: &str = "off";
    /// Why a ledger refuses entries unless it [has a destination](Self::has_destination).
    pub(crate) const NO_DESTINATION: &str = "this ledger would credit nobody; choose kept balances (Ledger::keep_balances or serve \
         --keep-balances), the outbox (Ledger::use_outbox or reward-ledger settings --outbox) or, on PostgreSQL, a wallet function";

    /// What an embedded store writes into a new ledger. Its older ledgers have no such setting, and use the outbox.
    pub(crate) fn of_new_ledger() -> Self {
        let mut settings = Self::default();
        settings.set(Self::OUTBOX, Self::OFF);
        settings
    }

    /// Whether an embedded ledger with these stored settings refuses entries.
    pub(crate) fn lack_destination(&self) -> bool {
        !self.keeps_balances() && self.others.get(Self::OUTBOX).is_some_and(|it| it == Self::OFF)
    }

    /// Converts the stored settings of an embedded ledger to the form that all stores show and export.
    pub(crate) fn shown(mut self) -> Self {
        let uses_outbox = !self.keeps_balances() && !self.lack_destination();
        self.others.remove(Self::OUTBOX);
        if uses_outbox {
            self.use_outbox();
        }
        self
    }

    /// Returns the type of player id.
    #[must_use]
    pub const fn player_id_type(&self) -> PlayerIdType {
        self.player_id_type
    }

    /// Returns every setting that has a value, by name.
    #[must_use]
    pub fn values(&self) -> BTreeMap<String, String> {
        let mut values = self.others.clone();
        values.insert(PLAYER_ID_TYPE.to_owned(), self.player_id_type.to_string());
        values
    }

    /// Returns whether the ledger [keeps balances](crate::Ledger::keep_balances). On PostgreSQL, it is also true while the
    /// balances of such a ledger await a wallet, as they do after an import.
    #[must_use]
    pub fn keeps_balances(&self) -> bool {
        self.others.contains_key(Self::BALANCES)
    }

    pub(crate) fn keep_balances(&mut self) {
        self.set(Self::BALANCES, "kept");
    }

    /// Returns whether the ledger's entries go to [the outbox](crate::Ledger::use_outbox).
    #[must_use]
    pub fn uses_outbox(&self) -> bool {
        self.others.get(Self::OUTBOX).is_some_and(|it| it == Self::ON)
    }

    pub(crate) fn use_outbox(&mut self) {
        self.set(Self::OUTBOX, Self::ON);
    }

    /// Whether the settings name kept balances, a wallet function or the outbox.
    pub(crate) fn has_destination(&self) -> bool {
        self.keeps_balances() || self.uses_outbox() || self.others.contains_key(Self::WALLET)
    }

    /// For the settings of 0.9.0 and earlier, where a ledger without balances or a wallet function used the outbox.
    pub(crate) fn default_to_outbox(&mut self) {
        if !self.has_destination() {
            self.use_outbox();
        }
    }

    pub(crate) fn seal(&self) -> Option<Seal> {
        let at = self.others.get(Self::SEALED)?.parse().unwrap_or_default();
        Some(Seal {
            at: UnixMillis::new(at),
            is_final: self.others.contains_key(Self::MOVED),
        })
    }

    pub(crate) fn set_seal(&mut self, seal: Seal) {
        self.set(Self::SEALED, &seal.at.get().to_string());
        if seal.is_final {
            self.set(Self::MOVED, "yes");
        }
    }

    /// The settings that a copy of the ledger gets.
    pub(crate) fn without_seal(mut self) -> Self {
        self.others.remove(Self::SEALED);
        self.others.remove(Self::MOVED);
        self
    }

    fn set(&mut self, name: &str, value: &str) {
        self.others.insert(name.to_owned(), value.to_owned());
    }

    /// Takes over those settings of `other` that do not have their default.
    pub(crate) fn merge(&mut self, other: Self) {
        if other.player_id_type != PlayerIdType::Auto {
            self.player_id_type = other.player_id_type;
        }
        self.others.extend(other.others);
    }
}

impl TryFrom<BTreeMap<String, String>> for Settings {
    type Error = InvalidField;

    fn try_from(mut others: BTreeMap<String, String>) -> Result<Self, InvalidField> {
        let id_type = others.remove(PLAYER_ID_TYPE).map(|name| name.parse());
        Ok(Self {
            player_id_type: id_type.transpose()?.unwrap_or_default(),
            others,
        })
    }
}

impl From<Settings> for BTreeMap<String, String> {
    fn from(settings: Settings) -> Self {
        match settings.player_id_type == PlayerIdType::Auto {
            true => settings.others,
            false => settings.values(),
        }
    }
}
