//! The harness of the tests on the whole system: real processes, their sockets, and what is checked about them.
//!
//! A failure of the harness panics with a message that begins with `harness:`; one of the product fails an assertion
//! of the test. Every wait here has a deadline.
#![cfg(feature = "harness")]
#![expect(
    clippy::missing_panics_doc,
    reason = "the harness panics whenever it cannot go on"
)]

pub mod artifact;
pub mod books;
pub mod child;
pub mod clock;
pub mod cluster;
pub mod effort;
pub mod fence;
pub mod history;
mod html;
pub mod http;
pub mod launch;
pub mod load;
pub mod model;
pub mod nemesis;
pub mod node;
pub mod output;
pub mod proxy;
pub mod random;
pub mod redis_server;
pub mod resp;
pub mod service;
pub mod show;
pub mod sim;
pub mod tunnel;

pub use launch::{Launch, run_command};
pub use node::{Exit, Node};
pub use resp::Client;
