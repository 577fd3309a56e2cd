//! The cache of scripts for `EVALSHA`, which evicts the least recently used.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::limits::{SCRIPTS_HELD_BYTES_MAX, SCRIPTS_HELD_MAX};
use crate::lua::{Program, ScriptDigest};

#[derive(Debug, Clone)]
struct Cached {
    program: Arc<Program>,
    bytes: usize,
    /// The count of uses at its last use. Replicas agree only on the order of these.
    used: u64,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct ScriptCache {
    cached: BTreeMap<ScriptDigest, Cached>,
    by_use: BTreeMap<u64, ScriptDigest>,
    uses: u64,
    bytes: usize,
}

impl ScriptCache {
    pub(crate) fn len(&self) -> usize {
        self.cached.len()
    }

    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn get(&self, digest: ScriptDigest) -> Option<&Arc<Program>> {
        self.cached.get(&digest).map(|cached| &cached.program)
    }

    /// Adds a script, replacing any other with its digest, and makes it the most recently used.
    pub(crate) fn load(&mut self, digest: ScriptDigest, program: &Arc<Program>) {
        if self.get(digest) == Some(program) {
            self.touch(digest);
            return;
        }
        self.forget(digest);
        let bytes = program.to_bytes().len();
        while self.cached.len() >= SCRIPTS_HELD_MAX
            || self.bytes.saturating_add(bytes) > SCRIPTS_HELD_BYTES_MAX
        {
            let Some((_, oldest)) = self.by_use.first_key_value() else {
                break;
            };
            self.forget(*oldest);
        }
        self.uses = self.uses.saturating_add(1);
        self.bytes = self.bytes.saturating_add(bytes);
        self.by_use.insert(self.uses, digest);
        let (used, program) = (self.uses, Arc::clone(program));
        self.cached.insert(digest, Cached { program, bytes, used });
    }

    /// Finds a script, and makes it the most recently used.
    pub(crate) fn touch(&mut self, digest: ScriptDigest) -> Option<Arc<Program>> {
        let cached = self.cached.get_mut(&digest)?;
        if cached.used != self.uses {
            self.uses = self.uses.saturating_add(1);
            self.by_use.remove(&cached.used);
            cached.used = self.uses;
            self.by_use.insert(cached.used, digest);
        }
        Some(Arc::clone(&cached.program))
    }

    fn forget(&mut self, digest: ScriptDigest) {
        if let Some(cached) = self.cached.remove(&digest) {
            self.by_use.remove(&cached.used);
            self.bytes = self.bytes.saturating_sub(cached.bytes);
        }
    }

    /// The scripts, the least recently used first.
    pub(crate) fn in_order(&self) -> impl Iterator<Item = (ScriptDigest, &Arc<Program>)> {
        let cached = |digest: &ScriptDigest| self.get(*digest).map(|program| (*digest, program));
        self.by_use.values().filter_map(cached)
    }

    /// Recounts the bytes and the scripts.
    pub(crate) fn counted(&self) -> (usize, usize) {
        let bytes = self.cached.values().map(|cached| cached.bytes);
        (bytes.fold(0, usize::saturating_add), self.by_use.len())
    }
}
