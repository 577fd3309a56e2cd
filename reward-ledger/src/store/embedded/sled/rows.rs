//! The ledger's rows in sled.
//!
//! A claim has ten rows, and most have scattered keys. sled is slow at scattered writes and needs memory for each page, so
//! a claim is stored as one [`Grant`] under its ascending id. The keys of its rows are in an in-memory index, which is rebuilt
//! at open. All other rows, and the claims of older formats, are stored as they are, and take precedence over derived ones.

use std::cell::RefCell;
use std::sync::Arc;

use super::directory::{FORMAT_KEY, format_for};
use super::grant::{self, GRANTS, Grant};
use super::id_set::IdSet;
use super::index::CompactMap;
use super::loader::Loader;
use super::receipts::Receipts;
use super::tree::Tree;
use crate::error::StorageFailure;
use crate::store::embedded::rows::{Batch, Rows, Write, Writes, merge};
use crate::store::embedded::transaction::listed_outbox_row;
use crate::store::records::{BalanceRow, FenceRow};
use crate::store::schema::{Index, Key, Range, Row};
use crate::store::split_failure;
use crate::types::{ClaimId, Receipt, UnixMillis};

/// The number of packed grants. No other row would show that one is missing.
pub(super) const GRANT_COUNT: &[u8] = b"mgrants";
/// The intended size of a ledger. Memory and the time to open it grow with every grant.
const INTENDED_GRANTS: u64 = 1_000_000;
/// Decoded grants that are kept, since the rows of one are usually read together.
const RECENT_GRANTS: usize = 4_096;

#[derive(Debug)]
pub(super) struct SledRows {
    tree: Tree,
    /// The keys of derived rows, all [`Index::Open`] entries, and all [`Index::Due`] entries, which are never stored.
    index: CompactMap,
    /// The ids of the [`Index::Open`] entries, which the index orders by player.
    open: IdSet,
    receipts: Receipts,
    /// By first byte, whether the tree may have such keys. Most lookups of a new claim then skip it.
    stored_kinds: [bool; 256],
    grants: u64,
    /// The highest id of a packed grant.
    newest: ClaimId,
    derived_attempts: u64,
    recent: RefCell<Vec<Option<Arc<Grant>>>>,
}

impl SledRows {
    /// The stored rows. The others are missing until they are loaded.
    pub(super) fn new(db: ::sled::Db, receipts: Receipts) -> Self {
        Self {
            tree: Tree(db),
            receipts,
            index: CompactMap::new(),
            open: IdSet::default(),
            stored_kinds: [true; 256],
            grants: 0,
            newest: ClaimId::new(0),
            derived_attempts: 0,
            recent: RefCell::new(vec![None; RECENT_GRANTS]),
        }
    }

    pub(super) const fn tree(&self) -> &Tree {
        &self.tree
    }

    pub(super) const fn db(&self) -> &::sled::Db {
        &self.tree.0
    }

    pub(super) fn into_db(self) -> ::sled::Db {
        self.tree.0
    }

    /// Loads stored grants. One that is corrupt is fatal, because its event could be granted again.
    pub(super) fn load_grants(
        &mut self,
        found: &[(::sled::IVec, ::sled::IVec)],
        loader: &mut Loader,
    ) -> Result<(), StorageFailure> {
        for (key, value) in found {
            let grant = Grant::decode(key, value)?;
            let entries = grant.entries(self.add(&grant));
            entries.for_each(|(key, value)| loader.push(&key.encode(), value));
        }
        self.receipts.flush()
    }

    /// Loads a stored [`Index::Open`] entry. If its row is corrupt, missing or closed, it is due at once, so that publishers
    /// report it.
    pub(super) fn load_open(&mut self, key: &[u8], loader: &mut Loader) -> Result<(), StorageFailure> {
        let row = split_failure(listed_outbox_row(self, &Key::decode(key)))?;
        let due = row.ok().and_then(|(_, row)| row.due());
        open_id(key).into_iter().for_each(|id| self.open.insert(id));
        loader.push(key, due.map_or(0, UnixMillis::get));
        Ok(())
    }

    /// Completes the index, and checks that no grant is missing.
    pub(super) fn finish_loading(&mut self, loader: Loader) -> Result<(), StorageFailure> {
        loader.finish(&mut self.index);
        let mut heads = Loader::default();
        let (mut after, mut previous) = (None, None);
        while let open @ [.., (last, _)] = self.index.scan(b"q", after.as_deref(), RECENT_GRANTS).as_slice() {
            for (key, due) in open {
                if let Key::Index(Index::Open(player, _)) = Key::decode(key)
                    && previous.replace(player) != Some(player)
                {
                    heads.push(&Key::Index(Index::Due(UnixMillis::new(*due), player)).encode(), 0);
                }
            }
            after = Some(last.clone());
        }
        heads.finish(&mut self.index);
        let count = self.tree.get(GRANT_COUNT)?;
        if count.as_deref().unwrap_or(&[0; 8]) != self.grants.to_be_bytes() {
            let cause = format!("it does not match the {} grants that were found", self.grants);
            return Err(Key::decode(GRANT_COUNT).corrupt(cause));
        }
        for (kind, is_stored) in (0..=u8::MAX).zip(&mut self.stored_kinds) {
            *is_stored = kind.is_ascii_lowercase() && !self.tree.scan(&[kind], None, 1)?.is_empty();
        }
        Ok(())
    }

    /// Accounts for a grant, and returns the offset of its receipt. The caller indexes it.
    fn add(&mut self, grant: &Grant) -> u64 {
        let id = grant.receipt.claim_id();
        self.newest = self.newest.max(id);
        if grant.outbox.due().is_some() {
            self.open.insert(id);
        }
        if self.grants == INTENDED_GRANTS {
            tracing::warn!(
                "the ledger has more than {INTENDED_GRANTS} claims, the intended size on sled; its memory and startup \
                 time keep growing, so move it to PostgreSQL with export and import"
            );
        }
        self.grants += 1;
        self.derived_attempts += u64::from(grant.has_answer());
        self.receipts.push(&grant.receipt)
    }

    /// Takes the rows of new claims out of `writes`, indexes them, and returns what to store instead.
    fn pack(&mut self, writes: &mut Writes) -> Result<Batch, StorageFailure> {
        let (mut batch, newest) = (Batch::new(), self.newest);
        let receipts = writes.values().filter_map(|write| {
            let Write::Put(Row::Claim(.., receipt)) = write else {
                return None;
            };
            Some(receipt.clone())
        });
        for receipt in Vec::from_iter(receipts) {
            let is_stored = |key: &[u8]| self.stored(key).map(|row| row.is_some());
            let Some(mut grant) = Grant::pack(receipt, writes, is_stored)? else {
                continue;
            };
            // Loading takes a balance from the grant with the highest id, and an import may add lower ids later.
            if grant.receipt.claim_id() > newest {
                grant.pack_balance(writes, is_stored)?;
            }
            let entries = grant.entries(self.add(&grant));
            entries.for_each(|(key, value)| self.index.insert(&key.encode(), value));
            batch.push(self.rewritten(grant)?);
        }
        self.receipts.flush()?;
        if !batch.is_empty() {
            batch.push((GRANT_COUNT.to_vec(), Some(self.grants.to_be_bytes().to_vec())));
        }
        Ok(batch)
    }

    /// Applies all writes or none. They are visible at once, and not yet durable. After an error, nothing may be read.
    pub(super) fn apply(&mut self, mut writes: Writes) -> Result<(), StorageFailure> {
        let format = writes
            .values()
            .filter_map(Write::row)
            .filter_map(format_for)
            .max();
        let mut batch = self.pack(&mut writes)?;
        // The format never decreases.
        if let Some(format) = format.map(u32::to_be_bytes)
            && self.tree.get(FORMAT_KEY)?.as_deref() < Some(format.as_slice())
        {
            batch.push((FORMAT_KEY.to_vec(), Some(format.to_vec())));
        }
        for (key, write) in writes {
            let Write::Put(row) = write else {
                self.index.remove(&key);
                open_id(&key).into_iter().for_each(|id| self.open.remove(id));
                batch.extend(self.may_store(&key).then_some((key, None)));
                continue;
            };
            if let Row::Index(Index::Open(..) | Index::Due(..)) = row {
                self.index.insert(&key, 0);
                open_id(&key).into_iter().for_each(|id| self.open.insert(id));
            }
            let grant = if let Row::Outbox(id, _) | Row::Index(Index::Open(_, id)) = row {
                self.grant(id)?
            } else {
                None
            };
            match (row, grant) {
                (Row::Outbox(_, outbox), Some(grant)) => {
                    let mut grant = Arc::unwrap_or_clone(grant);
                    grant.outbox = outbox;
                    batch.push(self.rewritten(grant)?);
                }
                (Row::Index(Index::Due(..)), _) | (_, Some(_)) => {}
                (row, None) => {
                    let kind = key
                        .first()
                        .and_then(|&kind| self.stored_kinds.get_mut(usize::from(kind)));
                    kind.into_iter().for_each(|is_stored| *is_stored = true);
                    batch.push((key, Some(row.encode()?)));
                }
            }
        }
        self.tree.apply(batch)
    }

    fn rewritten(&self, grant: Grant) -> Result<(Vec<u8>, Option<Vec<u8>>), StorageFailure> {
        let write = (grant::key(grant.receipt.claim_id()), Some(grant.encode()?));
        self.remember(grant);
        Ok(write)
    }

    fn remember(&self, grant: Grant) -> Arc<Grant> {
        let grant = Arc::new(grant);
        if let Some(place) = self.recent.borrow_mut().get_mut(slot(grant.receipt.claim_id())) {
            *place = Some(Arc::clone(&grant));
        }
        grant
    }

    fn grant(&self, id: ClaimId) -> Result<Option<Arc<Grant>>, StorageFailure> {
        let recent = self.recent.borrow().get(slot(id)).cloned().flatten();
        if let Some(grant) = recent.filter(|grant| grant.receipt.claim_id() == id) {
            return Ok(Some(grant));
        }
        let key = grant::key(id);
        let grant = self.tree.get(&key)?.map(|value| Grant::decode(&key, &value));
        Ok(grant.transpose()?.map(|grant| self.remember(grant)))
    }

    fn may_store(&self, key: &[u8]) -> bool {
        key.first()
            .is_some_and(|&kind| self.stored_kinds.get(usize::from(kind)) == Some(&true))
    }

    fn stored(&self, key: &[u8]) -> Result<Option<Row>, StorageFailure> {
        let value = self.may_store(key).then(|| self.tree.get(key)).transpose()?;
        Ok(value.flatten().map(|value| Row::decode(key, &value)))
    }

    /// The derived row with this key. `indexed` returns the key's value in the index.
    fn derived(
        &self,
        key: &Key,
        indexed: impl FnOnce() -> Option<u64>,
    ) -> Result<Option<Row>, StorageFailure> {
        let row: fn(Receipt) -> Row = match key {
            Key::Index(entry) => return Ok(indexed().map(|_| Row::Index(entry.clone()))),
            Key::Fence(name) => {
                return Ok(indexed().map(|token| Row::Fence(name.clone(), FenceRow::at(token))));
            }
            Key::Balance(key, player, item) => {
                let row = indexed()
                    .map(u64::cast_signed)
                    .map(|amount| BalanceRow { amount });
                return Ok(row.map(|row| Row::Balance(*key, player.clone(), item.clone(), row)));
            }
            Key::Outbox(id) => return Ok(self.grant(*id)?.map(|grant| grant.outbox())),
            Key::Ledger(..) => grant::ledger,
            Key::Claim(..) => Row::claim,
            Key::Attempt(..) => grant::answer,
            Key::Head()
            | Key::Import()
            | Key::Settings()
            | Key::Spelling(..)
            | Key::Void(..)
            | Key::Source(_)
            | Key::Reversal(_)
            | Key::Payment(_)
            | Key::Malformed(_) => return Ok(None),
        };
        indexed()
            .map(|offset| self.receipts.get(offset).map(row))
            .transpose()
    }
}

/// The id in the key of an [`Index::Open`] entry.
fn open_id(key: &[u8]) -> Option<ClaimId> {
    key.starts_with(b"q").then(|| Key::decode(key).last_id())?
}

const fn slot(id: ClaimId) -> usize {
    let [low, high, ..] = id.get().to_le_bytes();
    u16::from_le_bytes([low, high]) as usize % RECENT_GRANTS
}

impl Rows for SledRows {
    fn get(&self, key: &Key) -> Result<Option<Row>, StorageFailure> {
        let bytes = key.encode();
        match self.stored(&bytes)? {
            Some(row) => Ok(Some(row)),
            None => self.derived(key, || self.index.get(&bytes)),
        }
    }

    fn scan(&self, range: &Range, after: Option<&Key>, rows_max: usize) -> Result<Vec<Row>, StorageFailure> {
        let (prefix, from) = (range.prefix(), after.map(Key::encode));
        let mut derived = Vec::new();
        if *range == Range::Outbox {
            let from = from
                .as_deref()
                .and_then(|from| from.strip_prefix(prefix.as_slice()));
            let from = from.map(|id| [GRANTS, id].concat());
            for (key, value) in self.tree.scan(GRANTS, from.as_deref(), rows_max)? {
                derived.push(self.remember(Grant::decode(&key, &value)?).outbox());
            }
        } else if !matches!(
            range,
            Range::StoredClaims | Range::StoredLedger | Range::StoredAttempts
        ) {
            for (key, value) in self.index.scan(&prefix, from.as_deref(), rows_max) {
                derived.extend(self.derived(&Key::decode(&key), || Some(value))?);
            }
        }
        if !self.may_store(&prefix) || matches!(range, Range::Open(_)) {
            return Ok(derived);
        }
        let stored = self.tree.scan(&prefix, from.as_deref(), rows_max)?.into_iter();
        let stored = stored.map(|(key, value)| (key.to_vec(), Some(Row::decode(&key, &value))));
        Ok(merge(derived, stored.collect(), rows_max))
    }

    fn has_derived_outbox(&self, receipt: &Receipt) -> Result<bool, StorageFailure> {
        let id = receipt.claim_id();
        let offset = self.index.get(&Key::Ledger(receipt.player().key(), id).encode());
        let packed = offset.map(|offset| self.receipts.get(offset)).transpose()?;
        Ok(packed.as_ref() == Some(receipt) && self.stored(&Key::Outbox(id).encode())?.is_none())
    }

    fn first_open(&self) -> Result<Option<ClaimId>, StorageFailure> {
        Ok(self.open.first())
    }

    fn derived_attempts(&self) -> u64 {
        self.derived_attempts
    }
}

#[cfg(all(test, feature = "server"))]
mod tests {
    use super::*;
    use crate::store::embedded::sled::{SledConfig, directory, tests};

    #[tokio::test]
    async fn one_warning_is_logged_when_the_intended_size_is_exceeded() {
        let dir = tempfile::tempdir().unwrap();
        let (path, log) = (dir.path().join("ledger"), dir.path().join("log"));
        let ledger = tests::open(&path);
        tests::grant(&ledger, "a").await;
        ledger.close().await.unwrap();
        let mut opened = directory::open(&SledConfig::of(path)).unwrap();
        let stored = opened.rows.tree.scan(GRANTS, None, 1).unwrap();

        let subscriber = tracing_subscriber::fmt().with_writer(std::fs::File::create(&log).unwrap());
        let _logging = tracing::subscriber::set_default(subscriber.finish());
        opened.rows.grants = 999_999;
        for warnings in [0, 1, 1] {
            opened.rows.load_grants(&stored, &mut Loader::default()).unwrap();
            let logged = std::fs::read_to_string(&log).unwrap();
            assert_eq!(logged.matches("move it to PostgreSQL").count(), warnings);
        }
    }
}
