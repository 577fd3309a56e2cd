mod co_holders;
mod formatting;
mod payment_orders;
#[cfg(feature = "postgres")]
mod sql_kit;
