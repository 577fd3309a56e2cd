//! The whole system in a deterministic simulation: the real machine, actors, Raft and formation, clients with the real
//! client's decisions, the real ledger and deliveries, faults, and the judge. A seed is a run: the same seed twice gives
//! the same bytes. `tests/README.md` tells more.
//!
//! ```text
//! run ─► stage (processes, disks, wires) ◄─ faults (by seed)
//!            ▲                     ▲
//!   clients ─┘ requests            └─ watch (equal machines, stopped nodes, outages)
//!      ├────► rewards (ledger ─► publishers ─► outside) ─► books
//!      └────► history, lists, books ─► judge ◄── the end: healed, everything must get going and come to rest
//! ```
//! What it leaves out: TCP and its handshake, RESP, real files. Messages keep their order on a lane and connections
//! break; clients call the store as the server's connections do.

mod belief;
mod branches;
mod client;
mod collections;
mod copies;
mod coverage;
mod deposed_leader;
mod failover;
mod faults;
mod final_phase;
mod follower_links;
mod forks;
mod hash_locks;
mod judge;
mod keys;
mod lasting;
mod late_writes;
mod lease_work;
mod lists;
mod locks;
mod note;
mod orders;
mod plan;
mod recovery;
mod replaced;
mod rewards;
mod rollback;
mod run;
mod scenes;
mod scripts;
mod sick_node;
mod stage;
mod updates;
mod upkeep;
mod wall_clock;
mod watch;
mod wire;

pub use coverage::{Coverage, missing};
pub use faults::Fault;
pub use forks::{History, Rollback, Silenced, Takeover};
pub use plan::{Length, Plan, Safeguard};
pub use run::{Run, play, run, run_recorded};
pub use scenes::Scene;
pub use sick_node::Sickness;
