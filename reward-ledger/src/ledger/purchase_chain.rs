//! What became of a source key: its grant, its refunds, and the numbered keys under which it was granted again.

use super::{Ledger, StatementEntry, VoidSubject};
use crate::error::StoreError;
use crate::store::{ClaimRecord, HistoryLine};
use crate::types::{ClaimId, HistoryEntry, Owed, PlayerId, check_source_key};

/// What precedes the number in a key such as `pi_1:v2`.
const NUMBER_MARK: &str = ":v";

/// A source key that was granted or voided.
#[derive(Debug)]
pub(crate) struct Purchase {
    pub(crate) source_key: String,
    /// `None` if the key was voided before any grant.
    pub(crate) player: Option<PlayerId>,
    /// Set if the key was voided, or all that it paid was reversed.
    pub(crate) void_reason: Option<String>,
    /// Oldest first, without balances.
    pub(crate) entries: Vec<StatementEntry>,
    /// The dead letters that have not taken their amount back.
    pub(crate) owed: Vec<(ClaimId, Owed)>,
}

impl Purchase {
    /// The key of the first grant: `pi_1` for both `pi_1` and `pi_1:v2`.
    pub(crate) fn unnumbered(key: &str) -> &str {
        let is_number = |text: &str| {
            text.parse::<u32>()
                .is_ok_and(|it| it > 1 && it.to_string() == text)
        };
        let parts = key.rsplit_once(NUMBER_MARK);
        parts
            .filter(|(_, number)| is_number(number))
            .map_or(key, |(first, _)| first)
    }
}

impl Ledger {
    /// The purchases under `pi_1`, `pi_1:v2`, `pi_1:v3` and so on, as far as they exist, for any one of those keys.
    pub(crate) async fn purchase_chain(&self, source_key: &str) -> Result<Vec<Purchase>, StoreError> {
        let first = Purchase::unnumbered(source_key);
        let chain = self.chain_from(first).await?;
        // A seller's own id may end like a numbered key.
        match first == source_key || chain.iter().any(|it| it.source_key == source_key) {
            true => Ok(chain),
            false => self.chain_from(source_key).await,
        }
    }

    async fn chain_from(&self, source_key: &str) -> Result<Vec<Purchase>, StoreError> {
        let (mut chain, mut key) = (Vec::new(), source_key.to_owned());
        while check_source_key(&key).is_ok()
            && let Some(purchase) = self.purchase_with(key).await?
        {
            chain.push(purchase);
            key = format!("{source_key}{NUMBER_MARK}{}", chain.len() + 1);
        }
        Ok(chain)
    }

    async fn purchase_with(&self, source_key: String) -> Result<Option<Purchase>, StoreError> {
        // The void is read first, so that its reversals are among the records.
        let void = self.store.source_void(source_key.clone()).await?;
        let subject = VoidSubject::SourceKey(source_key.clone());
        let mut page = self.covered_by(&subject, None).await?;
        let mut records = page.records;
        while page.next.is_some() {
            page = self.covered_by(&subject, page.next).await?;
            records.append(&mut page.records);
        }
        let reversals = Option::<Vec<_>>::from_iter(records.iter().map(|it| it.reversal.as_ref()));
        let last_reversal = reversals.and_then(|all| all.into_iter().max_by_key(|it| it.id));
        let void_reason = void
            .as_ref()
            .map(|it| &it.reason)
            .or(last_reversal.map(|it| &it.reason));
        let entries = self.entries_of(&records).await?;
        Ok((void.is_some() || !records.is_empty()).then(|| Purchase {
            source_key,
            player: records.first().map(|it| it.receipt.player()),
            void_reason: void_reason.map(ToString::to_string),
            entries,
            owed: records.iter().filter_map(ClaimRecord::owed).collect(),
        }))
    }

    async fn entries_of(&self, records: &[ClaimRecord]) -> Result<Vec<StatementEntry>, StoreError> {
        let mut lines = Vec::new();
        for ClaimRecord {
            receipt,
            progress,
            reversal,
        } in records
        {
            lines.push(HistoryLine {
                entry: HistoryEntry::new(receipt.claim_id(), receipt, None),
                claim: receipt.clone(),
                unconfirmed: progress.unconfirmed(),
            });
            // A record lacks the delivery of its reversal.
            if let Some(reversal) = reversal {
                lines.extend(
                    self.store
                        .history(receipt.player(), reversal.id.next(), 1)
                        .await?,
                );
            }
        }
        lines.sort_by_key(|line| line.entry.id);
        let mut entries = Vec::<StatementEntry>::new();
        for line in lines {
            let next = match entries.last_mut() {
                Some(last) => last.absorb(line.into()),
                None => Some(line.into()),
            };
            entries.extend(next);
        }
        Ok(entries)
    }
}
