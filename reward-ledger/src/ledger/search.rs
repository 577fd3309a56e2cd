//! Searches and totals for support and incident work.

use lease_core::{Fence, FenceToken, LeaseName};

use super::Ledger;
use crate::error::StoreError;
use crate::event_id::RewardEventId;
use crate::limits::QUERY_ROWS_MAX;
use crate::store::{ClaimRecord, Cursor, ItemTotal, Query, Records};
#[cfg(feature = "service")]
use crate::types::VoidSubject;
use crate::types::{ClaimId, HistoryPage, Item, PlayerId, Receipt, UnixMillis, check_source_key};

/// Pages without a match after which a search returns an empty page, which bounds the time of one call.
pub(super) const EMPTY_PAGES_MAX: usize = 32;

/// Selects the claims that match every field that is set.
///
/// ```
/// let mut filter = reward_ledger::ClaimFilter::default();
/// filter.player = Some(42.into());
/// filter.event_prefix = Some("season-34:".to_owned());
/// ```
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClaimFilter {
    /// The player.
    pub player: Option<PlayerId>,
    /// The event id: in any spelling together with `player`, otherwise in its stored one. In a reversal, it matches
    /// all items of its bundle.
    pub event: Option<RewardEventId>,
    /// The start of the event id in its stored spelling. In a reversal, it must end with a separator.
    pub event_prefix: Option<String>,
    /// The item.
    pub item: Option<Item>,
    /// The source key.
    pub source_key: Option<String>,
    /// The fenced resource.
    pub resource: Option<LeaseName>,
    /// The fencing token.
    pub token: Option<FenceToken>,
    /// The first millisecond.
    pub from: Option<UnixMillis>,
    /// The last millisecond.
    pub to: Option<UnixMillis>,
}

impl ClaimFilter {
    /// The index that probably has the fewest claims to examine.
    fn index(&self, player: Option<PlayerId>) -> Query {
        let token = self.resource.clone().zip(self.token);
        let time = self.from.or(self.to).map(|_| Query::Time {
            from: self.from.unwrap_or(UnixMillis::new(0)),
            to: self.to.unwrap_or(UnixMillis::new(u64::MAX)),
        });
        let indexes = [
            player.map(Query::Player),
            self.event.clone().map(Query::Event),
            token.map(|(resource, token)| Query::Token(Fence::new(resource, token))),
            self.event_prefix.clone().map(Query::EventPrefix),
            self.resource.clone().map(Query::Resource),
            time,
        ];
        indexes.into_iter().flatten().next().unwrap_or(Query::All)
    }

    /// Whether a claim matches the fields other than player and event, which the lookup has applied.
    pub(super) fn matches(&self, receipt: &Receipt) -> bool {
        self.event_prefix
            .as_ref()
            .is_none_or(|prefix| receipt.event().as_str().starts_with(prefix))
            && self.item.as_ref().is_none_or(|item| item == receipt.item())
            && (self.source_key.is_none() || self.source_key.as_deref() == receipt.source_key())
            && (self.resource.is_none() || self.resource.as_ref() == receipt.claim().resource())
            && (self.token.is_none() || self.token == receipt.token())
            && self.from.is_none_or(|from| from <= receipt.recorded_at())
            && self.to.is_none_or(|to| receipt.recorded_at() <= to)
    }
}

impl Ledger {
    /// Like [`Ledger::find`], for a combination of filters.
    ///
    /// # Errors
    /// [`StoreError`]. Nothing is modified.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn search(
        &self,
        filter: &ClaimFilter,
        after: Option<Cursor>,
        rows_max: usize,
    ) -> Result<Records, StoreError> {
        let mut page = Records {
            records: Vec::new(),
            next: after,
        };
        let mut player = filter.player;
        if let Some(key) = &filter.source_key {
            let Some(first) = self.first_grant(key, player).await? else {
                return Ok(Records { next: None, ..page });
            };
            if first.source_once() && filter.event.is_none() {
                let mut records = self.purchase(&first).await?;
                records.retain(|record| filter.matches(&record.receipt));
                return Ok(page_of(records, page.next.as_ref(), rows_max));
            }
            // Only the first grant is indexed. Any later claim of its player can have a shared key.
            let before_first = ClaimId::new(first.claim_id().get().saturating_sub(1));
            page.next
                .get_or_insert_with(|| Cursor::of_player(first.player(), before_first));
            player = player.or(Some(first.player()));
        }
        for _ in 0..EMPTY_PAGES_MAX {
            page = match (player, &filter.event) {
                (Some(player), Some(event)) => Records {
                    records: Vec::from_iter(self.record(player, event).await?),
                    next: None,
                },
                _ => self.find(filter.index(player), page.next, rows_max).await?,
            };
            page.records.retain(|record| filter.matches(&record.receipt));
            if !page.records.is_empty() || page.next.is_none() {
                break;
            }
        }
        Ok(page)
    }

    /// Like [`Ledger::search`], but an event id also matches the other items of each bundle that `is_whole` accepts. Only
    /// the first is stored under that id. The page may grow beyond `rows_max` by those items.
    pub(crate) async fn search_bundles(
        &self,
        filter: &ClaimFilter,
        is_whole: fn(&Receipt) -> bool,
        after: Option<Cursor>,
        rows_max: usize,
    ) -> Result<Records, StoreError> {
        if filter.event.is_none() {
            return self.search(filter, after, rows_max).await;
        }
        let any_item = ClaimFilter {
            item: None,
            ..filter.clone()
        };
        let mut page = self.search(&any_item, after, rows_max).await?;
        let is_first = |claim: &Receipt| !claim.extras().is_later_item() && is_whole(claim);
        let firsts = page.records.iter().map(|record| &record.receipt);
        let firsts = Vec::from_iter(firsts.filter(|claim| is_first(claim)));
        let mut later_items = self.other_items(&firsts).await?.into_iter();
        for record in std::mem::take(&mut page.records) {
            let items = is_first(&record.receipt).then(|| later_items.next()).flatten();
            page.records.push(record);
            page.records.extend(items.unwrap_or_default());
        }
        page.records.retain(|record| filter.matches(&record.receipt));
        Ok(page)
    }

    /// A page of the claims that a void covers, with their partial refunds, whether or not they are reversed.
    #[cfg(feature = "service")]
    pub(crate) async fn covered_by(
        &self,
        subject: &VoidSubject,
        after: Option<Cursor>,
    ) -> Result<Records, StoreError> {
        match subject {
            VoidSubject::Event(player, event) => {
                let records = match self.record(*player, event).await? {
                    Some(first) => self.purchase(&first.receipt).await?,
                    None => Vec::new(),
                };
                Ok(page_of(records, after.as_ref(), QUERY_ROWS_MAX))
            }
            VoidSubject::SourceKey(key) => {
                check_source_key(key)?;
                let filter = ClaimFilter {
                    source_key: Some(key.clone()),
                    ..ClaimFilter::default()
                };
                self.search(&filter, after, QUERY_ROWS_MAX).await
            }
        }
    }

    /// Why an event was voided before any grant, if it was.
    #[cfg(feature = "service")]
    pub(crate) async fn void_reason(
        &self,
        player: PlayerId,
        event: &RewardEventId,
    ) -> Result<Option<String>, StoreError> {
        let player = self.resolve(player).await?;
        let void = self.store.event_void(player, event.of(player)).await?;
        Ok(void
            .filter(|it| it.player.is(player))
            .map(|it| it.reason.to_string()))
    }

    /// The grant that redeemed a source key, unless it is of another player than the given one.
    async fn first_grant(&self, key: &str, player: Option<PlayerId>) -> Result<Option<Receipt>, StoreError> {
        let player = match player {
            Some(player) => Some(self.resolve(player).await?),
            None => None,
        };
        if check_source_key(key).is_err() {
            return Ok(None);
        }
        let first = self.store.first_grant(key.to_owned()).await?;
        Ok(first.filter(|first| player.is_none_or(|player| first.player().is(player))))
    }

    async fn purchase(&self, first: &Receipt) -> Result<Vec<ClaimRecord>, StoreError> {
        let claims = self.purchase_claims(&[first]).await?;
        Ok(claims.into_iter().map(|it| it.record).collect())
    }

    /// Returns a page of a player's entries, newest first.
    pub(crate) async fn history_page(
        &self,
        player: PlayerId,
        before: Option<ClaimId>,
        limit: usize,
    ) -> Result<HistoryPage, StoreError> {
        let (player, before) = (
            self.resolve(player).await?,
            before.unwrap_or(ClaimId::new(u64::MAX)),
        );
        // One more entry shows whether there is a next page.
        let mut found = self.store.history(player, before, limit + 1).await?;
        let has_more = found.len() > limit;
        found.truncate(limit);
        let next = found.last().filter(|_| has_more).map(|line| line.entry.id);
        let own = found.into_iter().filter(|line| line.claim.player().is(player));
        let entries = own.map(|line| line.entry).collect();
        Ok(HistoryPage { entries, next })
    }

    /// Returns a player's totals, by item name. They cover claims, whether or not those have been delivered.
    ///
    /// # Errors
    /// [`StoreError`]. Nothing is modified.
    ///
    /// # Cancel safety
    /// Safe.
    pub(crate) async fn totals(&self, player: impl Into<PlayerId>) -> Result<Vec<ItemTotal>, StoreError> {
        self.store.totals(self.resolve(player.into()).await?).await
    }
}

/// A page of some claims of one player, with the order and the cursors of [`Query::Player`].
fn page_of(mut records: Vec<ClaimRecord>, after: Option<&Cursor>, rows_max: usize) -> Records {
    let cursor = |record: &ClaimRecord| Cursor::of_player(record.receipt.player(), record.receipt.claim_id());
    records.retain(|record| after.is_none_or(|after| after.as_bytes() < cursor(record).as_bytes()));
    records.sort_by_key(|record| record.receipt.claim_id());
    let rows_max = rows_max.clamp(1, QUERY_ROWS_MAX);
    let has_more = records.len() > rows_max;
    records.truncate(rows_max);
    let next = records.last().filter(|_| has_more).map(cursor);
    Records { records, next }
}
