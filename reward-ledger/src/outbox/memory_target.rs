//! An outside server in this process, for tests and for trying things out.

use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::decide::{Answer, Status};
use super::target::{Target, TargetFuture};
use crate::types::Delivery;

/// An in-memory target for tests. It applies each key once and can simulate faults.
#[derive(Debug, Default)]
pub struct MemoryTarget {
    books: Mutex<Books>,
}

/// How a [`MemoryTarget`] handles requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Mood {
    /// Applies the delivery and responds.
    #[default]
    Well,
    /// Applies the delivery and never responds.
    LosesAnswers,
    /// Rejects the delivery temporarily.
    Busy,
    /// Rejects the delivery permanently.
    Refuses,
    /// Neither applies the delivery nor responds.
    Silent,
    /// Is unreachable.
    Unreachable,
}

#[derive(Debug, Default)]
struct Books {
    mood: Mood,
    /// How often each key was done, in the order of the first time.
    done: BTreeMap<String, u32>,
    /// What it tells of when it is asked.
    remembered: BTreeSet<String>,
    order: Vec<String>,
    requests: u64,
    forgets_keys: Keys,
    tells_status: Tells,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Keys {
    #[default]
    Remembered,
    Forgotten,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Tells {
    #[default]
    Status,
    Nothing,
}

impl MemoryTarget {
    /// Creates a target without faults.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets how it handles later requests.
    pub fn be(&self, mood: Mood) {
        self.books().mood = mood;
    }

    /// Stops deduplicating, as if the keys had expired. Status queries still work.
    pub fn forget_keys(&self) {
        self.books().forgets_keys = Keys::Forgotten;
    }

    /// Makes status queries return [`Status::Unknown`].
    pub fn tell_no_status(&self) {
        self.books().tells_status = Tells::Nothing;
    }

    /// Stops deduplicating, and reports earlier deliveries as not applied. [`MemoryTarget::done`] still lists them.
    pub fn forget_everything(&self) {
        let mut books = self.books();
        books.forgets_keys = Keys::Forgotten;
        books.remembered.clear();
    }

    /// Enables status queries again.
    pub fn tell_status(&self) {
        self.books().tells_status = Tells::Status;
    }

    /// The number of requests received, excluding status queries.
    #[must_use]
    pub fn requests(&self) -> u64 {
        self.books().requests
    }

    /// The applied keys, in order.
    #[must_use]
    pub fn done(&self) -> Vec<String> {
        self.books().order.clone()
    }

    /// The keys that were applied more than once.
    #[must_use]
    pub fn done_twice(&self) -> Vec<String> {
        let books = self.books();
        let twice = books.done.iter().filter(|(_, times)| **times > 1);
        twice.map(|(key, _)| key.clone()).collect()
    }

    fn books(&self) -> MutexGuard<'_, Books> {
        self.books.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Books {
    fn work(&mut self, key: String) {
        let times = self.done.entry(key.clone()).or_insert(0);
        if *times > 0 && self.forgets_keys == Keys::Remembered {
            return;
        }
        *times = times.saturating_add(1);
        self.remembered.insert(key.clone());
        self.order.push(key);
    }
}

impl Target for MemoryTarget {
    fn deliver<'a>(&'a self, delivery: &'a Delivery) -> TargetFuture<'a, Answer> {
        let mut books = self.books();
        books.requests = books.requests.saturating_add(1);
        let key = delivery.idempotency_key();
        let answer = match books.mood {
            Mood::Well => {
                books.work(key);
                Answer::Done
            }
            Mood::LosesAnswers => {
                books.work(key);
                return Box::pin(std::future::pending());
            }
            Mood::Silent => return Box::pin(std::future::pending()),
            Mood::Unreachable => Answer::Unreachable("no way".into()),
            Mood::Busy => Answer::Busy("busy".into()),
            Mood::Refuses => Answer::Refused("no such item".into()),
        };
        Box::pin(ready(answer))
    }

    fn status<'a>(&'a self, delivery: &'a Delivery) -> TargetFuture<'a, Status> {
        let books = self.books();
        let status = if books.tells_status == Tells::Nothing || books.mood == Mood::Unreachable {
            Status::Unknown("no status".into())
        } else if books.remembered.contains(&delivery.idempotency_key()) {
            Status::Done
        } else {
            Status::NotDone
        };
        Box::pin(ready(status))
    }
}
