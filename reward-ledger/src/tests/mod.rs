#[cfg(feature = "postgres")]
mod sql_kit;
