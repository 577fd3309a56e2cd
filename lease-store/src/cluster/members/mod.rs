//! Membership changes on the leader: [`decide`] chooses the next step, and [`controller`] performs it.

mod controller;
mod decide;
#[cfg(test)]
mod decide_tests;

pub(crate) use self::controller::{Controller, ControllerHandle};
pub(crate) use self::decide::Listens;
