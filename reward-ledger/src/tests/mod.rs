mod co_holders;
mod payment_orders;
#[cfg(feature = "postgres")]
mod sql_kit;
