use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{InvalidField, PlayerIdType};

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

impl Settings {
    /// Present if a ledger keeps balances.
    const BALANCES: &str = "balances";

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
        self.others.insert(Self::BALANCES.to_owned(), "kept".to_owned());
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
