//! Turns a transaction's writes into changes of stored rows, and applies such changes to the index.

use std::sync::Arc;

use super::lists::Lists;
use super::{SledRows, derived, number_bytes};
use crate::error::StorageFailure;
use crate::store::embedded::rows::{Write, Writes};
use crate::store::embedded::sled::block::{BlockReader, BlockWriter};
use crate::store::embedded::sled::failed;
use crate::store::embedded::sled::grant::{self, Grant};
use crate::store::embedded::sled::sum::{SUM_KEY, Sum};
use crate::store::schema::{Index, Key, Row};

/// The size up to which a ledger on sled has been measured.
const INTENDED_GRANTS: u64 = 10_000_000;

/// The new grants of a transaction. Nothing may be read until [`SledRows::derive`] has added their entries.
#[must_use]
pub(crate) struct Underived(Vec<Arc<Grant>>);

impl SledRows {
    /// Applies a transaction, and returns the body of its journal record. After an error, nothing may be read.
    pub(crate) fn apply(&mut self, mut writes: Writes) -> Result<(Vec<u8>, Underived), StorageFailure> {
        for (key, write) in writes.iter().filter(|(key, _)| Lists::covers(key)) {
            match write {
                Write::Put(_) => self.lists.insert(key),
                Write::Remove(_) => self.lists.remove(key),
            }
        }
        self.lists.update_payments(&writes);
        let mut body = BlockWriter::default();
        let sum = self.index.get(SUM_KEY)?.and_then(|sum| Sum::decode(&sum));
        let mut sum = sum.ok_or_else(|| failed("read the index")("it has no sum"))?;
        let underived = self.pack(&mut writes, &mut body, &mut sum)?;
        for (key, write) in writes {
            let grant = match write.row() {
                Some(Row::Outbox(id, _) | Row::Index(Index::Open(_, id))) => self.grant(*id)?,
                Some(_) | None => None,
            };
            let (key, value) = match (write, grant) {
                (Write::Put(Row::Outbox(id, outbox)), Some(grant)) => {
                    let mut grant = Arc::unwrap_or_clone(grant);
                    grant.outbox = outbox;
                    (grant::update_key(id), Some(grant.encode()?))
                }
                (Write::Put(Row::Index(Index::Due(..) | Index::ByReversalTime(..))), _) | (_, Some(_)) => {
                    continue;
                }
                (Write::Put(row), None) => (key, Some(row.encode()?)),
                (Write::Remove(_), None) => (key, None),
            };
            let grant_key = grant::stored_key(&key);
            let stored_key = grant_key.as_ref().unwrap_or(&key);
            let old = self.index.get(stored_key)?;
            if old.is_some() || value.is_some() {
                sum.replace(stored_key, old.as_deref(), value.as_deref());
                body.push(&key, value.as_deref());
                self.load(&key, value.as_deref())?;
            }
        }
        body.push(SUM_KEY, Some(&sum.encode()));
        self.index.set(SUM_KEY, Some(&sum.encode()));
        Ok((body.into_bytes(), underived))
    }

    /// Replaces the rows of new claims with packed grants.
    fn pack(
        &mut self,
        writes: &mut Writes,
        body: &mut BlockWriter,
        sum: &mut Sum,
    ) -> Result<Underived, StorageFailure> {
        let (newest, mut grants) = (self.totals.newest, Vec::new());
        let receipts = writes.values().filter_map(|write| {
            let Write::Put(Row::Claim(.., receipt)) = write else {
                return None;
            };
            Some(receipt.clone())
        });
        for receipt in Vec::from_iter(receipts) {
            let id = receipt.claim_id();
            let is_stored = |key: &[u8]| self.index.get(key).map(|row| row.is_some());
            let Some(mut grant) = Grant::pack(receipt, writes, is_stored)? else {
                continue;
            };
            // An import may add lower ids later.
            if id.get() > newest {
                grant.pack_as_newest(writes);
            }
            let (key, encoded) = (grant::key(id), grant.encode()?);
            let old = (id.get() <= newest).then(|| self.index.get(&key)).transpose()?;
            sum.replace(&key, old.flatten().as_deref(), Some(&encoded));
            body.push(&key, Some(&encoded));
            grants.push(self.add_underived(grant, &encoded));
        }
        Ok(Underived(grants))
    }

    /// Adds the derived entries of new grants. It cannot fail, so their callers need not wait for it.
    pub(crate) fn derive(&mut self, Underived(grants): Underived) {
        for (key, number) in grants.iter().flat_map(|grant| grant.entries()) {
            self.index
                .set(&derived(key.encode()), Some(&number_bytes(number)));
        }
    }

    /// Applies the body of a journal record to the index.
    pub(crate) fn replay(&mut self, body: &[u8]) -> Result<(), StorageFailure> {
        let mut body = BlockReader::new(body);
        while body.advance().map_err(failed("read the journal"))? {
            self.load(body.key(), body.value())?;
        }
        Ok(())
    }

    /// Applies the change of a stored row or a grant to the index.
    pub(crate) fn load(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), StorageFailure> {
        if let Some((grant_key, encoded)) = grant::stored_key(key).zip(value) {
            let grant = Grant::decode(&grant_key, encoded)?;
            match key == grant_key {
                true => self.add_grant(grant, encoded),
                false => self.update_grant(grant, encoded),
            }
            return Ok(());
        }
        // An import can replace the answer that a grant implies.
        if key.starts_with(b"a") && self.index.get(&derived(key.to_vec()))?.is_some() {
            self.index.set(&derived(key.to_vec()), None);
            self.totals.derived_attempts = self.totals.derived_attempts.saturating_sub(1);
        }
        self.index.set(key, value);
        if let Some(value) = value {
            self.index_reversal(key, value);
        }
        Ok(())
    }

    fn add_grant(&mut self, grant: Grant, encoded: &[u8]) {
        let grant = self.add_underived(grant, encoded);
        self.derive(Underived(vec![grant]));
    }

    fn add_underived(&mut self, grant: Grant, encoded: &[u8]) -> Arc<Grant> {
        let totals = &mut self.totals;
        totals.newest = totals.newest.max(grant.receipt.claim_id().get());
        totals.derived_attempts += u64::from(grant.has_answer());
        totals.grants += 1;
        if totals.grants == INTENDED_GRANTS + 1 {
            self.warn_if_too_large();
        }
        self.set_grant(grant, encoded)
    }

    /// Only the delivery has changed. The grant's balance and fence may be outdated by now.
    fn update_grant(&mut self, grant: Grant, encoded: &[u8]) {
        let open = Key::Index(Index::Open(grant.outbox.player, grant.receipt.claim_id()));
        let due = grant.outbox.due().map(|due| number_bytes(due.get()));
        self.index.set(&derived(open.encode()), due.as_deref());
        self.set_grant(grant, encoded);
    }

    fn set_grant(&mut self, grant: Grant, encoded: &[u8]) -> Arc<Grant> {
        self.index
            .set(&grant::key(grant.receipt.claim_id()), Some(encoded));
        self.remember(grant)
    }

    pub(super) fn warn_if_too_large(&self) {
        if self.totals.grants > INTENDED_GRANTS {
            tracing::warn!(
                "the ledger has more than {INTENDED_GRANTS} claims, the tested size on sled; its memory and recovery \
                 time keep growing, so plan to move it to PostgreSQL with export and import"
            );
        }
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
        let key = grant::key(tests::grant(&ledger, "a").await.claim_id());
        ledger.close().await.unwrap();
        let (mut opened, _lock) = directory::open(&SledConfig::of(path)).unwrap();
        let stored = opened.rows.index.get(&key).unwrap();

        let subscriber = tracing_subscriber::fmt().with_writer(std::fs::File::create(&log).unwrap());
        let _logging = tracing::subscriber::set_default(subscriber.finish());
        opened.rows.totals.grants = 9_999_999;
        for warnings in [0, 1, 1] {
            opened.rows.load(&key, stored.as_deref()).unwrap();
            let logged = std::fs::read_to_string(&log).unwrap();
            assert_eq!(logged.matches("move it to PostgreSQL").count(), warnings);
        }
    }
}
