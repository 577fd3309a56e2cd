//! Values that are JSON strings: how each is parsed, written and described.

use std::borrow::Cow;
use std::error::Error;
use std::str::FromStr;

use lease_core::{FenceToken, LeaseName};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use serde_json::Value;
use utoipa::openapi::{ObjectBuilder, RefOr, Schema, Type};
use utoipa::{PartialSchema, ToSchema};

use super::Raw;
use crate::event_id::RewardEventId;
use crate::limits::{
    ATTEMPT_ID_BYTES_MAX, EVENT_ID_BYTES_MAX, ITEM_BYTES_MAX, ORDER_ID_BYTES_MAX, PLAYER_ID_BYTES_MAX,
    QUERY_ROWS_MAX, REASON_BYTES_MAX, RESOURCE_BYTES_MAX, SOURCE_KEY_BYTES_MAX,
};
use crate::{store, types};

type Parsed<T> = Result<T, Box<dyn Error>>;

/// Defines a wrapper for each `Wrapper(Inner) as Format, parse, write;`.
macro_rules! scalars {
    ($($name:ident($inner:ty) as $format:ident, $parse:expr, $write:expr;)*) => {$(
        pub(crate) struct $name(pub(crate) $inner);

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let parse: fn(&str) -> Parsed<$inner> = $parse;
                let text = match Format::$format.accepts_integers() {
                    true => text_or_integer(Raw::deserialize(deserializer)?.0).map_err(<D::Error as de::Error>::custom)?,
                    false => String::deserialize(deserializer)?,
                };
                parse(&text).map(Self).map_err(de::Error::custom)
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                let write: fn(&$inner) -> String = $write;
                serializer.serialize_str(&write(&self.0))
            }
        }

        impl PartialSchema for $name {
            fn schema() -> RefOr<Schema> {
                Format::$format.schema().into()
            }
        }

        impl ToSchema for $name {
            fn name() -> Cow<'static, str> {
                stringify!($format).into()
            }
        }
    )*};
}

scalars! {
    // The ledger validates the id against its type.
    Player(types::PlayerId) as PlayerId, |text| Ok(types::PlayerId::parse_untyped(text)?), ToString::to_string;
    Count(u64) as Unsigned, integer, ToString::to_string;
    Id(types::ClaimId) as Unsigned, |text| integer(text).map(types::ClaimId::new), ToString::to_string;
    Millis(types::UnixMillis) as Unsigned, |text| integer(text).map(types::UnixMillis::new), |at| at.get().to_string();
    Amount(types::Amount) as Positive, |text| Ok(types::Amount::new(integer(text)?)?), ToString::to_string;
    SignedAmount(i64) as SignedAmount, integer, ToString::to_string;
    Token(FenceToken) as Positive, |text| Ok(FenceToken::new(integer(text)?)?), |token| token.get().to_string();
    Event(RewardEventId) as EventId, |text| Ok(RewardEventId::parse_untyped(text)?), |id| id.as_str().into();
    // An id that was granted stays readable even if today's rules would refuse it.
    StoredEvent(RewardEventId) as StoredEventId, |text| Ok(RewardEventId::stored(text)?), |id| id.as_str().into();
    Attempt(types::AttemptId) as Name, |text| Ok(types::AttemptId::new(text)?), ToString::to_string;
    Order(types::OrderId) as Name, |text| Ok(types::OrderId::new(text)?), ToString::to_string;
    Item(types::Item) as Item, |text| Ok(types::Item::new(text)?), ToString::to_string;
    Reason(types::Reason) as ReasonText, |text| Ok(types::Reason::new(text)?), ToString::to_string;
    Resource(LeaseName) as Resource, |text| Ok(LeaseName::new(text)?), |name| String::from_utf8_lossy(name.as_bytes()).into();
    ResourceHex(LeaseName) as ResourceHex, |text| Ok(LeaseName::new(unhex(text)?)?), |name| hex::encode(name.as_bytes());
    ReceiptHex(types::Receipt) as Hex, |text| Ok(types::Receipt::from_bytes(unhex(text)?)?), |it| to_hex(it.as_bytes());
    Cursor(store::Cursor) as Hex, |text| unhex(text).map(store::Cursor::from_bytes), |it| hex::encode(it.as_bytes());
    SourceKey(String) as SourceKey, |text| Ok(types::check_source_key(text).map(|()| text.into())?), Clone::clone;
    Limit(usize) as Limit, limit, ToString::to_string;
}

impl Default for Item {
    fn default() -> Self {
        Self(types::Item::none())
    }
}

impl Default for Limit {
    fn default() -> Self {
        Self(100)
    }
}

/// The largest integer that a JavaScript number holds exactly. A larger one may have been rounded by its sender.
pub(crate) const EXACT_INTEGER_MAX: u64 = (1 << 53) - 1;

fn text_or_integer(value: Value) -> Result<String, &'static str> {
    // JSON Schema counts `5.0` as an integer.
    let whole = value.as_f64().filter(|number| number.fract() == 0.0);
    let whole = whole.and_then(|number| format!("{number:.0}").parse::<i64>().ok());
    match (whole, value) {
        (Some(number), _) if number.unsigned_abs() <= EXACT_INTEGER_MAX => Ok(number.to_string()),
        (_, Value::String(text)) => Ok(text),
        _ => Err("must be a string, or an integer below 2^53; write larger numbers in quotes"),
    }
}

/// Accepts one spelling of each number: `+7` and `007` would be second names of a key.
fn integer<N: FromStr + ToString>(text: &str) -> Parsed<N> {
    let number = text.parse().ok().filter(|number: &N| number.to_string() == text);
    Ok(number.ok_or("must be a 64-bit decimal integer in range, without a plus sign or leading zeros")?)
}

fn limit(text: &str) -> Parsed<usize> {
    let limit = Some(integer(text)?).filter(|limit| (1..=QUERY_ROWS_MAX).contains(limit));
    Ok(limit.ok_or_else(|| format!("must be 1 to {QUERY_ROWS_MAX}"))?)
}

/// Several times faster than `hex::encode`, which matters in an export.
fn to_hex(bytes: &[u8]) -> String {
    let mut text = vec![0; 2 * bytes.len()];
    let encoded = hex::encode_to_slice(bytes, &mut text).ok();
    encoded
        .and_then(|()| String::from_utf8(text).ok())
        .unwrap_or_default()
}

fn unhex(text: &str) -> Parsed<Vec<u8>> {
    Ok(hex::decode(text).map_err(|_| "must be pairs of hexadecimal digits")?)
}

/// The string schemas of the OpenAPI description, by their names there.
enum Format {
    PlayerId,
    SourceKey,
    Unsigned,
    Positive,
    SignedAmount,
    EventId,
    StoredEventId,
    Name,
    Item,
    ReasonText,
    Resource,
    ResourceHex,
    Hex,
    Limit,
}

const _: () = assert!(
    ATTEMPT_ID_BYTES_MAX == ORDER_ID_BYTES_MAX,
    "they share the schema Name"
);

impl Format {
    const fn accepts_integers(self) -> bool {
        matches!(
            self,
            Self::PlayerId | Self::Unsigned | Self::Positive | Self::SignedAmount | Self::Limit
        )
    }

    fn schema(self) -> ObjectBuilder {
        let string = || ObjectBuilder::new().schema_type(Type::String);
        let matching = |pattern: &str| string().pattern(Some(format!("^({pattern})$")));
        let text = |subject: &str, min, max| {
            let description = format!("{subject}{min} to {max} bytes without control characters");
            let string = string().pattern(Some(r"^[^\u0000-\u001f\u007f-\u009f]*$"));
            string
                .min_length(Some(min))
                .max_length(Some(max))
                .description(Some(description))
        };
        let positive = one_to(i64::MAX.unsigned_abs());
        match self {
            Self::PlayerId => matching(&format!("[0-9A-Za-z_.:@|+={{}}-]{{1,{PLAYER_ID_BYTES_MAX}}}")).description(Some(
                "A decimal integer, a UUID or other text, as the setting player_id_type requires. Text that looks like \
                 a rounded number or a missing value is refused, as is a padded number unless the type is text",
            )),
            Self::SourceKey => matching(&format!("[!-~]{{1,{SOURCE_KEY_BYTES_MAX}}}"))
                .description(Some("What paid for the reward, such as a transaction id. Only one player can redeem it")),
            Self::Unsigned => matching(&format!("0|{}", one_to(u64::MAX)))
                .description(Some("An unsigned 64-bit integer as a decimal string")),
            Self::Positive => matching(&positive).description(Some("1 to 2^63 - 1 as a decimal string")),
            Self::SignedAmount => matching(&format!("-?({positive})"))
                .description(Some("1 to 2^63 - 1 as a decimal string, with a minus sign only for the cost of a spend or a partial refund")),
            Self::EventId => string()
                .pattern(Some(r"^[^\x00-\x20\x7f-\xa0]*$"))
                .min_length(Some(1))
                .max_length(Some(EVENT_ID_BYTES_MAX))
                .description(Some(format!(
                    "Identifies the reward, such as season-2026-week-34:player-42:rank-3. 1 to {EVENT_ID_BYTES_MAX} bytes \
                     of UTF-8 without whitespace, control or invisible characters. A claim is refused if its id names \
                     another player, looks random or is another spelling of a granted id"
                ))),
            Self::StoredEventId => matching(r"[^\x00-\x20\x7f-\xa0]*|refund [0-9]+ [0-9]+")
                .min_length(Some(1))
                .max_length(Some(EVENT_ID_BYTES_MAX))
                .description(Some("The event id of a claim. That of a partial refund has the claim id of its purchase and a number")),
            Self::Name => text("", 1, ATTEMPT_ID_BYTES_MAX),
            Self::Item => text("", 0, ITEM_BYTES_MAX),
            Self::ReasonText => text("The operator's reason: ", 1, REASON_BYTES_MAX),
            Self::Resource => string()
                .min_length(Some(1))
                .max_length(Some(RESOURCE_BYTES_MAX))
                .description(Some(format!("The exact lease name, 1 to {RESOURCE_BYTES_MAX} bytes"))),
            Self::ResourceHex => string()
                .pattern(Some("^([0-9a-fA-F]{2})*$"))
                .min_length(Some(2))
                .max_length(Some(2 * RESOURCE_BYTES_MAX))
                .description(Some("A lease name that is not UTF-8, in hexadecimal; replaces resource")),
            Self::Hex => string().pattern(Some("^([0-9a-f]{2})*$")),
            Self::Limit => matching(&one_to(QUERY_ROWS_MAX as u64)),
        }
    }
}

/// Regular expression alternatives that match the decimal numbers from 1 to `max`, which has at least two digits.
fn one_to(max: u64) -> String {
    let max = max.to_string();
    let mut pattern = format!("[1-9][0-9]{{0,{}}}|", max.len() - 2);
    for (at, digit) in max.bytes().map(|digit| digit - b'0').enumerate() {
        let lowest = u8::from(at == 0);
        if digit > lowest {
            let (prefix, rest) = (max.split_at(at).0, max.len() - at - 1);
            pattern += &format!("{prefix}[{lowest}-{}][0-9]{{{rest}}}|", digit - 1);
        }
    }
    pattern + &max
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_range_pattern_covers_shorter_numbers_and_each_lower_digit() {
        assert_eq!(super::one_to(500), "[1-9][0-9]{0,1}|[1-4][0-9]{2}|500");
        assert_eq!(
            super::one_to(1024),
            "[1-9][0-9]{0,2}|10[0-1][0-9]{1}|102[0-3][0-9]{0}|1024"
        );
    }
}
