//! Passes [`Fields`] to a derived `Deserialize`.
//!
//! Unlike `serde_json`, it validates fields in declaration order, treats a missing field as null, never reads an array
//! as a struct or an object as an enum, and reports errors as the [`BadField`] that clients receive.

use std::fmt::Display;

use serde::de::{DeserializeSeed, Deserializer, Error, IntoDeserializer, MapAccess, Visitor};
use serde::forward_to_deserialize_any;
use serde_json::Value;

use super::fields::{BadField, Fields, REQUIRED};

type Names = &'static [&'static str];

impl Error for BadField {
    /// The enclosing object fills in the name.
    fn custom<T: Display>(problem: T) -> Self {
        Self::new("", problem.to_string())
    }
}

/// Takes the fields that a struct declares and leaves the rest.
impl<'de> Deserializer<'de> for &mut Fields {
    type Error = BadField;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, BadField> {
        Err(BadField::custom("an object can only be read as a struct"))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &str,
        names: Names,
        visitor: V,
    ) -> Result<V::Value, BadField> {
        visitor.visit_map(Declared { fields: self, names })
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}

struct Declared<'a> {
    fields: &'a mut Fields,
    names: Names,
}

impl<'de> MapAccess<'de> for Declared<'_> {
    type Error = BadField;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, BadField> {
        let name = self.names.first().copied();
        name.map(|name| seed.deserialize(name.into_deserializer()))
            .transpose()
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, BadField> {
        let name = self.names.split_off_first().copied().unwrap_or_default();
        field(self.fields, name, seed)
    }
}

/// Takes one field, and adds its name to any error.
pub(super) fn field<'de, S: DeserializeSeed<'de>>(
    fields: &mut Fields,
    name: &str,
    seed: S,
) -> Result<S::Value, BadField> {
    let value = Field(fields.take(name).unwrap_or_default());
    seed.deserialize(value).map_err(|bad| match bad.field.is_empty() {
        true => BadField::new(name, bad.problem),
        false => bad.within(name),
    })
}

struct Field(Value);

impl Field {
    fn require(self, is_of_type: fn(&Value) -> bool, problem: &str) -> Result<Value, BadField> {
        if is_of_type(&self.0) {
            return Ok(self.0);
        }
        Err(BadField::custom(if self.0.is_null() {
            REQUIRED
        } else {
            problem
        }))
    }

    fn string(self) -> Result<Value, BadField> {
        self.require(
            Value::is_string,
            "must be a string; write 64-bit numbers in quotes too",
        )
    }
}

impl<'de> Deserializer<'de> for Field {
    type Error = BadField;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, BadField> {
        self.0.deserialize_any(visitor).map_err(BadField::custom)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, BadField> {
        match self.0.is_null() {
            true => visitor.visit_none(),
            false => visitor.visit_some(self),
        }
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, BadField> {
        Self(self.string()?).deserialize_any(visitor)
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, BadField> {
        Self(self.require(Value::is_boolean, "must be true or false")?).deserialize_any(visitor)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, BadField> {
        Self(self.require(Value::is_array, "must be an array")?).deserialize_any(visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &str,
        names: Names,
        visitor: V,
    ) -> Result<V::Value, BadField> {
        let mut fields = Fields::of(self.require(Value::is_object, "must be a JSON object")?)?;
        let value = fields.deserialize_struct("", names, visitor)?;
        fields.end().map(|()| value)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &str,
        names: Names,
        visitor: V,
    ) -> Result<V::Value, BadField> {
        self.string()?.deserialize_enum("", names, visitor).map_err(|_| {
            let (last, others) = names.split_last().unwrap_or((&"", &[]));
            BadField::custom(format!("must be {} or {last}", others.join(", ")))
        })
    }

    forward_to_deserialize_any! {
        i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str bytes byte_buf unit unit_struct newtype_struct tuple
        tuple_struct map identifier ignored_any
    }
}
