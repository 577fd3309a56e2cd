//! The command `outbox`, and the deliveries that it lists.

mod proxies;
mod publishing;
mod resend_and_discard;
mod targets;
