mod co_holders;
#[cfg(feature = "postgres")]
mod sql_kit;
