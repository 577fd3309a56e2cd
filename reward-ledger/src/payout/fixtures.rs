//! What the tests of payouts share.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};

use lease_core::{Fence, FenceToken, LeaseName};

use super::{Payer, Payout, PayoutOptions, PayoutRow};
use crate::core::ClaimOutcome;
use crate::error::ClaimError;
use crate::ledger::Ledger;
use crate::store::{ItemPage, WalletCheck};
use crate::types::{Bundle, Claim, ClaimId, HistoryPage, PlayerId};

pub(super) const HEADER: &str = "player_id,reward_event_id,item,amount";

pub(super) fn options(set: impl FnOnce(&mut PayoutOptions)) -> PayoutOptions {
    let mut options = PayoutOptions::default();
    set(&mut options);
    options
}

pub(super) fn fence(token: u64) -> Fence {
    Fence::new(LeaseName::new("lock").unwrap(), FenceToken::new(token).unwrap())
}

/// The rows, or the problems.
pub(super) fn read_with(file: impl AsRef<[u8]>, options: &PayoutOptions) -> String {
    let row = |row: &PayoutRow| {
        let items = row
            .items()
            .iter()
            .map(|(item, amount)| format!(" {item} {amount}"));
        format!("{} {}{}", row.player, row.event, String::from_iter(items))
    };
    match Payout::read(file.as_ref(), options) {
        Ok(payout) => Vec::from_iter(payout.rows.iter().map(row)).join(" / "),
        Err(invalid) => invalid.to_string(),
    }
}

pub(super) fn read(file: impl AsRef<[u8]>) -> String {
    read_with(file, &PayoutOptions::default())
}

/// Reads rows whose author has stated their event ids and totals, and has announced all items and players as new.
pub(super) fn stated(rows: &str, options: &PayoutOptions) -> Payout {
    let mut payout = Payout::read(format!("{HEADER}\n{rows}\n").as_bytes(), options).unwrap();
    let items = || payout.rows.iter().flat_map(PayoutRow::items);
    let mut totals = BTreeMap::new();
    for (item, amount) in items() {
        *totals.entry(item.to_string()).or_default() += u128::from(*amount);
    }
    payout.options.expect_item_totals = totals.into_iter().collect();
    payout.options.events = payout.rows.iter().map(|row| row.event.to_string()).collect();
    payout.options.new_items = items().map(|(item, _)| item.to_string()).collect();
    payout.options.max_new_players = u64::MAX;
    payout
}

pub(super) async fn pay_with(ledger: &Ledger, rows: &str, options: &PayoutOptions) -> Payout {
    let mut payout = stated(rows, options);
    payout.pay(ledger, &fence(1), |_| {}).await.unwrap();
    payout
}

pub(super) async fn pay(ledger: &Ledger, rows: &str) -> Payout {
    pay_with(ledger, rows, &PayoutOptions::default()).await
}

pub(super) fn results(payout: &Payout) -> Vec<&'static str> {
    payout.rows.iter().map(PayoutRow::result).collect()
}

/// Counts what a payout reads. A newer holder can take the lease after each commit.
pub(super) struct Observed {
    ledger: Ledger,
    pub(super) successor: Option<Fence>,
    pub(super) entries: AtomicUsize,
    pub(super) item_pages: AtomicUsize,
}

impl Observed {
    pub(super) fn new(ledger: &Ledger) -> Self {
        Self {
            ledger: ledger.clone(),
            successor: None,
            entries: AtomicUsize::new(0),
            item_pages: AtomicUsize::new(0),
        }
    }

    async fn overtake(&self) {
        if let Some(newer) = &self.successor {
            let reset = self
                .ledger
                .reset_fence(&newer.resource, Some(newer.token), "test");
            reset.await.unwrap();
        }
    }
}

impl Payer for Observed {
    type Error = ClaimError;

    async fn preview(&self, claims: Vec<Claim>) -> Result<Vec<Option<ClaimOutcome>>, ClaimError> {
        self.ledger.preview(claims).await
    }

    async fn claim_each(&self, claims: Vec<Claim>) -> Result<Vec<ClaimOutcome>, ClaimError> {
        let outcomes = self.ledger.claim_each(claims).await;
        self.overtake().await;
        outcomes
    }

    async fn claim_bundle(&self, bundle: &Bundle) -> Result<Vec<ClaimOutcome>, ClaimError> {
        let outcomes = Payer::claim_bundle(&self.ledger, bundle).await;
        self.overtake().await;
        outcomes
    }

    async fn history(
        &self,
        player: PlayerId,
        before: Option<ClaimId>,
        limit: usize,
    ) -> Result<HistoryPage, ClaimError> {
        let page = self.ledger.history_page(player, before, limit).await?;
        self.entries.fetch_add(page.entries.len(), Ordering::Relaxed);
        Ok(page)
    }

    async fn knows_players(&self, players: Vec<PlayerId>) -> Result<Vec<bool>, ClaimError> {
        Payer::knows_players(&self.ledger, players).await
    }

    async fn items(&self, before: Option<ClaimId>) -> Result<ItemPage, ClaimError> {
        self.item_pages.fetch_add(1, Ordering::Relaxed);
        Payer::items(&self.ledger, before).await
    }

    async fn check_wallet(&self, claims: Vec<Claim>) -> Result<WalletCheck, ClaimError> {
        self.ledger.check_wallet(claims).await
    }

    async fn wallet_players(&self, players: Vec<PlayerId>) -> Result<Vec<PlayerId>, ClaimError> {
        Payer::wallet_players(&self.ledger, players).await
    }
}
