//! Parses JSON and refuses repeated keys, on which parsers disagree: a proxy may check the first and we would use the last.

use std::fmt;

use serde::de::{Deserialize, DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

use super::BadField;

pub(super) const REPEATED: &str = "appears more than once";

pub(super) fn parse(bytes: &[u8]) -> Result<Value, BadField> {
    let mut repeated = None;
    let mut parser = serde_json::Deserializer::from_slice(bytes);
    let value = Unique(&mut repeated).deserialize(&mut parser);
    value
        .and_then(|value| parser.end().map(|()| value))
        .map_err(|error| match repeated {
            Some(path) => BadField::new(path.strip_prefix('.').unwrap_or(&path), REPEATED),
            None => BadField::new("body", error.to_string()),
        })
}

/// A value to be read later. `Value` itself would parse the string under one reserved key as nested JSON.
#[derive(serde::Serialize)]
pub(crate) struct Raw(pub(crate) Value);

impl<'de> Deserialize<'de> for Raw {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Unique(&mut None).deserialize(deserializer).map(Self)
    }
}

/// Builds a value. On a repeated key it fails, and each enclosing level prepends its part of the key's path.
struct Unique<'a>(&'a mut Option<String>);

impl Unique<'_> {
    fn prepend(&mut self, part: fmt::Arguments<'_>) {
        if let Some(path) = self.0 {
            path.insert_str(0, &part.to_string());
        }
    }
}

impl<'de> DeserializeSeed<'de> for Unique<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Unique<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<Value, A::Error> {
        let mut values = Vec::new();
        loop {
            let next = items.next_element_seed(Unique(self.0));
            match next.inspect_err(|_| self.prepend(format_args!("[{}]", values.len())))? {
                Some(value) => values.push(value),
                None => return Ok(values.into()),
            }
        }
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut entries: A) -> Result<Value, A::Error> {
        let mut fields = Map::new();
        while let Some(key) = entries.next_key::<String>()? {
            if fields.contains_key(&key) {
                *self.0 = Some(format!(".{key}"));
                return Err(A::Error::custom(REPEATED));
            }
            let value = entries.next_value_seed(Unique(self.0));
            let value = value.inspect_err(|_| self.prepend(format_args!(".{key}")))?;
            fields.insert(key, value);
        }
        Ok(fields.into())
    }
}
