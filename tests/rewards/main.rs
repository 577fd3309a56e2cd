//! The failure scenarios of a reward, with the real store, client and ledger in one process, and a server where the
//! network matters.
//!
//! Each module is one scenario, which runs in memory, on sled and on a real PostgreSQL (`desk` lists the exceptions).
//! Each test has a negative control: the same events without the relevant protection, which must go wrong. Unless
//! sockets or processes are involved, leases run in tokio's paused time, with a realistic TTL of five seconds. After
//! each scenario, the ledger is audited and its grants are counted.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod books;
mod cases;
mod desk;
mod horizon;
mod ladder;
mod late_release;
mod ledger_cases;
mod lost_answer;
mod many_messages;
mod network_cut;
mod outbox_cases;
mod outside;
mod outside_server;
mod past_the_lock;
mod pause;
mod payment;
mod power_cut;
mod publishers;
mod random_event;
mod read_then_write;
mod real_time;
mod renewal;
mod rewards;
mod services;
mod soak;
mod stage;
mod store_unreachable;
mod two_rewards;
mod worker_dies;
