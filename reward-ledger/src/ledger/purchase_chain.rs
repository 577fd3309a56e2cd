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
    #[cfg(feature = "server")]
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
    /// The purchase with a source key, and then those with `:v2`, `:v3` and so on appended, as far as they exist.
    pub(crate) async fn purchase_chain(&self, source_key: &str) -> Result<Vec<Purchase>, StoreError> {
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
        Ok((void.is_some() || !records.is_empty()).then(|| Purchase {
            source_key,
            player: records.first().map(|it| it.receipt.player()),
            void_reason: void_reason.map(ToString::to_string),
            entries: entries(&records),
            owed: records.iter().filter_map(ClaimRecord::owed).collect(),
        }))
    }
}

fn entries(records: &[ClaimRecord]) -> Vec<StatementEntry> {
    let mut rows = Vec::new();
    for record in records {
        let (claim, reversal) = (&record.receipt, record.reversal.as_ref());
        let own = (claim.claim_id(), record.progress.is_delivered());
        let of_reversal = reversal.map(|it| (it.id, it.owed().is_none()));
        rows.extend([own].into_iter().chain(of_reversal).map(|(id, is_applied)| {
            StatementEntry::from(HistoryLine {
                entry: HistoryEntry::new(id, claim, reversal),
                claim: claim.clone(),
                is_applied,
            })
        }));
    }
    rows.sort_by_key(|row| row.id);
    let mut entries = Vec::<StatementEntry>::new();
    for row in rows {
        let next = match entries.last_mut() {
            Some(last) => last.absorb(row),
            None => Some(row),
        };
        entries.extend(next);
    }
    entries
}
