//! The publisher: leases due rows, delivers them, and records the outcomes.
//!
//! It owns each row until that row's lease ends, and calls the target from one task for each player. It stops on
//! request, when its handle is dropped, or when the store has stopped. It then abandons the deliveries in flight, and
//! the next publisher leases those rows again.

use std::collections::{BTreeMap, HashMap};
use std::ops::ControlFlow;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::{self, JoinError, JoinSet};
use tracing::Instrument as _;

use super::pace::{Pace, Run, Try};
use super::policy::PublishPolicy;
use super::run::{Courier, Tokio, is_within, random};
use super::target::Target;
use crate::error::StoreError;
use crate::ledger::Ledger;
use crate::store::{LeaseRequest, SettleRequest, Share};
use crate::types::{
    Delivery, DeliveryState, Partition, PublisherId, Settled, Settlement, UnixMillis, Verdict,
};

/// The wait after a store that did not answer.
const STORE_PAUSE: Duration = Duration::from_millis(500);
/// Tries that will be repeated are logged this often at the most.
const WARN_EVERY: Duration = Duration::from_secs(10);

const DEAD_LETTER: &str = "delivery is a dead letter; resolve it with `reward-ledger outbox`";

/// The partitions that a publisher delivers.
#[derive(Debug)]
#[non_exhaustive]
pub enum Territory {
    /// A fixed set. Publishers may overlap: each row is still leased to one at a time.
    Fixed(Vec<Partition>),
    /// The partitions whose lease it holds in lease-store. A stale token gets no rows.
    #[cfg(feature = "lease-guard")]
    Guarded(super::LeaseGuard),
}

impl Territory {
    /// All partitions.
    #[must_use]
    pub fn everything() -> Self {
        Self::Fixed(Partition::all().collect())
    }

    pub(super) fn shares(&self) -> Vec<Share> {
        match self {
            Self::Fixed(partitions) => partitions
                .iter()
                .map(|&partition| Share {
                    partition,
                    guard: None,
                })
                .collect(),
            #[cfg(feature = "lease-guard")]
            Self::Guarded(guard) => guard.shares(),
        }
    }

    fn lose(&self, lost: &[Partition]) {
        match self {
            Self::Fixed(_) => {}
            #[cfg(feature = "lease-guard")]
            Self::Guarded(guard) => guard.lose(lost),
        }
        if !lost.is_empty() {
            tracing::info!(partitions = ?lost, "partitions were taken over by another publisher");
        }
    }
}

/// A publisher's counters since it started.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Published {
    /// Rows delivered.
    pub delivered: u64,
    /// Tries that failed and will be repeated.
    pub again: u64,
    /// Rows that became dead letters.
    pub dead: u64,
    /// Results ignored because the row had been leased again.
    pub superseded: u64,
    /// Polls that found no due row.
    pub idle_rounds: u64,
}

/// A running publisher. Dropping it stops it.
#[derive(Debug)]
pub struct Publisher {
    /// The task stops when this is dropped.
    stop: watch::Sender<()>,
    published: watch::Receiver<Published>,
}

impl Publisher {
    /// Starts a publisher on the current tokio runtime. Any number can run, in any number of processes.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    #[must_use = "dropping it stops it"]
    pub fn start(ledger: Ledger, target: impl Target, policy: PublishPolicy, territory: Territory) -> Self {
        let id = PublisherId::new(format!("publisher-{:016x}", random()));
        let (stop, stopping) = watch::channel(());
        let (tell, published) = watch::channel(Published::default());
        let span = tracing::info_span!("publisher", %id);
        let task = Task {
            id,
            courier: Courier::new(Tokio, ledger, target, policy),
            territory,
            under_way: JoinSet::new(),
            rows_of: HashMap::new(),
            rows_in_flight: 0,
            unrecorded: Vec::new(),
            unreadable: Vec::new(),
            pace: Pace::new(&policy),
            rounds: 0,
            warned: [None; 2],
            tell,
        };
        spawn(task.run(stopping).instrument(span));
        Self { stop, published }
    }

    /// The current counters.
    #[must_use]
    pub fn published(&self) -> Published {
        *self.published.borrow()
    }

    /// Waits until the counters satisfy `enough`. Returns `None` if the publisher stops first.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub async fn published_until(&self, enough: impl FnMut(&Published) -> bool) -> Option<Published> {
        let mut published = self.published.clone();
        published.wait_for(enough).await.ok().map(|published| *published)
    }

    /// Stops the publisher, and waits until the results of deliveries in flight are recorded.
    ///
    /// # Cancel safety
    /// Cancel safe: the publisher still stops.
    pub async fn stop(self) -> Published {
        drop(self.stop);
        let mut published = self.published;
        // Ends when the task drops its side.
        while published.changed().await.is_ok() {}
        *published.borrow()
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "the one place of the ledger that starts tasks"
)]
pub(crate) fn spawn(task: impl Future<Output = ()> + Send + 'static) {
    // Detached: it ends with its handle.
    drop(tokio::spawn(task));
}

struct Task {
    id: PublisherId,
    courier: Courier,
    territory: Territory,
    under_way: JoinSet<Vec<Keyed>>,
    /// How many rows each task has: one that panics settles none, and they are no longer in flight all the same.
    rows_of: HashMap<task::Id, (usize, Run)>,
    rows_in_flight: usize,
    /// Verdicts of players that another transaction has locked. They are offered to the store again in every round.
    unrecorded: Vec<Keyed>,
    /// What was last passed over, in words.
    unreadable: Vec<String>,
    pace: Pace,
    /// Leases so far. Each begins with another partition, because a small one is filled from the first few.
    rounds: usize,
    /// When a failed try was last logged: for other causes, and for rejected credentials.
    warned: [Option<UnixMillis>; 2],
    tell: watch::Sender<Published>,
}

/// A settlement with the idempotency key of its row, for the log.
type Keyed = (String, Settlement);

/// What to do about a player that another transaction has locked.
enum IfLocked {
    Skip,
    Wait,
}

impl Task {
    async fn run(mut self, mut stopping: watch::Receiver<()>) {
        let mut pause = Duration::ZERO;
        loop {
            tokio::select! {
                biased;
                _ = stopping.changed() => break,
                Some(done) = self.under_way.join_next_with_id(), if !self.under_way.is_empty() => {
                    self.on_done(done);
                    while let Some(done) = self.under_way.try_join_next_with_id() {
                        self.on_done(done);
                    }
                    if self.settle(IfLocked::Skip).await.is_break() {
                        return;
                    }
                    if self.has_room() {
                        pause = Duration::ZERO;
                    }
                }
                () = tokio::time::sleep(pause), if self.has_room() => {
                    pause = match self.lease().await {
                        Ok(pause) => pause,
                        Err(error) if has_ended(&error) => return,
                        Err(_) => STORE_PAUSE,
                    };
                    if self.settle(IfLocked::Skip).await.is_break() {
                        return;
                    }
                }
            }
        }
        self.finish().await;
    }

    /// Settles the deliveries in flight; every delivery ends within its time.
    async fn finish(&mut self) {
        while let Some(done) = self.under_way.join_next_with_id().await {
            self.on_done(done);
            if self.settle(IfLocked::Skip).await.is_break() {
                return;
            }
        }
        let _stops_anyway = self.settle(IfLocked::Wait).await;
    }

    /// Collects the verdicts of a player's rows; none where their task panicked, and their lease ends by time.
    fn on_done(&mut self, done: Result<(task::Id, Vec<Keyed>), JoinError>) {
        let (id, settlements) = match done {
            Ok((id, settlements)) => (id, settlements),
            Err(error) => {
                tracing::error!(
                    error = &error as &dyn std::error::Error,
                    "delivery task panicked; its rows are retried when their lease expires"
                );
                (error.id(), Vec::new())
            }
        };
        if let Some((rows, run)) = self.rows_of.remove(&id) {
            if let Some((_, last)) = settlements
                .iter()
                .rfind(|(_, it)| it.verdict != Verdict::Released)
            {
                self.pace.ended(run, last, self.courier.ledger.now());
            }
            self.rows_in_flight = self.rows_in_flight.saturating_sub(rows);
        }
        self.unrecorded.extend(settlements);
    }

    /// A lease is worth its commit when it can be for a good part of what may be in flight.
    fn has_room(&self) -> bool {
        self.rows_in_flight <= self.courier.policy.rows_in_flight_max / 2
    }

    fn runs(&self) -> impl Iterator<Item = Run> {
        self.rows_of.values().map(|(_, run)| *run)
    }

    /// Leases due rows and starts their delivery. Returns the pause before the next lease.
    async fn lease(&mut self) -> Result<Duration, StoreError> {
        let (policy, at) = (self.courier.policy, self.courier.ledger.now());
        let room = self.pace.room(self.runs(), at);
        if room == 0 {
            return Ok(policy.poll_every);
        }
        let mut shares = self.territory.shares();
        if shares.is_empty() {
            self.tell.send_modify(|published| published.idle_rounds += 1);
            return Ok(policy.poll_every);
        }
        self.rounds = self.rounds.wrapping_add(1);
        let first = self.rounds % shares.len();
        shares.rotate_left(first);
        let request = LeaseRequest {
            owner: self.id.clone(),
            shares,
            rows_max: room.min(policy.rows_in_flight_max.saturating_sub(self.rows_in_flight)),
            at,
            until: at.after(policy.lease_for),
        };
        let leased = self.courier.ledger.store().lease_outbox(request).await;
        let leased = leased.inspect_err(|error| {
            tracing::warn!(
                error = error as &dyn std::error::Error,
                "cannot lease outbox rows; retrying"
            );
        })?;
        self.territory.lose(&leased.lost);
        if leased.unreadable != self.unreadable {
            // Once, and not at each poll for work.
            tracing::warn!(rows = ?leased.unreadable, "skipping players with corrupt outbox rows; run an audit");
            self.unreadable = leased.unreadable;
        }
        for reversal in &leased.unsent {
            let (id, key, note) = (reversal.id, reversal.idempotency_key(), reversal.progress.note());
            if matches!(reversal.progress.state(), DeliveryState::Dead { .. }) {
                tracing::error!(%id, key, outcome = reversal.progress.outcome(), %note, "{DEAD_LETTER}");
                self.tell.send_modify(|published| published.dead += 1);
            } else {
                tracing::warn!(%id, key, %note, "reversal discarded");
            }
        }
        if leased.deliveries.is_empty() && leased.unsent.is_empty() {
            self.tell.send_modify(|published| published.idle_rounds += 1);
            return Ok(policy.poll_every);
        }
        self.start(leased.deliveries);
        Ok(Duration::ZERO)
    }

    /// Starts one task for each player.
    fn start(&mut self, mut leased: Vec<Delivery>) {
        // A lease can expire while its player is locked. What was delivered under it is settled under the new one.
        for (_, kept) in &mut self.unrecorded {
            let is_renewed = |row: &Delivery| row.id == kept.id && row.progress.epoch == kept.epoch + 1;
            if kept.verdict == Verdict::Delivered
                && let Some(at) = leased.iter().position(is_renewed)
            {
                kept.epoch = leased.remove(at).progress.epoch;
            }
        }
        self.rows_in_flight = self.rows_in_flight.saturating_add(leased.len());
        let now = self.courier.ledger.now();
        self.courier.is_paced = self.pace.is_recovering(now);
        let mut players: BTreeMap<_, Vec<Delivery>> = BTreeMap::new();
        for delivery in leased {
            players
                .entry(delivery.receipt.player().key())
                .or_default()
                .push(delivery);
        }
        for deliveries in players.into_values() {
            let rows = deliveries.len();
            let tried = match deliveries.iter().any(|row| row.progress.tries() > 0) {
                true => Try::Repeated,
                false => Try::First,
            };
            let keys: Vec<_> = deliveries.iter().map(Delivery::idempotency_key).collect();
            let settlements = self.courier.clone().deliver_all(deliveries);
            let task = self
                .under_way
                .spawn(async { keys.into_iter().zip(settlements.await).collect() });
            let run = self.pace.start(tried, self.runs(), now);
            self.rows_of.insert(task.id(), (rows, run));
        }
    }

    /// Writes verdicts. If that fails the rows stay leased until their time is over, and any publisher retries them.
    async fn settle(&mut self, if_locked: IfLocked) -> ControlFlow<()> {
        let settlements = std::mem::take(&mut self.unrecorded);
        if settlements.is_empty() {
            return ControlFlow::Continue(());
        }
        let request = SettleRequest {
            settlements: settlements
                .iter()
                .map(|(_, settlement)| settlement.clone())
                .collect(),
            at: self.courier.ledger.now(),
        };
        let store = self.courier.ledger.store();
        let answers = match if_locked {
            IfLocked::Skip => store.try_settle_outbox(request).await,
            IfLocked::Wait => {
                let answers = store.settle_outbox(request).await;
                answers.map(|answers| answers.into_iter().map(Some).collect())
            }
        };
        match answers {
            Ok(answers) => {
                let mut published = *self.tell.borrow();
                for ((key, settlement), settled) in settlements.into_iter().zip(answers) {
                    let Some(settled) = settled else {
                        self.unrecorded.push((key, settlement));
                        continue;
                    };
                    if settled == Settled::Done {
                        self.observe(&key, &settlement);
                    }
                    published.note(&settlement.verdict, settled);
                }
                self.tell.send_replace(published);
                ControlFlow::Continue(())
            }
            Err(error) if has_ended(&error) => ControlFlow::Break(()),
            Err(error) => {
                tracing::warn!(
                    error = &error as &dyn std::error::Error,
                    "cannot record delivery results; the rows are retried when their lease expires"
                );
                ControlFlow::Continue(())
            }
        }
    }

    /// Logs a verdict that was written.
    fn observe(&mut self, key: &str, settlement: &Settlement) {
        let (id, now) = (settlement.id, self.courier.ledger.now());
        match &settlement.verdict {
            Verdict::Dead { doubt, note } => {
                tracing::error!(%id, key, outcome = doubt.name(), %note, "{DEAD_LETTER}");
            }
            Verdict::Again { note, .. } | Verdict::Unheard { note, .. } => {
                let [other, credentials] = &mut self.warned;
                let (warned, message) = if settlement.unauthorized {
                    (
                        credentials,
                        "the target rejected the credentials; the row is retried until they are updated or it is discarded",
                    )
                } else {
                    (other, "delivery failed and will be retried")
                };
                if !is_within(*warned, WARN_EVERY, now) {
                    *warned = Some(now);
                    tracing::warn!(%id, key, %note, "{message}");
                }
            }
            Verdict::Delivered | Verdict::Released => {}
        }
    }
}

impl Published {
    fn note(&mut self, verdict: &Verdict, settled: Settled) {
        match (settled, verdict) {
            (Settled::Superseded | Settled::Missing, _) => self.superseded += 1,
            (Settled::Done, Verdict::Delivered) => self.delivered += 1,
            (Settled::Done, Verdict::Again { .. } | Verdict::Unheard { .. }) => self.again += 1,
            (Settled::Done, Verdict::Dead { .. }) => self.dead += 1,
            (Settled::Done, Verdict::Released) => {}
        }
    }
}

const fn has_ended(error: &StoreError) -> bool {
    error.must_stop() || matches!(error, StoreError::Closed)
}
