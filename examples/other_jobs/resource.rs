//! Stands for a database or a service of yours, with one counter for each lease name.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use fence_client::{Fence, FenceToken};

use crate::Error;

#[derive(Default)]
pub(crate) struct Resource(Mutex<BTreeMap<String, Row>>);

#[derive(Default)]
struct Row {
    highest: Option<FenceToken>,
    value: u64,
}

impl Resource {
    pub(crate) fn read(&self, fence: &Fence) -> Result<u64, Error> {
        self.fenced(fence, |row| row.value)
    }

    pub(crate) fn write(&self, fence: &Fence, value: u64) -> Result<(), Error> {
        self.fenced(fence, |row| {
            assert_eq!(value, row.value + 1, "an update was lost or repeated");
            row.value = value;
        })
    }

    /// Checks and raises the token in the same atomic step as the access, whether that reads or writes.
    fn fenced<T>(&self, fence: &Fence, access: impl FnOnce(&mut Row) -> T) -> Result<T, Error> {
        let mut rows = self.lock();
        let row = rows.entry(fence.resource.to_string()).or_default();
        if Some(fence.token) < row.highest {
            return Err(format!("{fence} is stale").into());
        }
        row.highest = Some(fence.token);
        Ok(access(row))
    }

    pub(crate) fn values(&self) -> BTreeMap<String, u64> {
        BTreeMap::from_iter(self.lock().iter().map(|(name, row)| (name.clone(), row.value)))
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Row>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
