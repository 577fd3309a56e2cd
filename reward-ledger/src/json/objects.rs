//! Declares a response object and its conversion from the ledger's type in one place.

/// Defines a struct and a `From` for each `struct Name from source: Type { field: FieldType = value, }`.
///
/// A field written `field?: T` is an `Option<T>` that is omitted, and not null, when it has no value.
macro_rules! objects {
    ($(
        $(#[$attribute:meta])*
        struct $name:ident from $source:tt: $from:ty {$(
            $(#[$field_attribute:meta])*
            $field:ident $(?: $optional:ty)? $(: $type:ty)? = $value:expr,
        )*}
    )*) => {$(
        #[derive(serde::Serialize, utoipa::ToSchema)]
        $(#[$attribute])*
        pub(crate) struct $name {$(
            $(#[$field_attribute])*
            $(pub(crate) $field: $type,)?
            $(
                #[serde(skip_serializing_if = "Option::is_none")]
                #[schema(nullable = false)]
                pub(crate) $field: Option<$optional>,
            )?
        )*}

        impl From<$from> for $name {
            fn from($source: $from) -> Self {
                Self { $($field: $value),* }
            }
        }
    )*};
}

pub(super) use objects;

/// Converts each element.
pub(crate) fn all<'a, S, T: From<&'a S>>(values: &'a [S]) -> Vec<T> {
    values.iter().map(T::from).collect()
}
