//! What became of a source key: its grant, its refunds, and the numbered keys under which it was granted again.

use std::collections::BTreeMap;

use super::{Ledger, StatementEntry, VoidSubject};
use crate::error::StoreError;
use crate::store::{ClaimLines, ClaimRecord, HistoryLine};
use crate::types::{ClaimId, HistoryEntry, Owed, PlayerId, SourceVoid, check_source_key};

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

    /// `None` if the key was neither granted nor voided.
    fn new(source_key: String, void: Option<&SourceVoid>, claims: &[ClaimLines]) -> Option<Self> {
        let records = || claims.iter().map(|it| &it.record);
        let reversals = Option::<Vec<_>>::from_iter(records().map(|it| it.reversal.as_ref()));
        let last_reversal = reversals.and_then(|all| all.into_iter().max_by_key(|it| it.id));
        let void_reason = void.map(|it| &it.reason).or(last_reversal.map(|it| &it.reason));
        (void.is_some() || !claims.is_empty()).then(|| Self {
            source_key,
            player: records().next().map(|it| it.receipt.player()),
            void_reason: void_reason.map(ToString::to_string),
            entries: entries_of(claims),
            owed: records().filter_map(ClaimRecord::owed).collect(),
        })
    }
}

impl Ledger {
    /// For any one of `pi_1`, `pi_1:v2`, `pi_1:v3` and so on, the purchases under all of them, as far as they exist.
    pub(crate) async fn purchase_chains(&self, keys: &[String]) -> Result<Vec<Vec<Purchase>>, StoreError> {
        let firsts = Vec::from_iter(keys.iter().map(|key| Purchase::unnumbered(key)));
        let mut chains = Vec::new();
        for page in firsts.chunks(self.store.scanned_rows_max()) {
            chains.extend(self.chains_from(page).await?);
        }
        for ((key, first), chain) in keys.iter().zip(firsts).zip(&mut chains) {
            // A seller's own id may end like a numbered key.
            if key != first && !chain.iter().any(|it| it.source_key == *key) {
                *chain = self.chains_from(&[key]).await?.into_iter().flatten().collect();
            }
        }
        Ok(chains)
    }

    async fn chains_from(&self, firsts: &[&str]) -> Result<Vec<Vec<Purchase>>, StoreError> {
        let mut chains = Vec::from_iter(firsts.iter().map(|_| Vec::new()));
        for number in 1.. {
            let open = firsts
                .iter()
                .zip(&mut chains)
                .filter(|(_, chain)| chain.len() + 1 == number);
            let keyed = open.map(|(first, chain)| match number {
                1 => ((*first).to_owned(), chain),
                _ => (format!("{first}{NUMBER_MARK}{number}"), chain),
            });
            let (keys, open): (Vec<_>, Vec<_>) =
                keyed.filter(|(key, _)| check_source_key(key).is_ok()).unzip();
            if keys.is_empty() {
                break;
            }
            for (chain, purchase) in open.into_iter().zip(self.purchases_with(keys).await?) {
                chain.extend(purchase);
            }
        }
        Ok(chains)
    }

    async fn purchases_with(&self, keys: Vec<String>) -> Result<Vec<Option<Purchase>>, StoreError> {
        // The voids are read first, so that their reversals are among the claims.
        let sources = self.store.sources(keys.clone()).await?;
        let firsts = sources.iter().filter_map(|(_, first)| first.as_ref());
        let (once, shared): (Vec<_>, Vec<_>) = firsts.partition(|first| first.source_once());
        let mut claims = self.purchase_claims(&once).await?;
        for key in shared.iter().filter_map(|first| first.source_key()) {
            claims.extend(self.claims_of_shared(key).await?);
        }
        // A key that is requested twice has found its claims twice.
        claims.sort_by_key(|it| it.record.receipt.claim_id());
        claims.dedup_by_key(|it| it.record.receipt.claim_id());
        let mut by_key = BTreeMap::<_, Vec<_>>::new();
        for claim in claims {
            let key = claim.record.receipt.source_key().unwrap_or_default().to_owned();
            by_key.entry(key).or_default().push(claim);
        }
        let purchases = keys.into_iter().zip(&sources).map(|(key, (void, _))| {
            let claims = by_key.get(&key).map(Vec::as_slice).unwrap_or_default();
            Purchase::new(key, void.as_ref(), claims)
        });
        Ok(purchases.collect())
    }

    async fn claims_of_shared(&self, key: &str) -> Result<Vec<ClaimLines>, StoreError> {
        let (subject, mut events, mut after) = (VoidSubject::SourceKey(key.to_owned()), Vec::new(), None);
        loop {
            let page = self.covered_by(&subject, after).await?;
            let receipts = page.records.iter().map(|it| &it.receipt);
            events.extend(receipts.map(|it| (it.player(), it.event().clone())));
            after = page.next;
            if after.is_none() {
                return self.spelled(&events).await;
            }
        }
    }
}

fn entries_of(claims: &[ClaimLines]) -> Vec<StatementEntry> {
    let mut lines = Vec::new();
    for claim in claims {
        let ClaimRecord {
            receipt,
            progress,
            reversal,
        } = &claim.record;
        let line = |id, unconfirmed| HistoryLine {
            entry: HistoryEntry::new(id, receipt, reversal.as_ref()),
            claim: receipt.clone(),
            unconfirmed,
        };
        lines.push(line(receipt.claim_id(), progress.unconfirmed()));
        lines.extend(
            reversal
                .as_ref()
                .map(|it| line(it.id, claim.reversal_unconfirmed)),
        );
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
    entries
}
