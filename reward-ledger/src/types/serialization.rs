//! Serde for ids. They are written as text, and validated when they are read.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{AttemptId, Item, OrderId, PlayerId};
use crate::event_id::RewardEventId;

macro_rules! as_text {
    ($($(#[$doc:meta])* $name:ident::$parse:ident;)*) => {$(
        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        $(#[$doc])*
        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                Self::$parse(String::deserialize(deserializer)?.as_str()).map_err(Error::custom)
            }
        }
    )*};
}

as_text! {
    AttemptId::new;
    Item::new;
    OrderId::new;
    /// Accepts the ids of every [type](crate::PlayerIdType). The ledger checks its own.
    PlayerId::parse_untyped;
    /// Accepts ids that look random, so that the id of a purchase can be read back.
    RewardEventId::parse_allowing_random_look;
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn ids_are_text_and_are_validated() {
        let event: RewardEventId = "s34:rank-3".parse().unwrap();
        let ids = (PlayerId::from_u64(42), PlayerId::from_u64(u64::MAX), event);
        assert_eq!(json!(ids), json!(["42", "18446744073709551615", "s34:rank-3"]));
        assert_eq!(from_value(json!(ids)).ok(), Some(ids));
        assert!(from_value::<PlayerId>(json!("null")).is_err());
        assert!(from_value::<RewardEventId>(json!("two words")).is_err());
    }
}
