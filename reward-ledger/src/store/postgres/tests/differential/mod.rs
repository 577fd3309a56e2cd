//! The rules exist in Rust and in SQL. Seeded requests go to sled and to PostgreSQL, and every result must be the same.

mod balances;
mod functions;
mod grants;
mod payments;
mod spends;

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use lease_core::{Fence, FenceToken, LeaseName};
use test_servers::sweep::is_whole;
use tokio_postgres::Client;

use crate::clock::{Clock, SystemClock};
use crate::core::{ClaimOutcome, Judgement, PaymentReport};
use crate::event_id::RewardEventId;
use crate::ledger::Ledger;
use crate::store::postgres::PostgresStore;
use crate::store::postgres::decode::signed;
use crate::store::postgres::tests::{database, worker};
use crate::store::{
    AmendRequest, Amendment, ArchiveTable, LeaseRequest, OutboxQuery, PaymentQuery, PruneRequest, Query,
    SettleRequest, Share, SledStore,
};
use crate::testing::conformance::gateway;
use crate::testing::server::connect;
use crate::types::{
    Amount, AttemptId, Claim, ClaimBuilder, ClaimId, Doubt, Item, Note, OrderId, Partition, PaymentResult,
    PaymentStart, PlayerId, PublisherId, Reason, Settlement, UnixMillis, Verdict,
};

pub(super) const UUID: &str = "5f0c4a7e-8a44-4c0e-9a53-0d8f5c9b2a11";
/// The last is the hash of `abc`, so those two share a key.
const PLAYERS: [&str; 6] = [
    "1",
    "-2",
    UUID,
    "5F0C4A7E8A444C0E9A530D8F5C9B2A11",
    "abc",
    "-5010229573455851542",
];

/// Two fixed seeds, and one that changes whenever the rules do. `LEASE_LEDGER_SEEDS=FROM..TO` adds more.
pub(super) fn seeds() -> Vec<u64> {
    let rules = [
        crate::store::installer::FUNCTIONS,
        include_str!("../../../../core/decide.rs"),
        include_str!("../../../../core/payment.rs"),
        include_str!("../../../../core/payment_reply.rs"),
        include_str!("../../../../core/reversal.rs"),
        include_str!("../../../../core/spend.rs"),
    ];
    let mut seeds = vec![1, 2, BuildHasherDefault::<DefaultHasher>::new().hash_one(rules)];
    if let Ok(range) = std::env::var("LEASE_LEDGER_SEEDS") {
        let (from, to) = range.split_once("..").expect("LEASE_LEDGER_SEEDS=FROM..TO");
        seeds.extend(from.parse::<u64>().unwrap()..to.parse().unwrap());
    }
    seeds
}

/// How many of a seed's steps run. The first ones of the fixed seeds detect the mutants, so a sample keeps those.
fn steps(all: u32) -> u32 {
    if is_whole() { all } else { all / 5 }
}

/// SplitMix64.
pub(super) struct Dice(pub(super) u64);

impl Dice {
    pub(super) fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % bound
    }

    pub(super) fn pick<T: Clone>(&mut self, values: &[T]) -> T {
        values[usize::try_from(self.below(values.len() as u64)).unwrap()].clone()
    }
}

#[derive(Debug, Clone)]
struct SharedClock(Arc<AtomicU64>);

impl Clock for SharedClock {
    fn now(&self) -> UnixMillis {
        UnixMillis::new(self.0.load(Ordering::SeqCst))
    }
}

struct Pair {
    sled: Ledger,
    postgres: Ledger,
    session: Client,
    clock: SharedClock,
    seed: u64,
    dice: Dice,
    /// Ids are drawn from a small set that moves on with this, so that requests keep meeting both new and used ones.
    era: u64,
    earlier: Vec<Claim>,
    outcomes: BTreeSet<String>,
}

/// Sends a request to both stores, and returns its result.
macro_rules! both {
    ($pair:expr, |$ledger:ident| $request:expr) => {{
        let $ledger = &$pair.sled;
        let expected = $request.await.unwrap();
        let $ledger = &$pair.postgres;
        let actual = $request.await.unwrap();
        assert_eq!(
            format!("{actual:?}"),
            format!("{expected:?}"),
            "seed {}, era {}",
            $pair.seed,
            $pair.era
        );
        actual
    }};
}

impl Pair {
    fn id(&mut self, prefix: &str, count: u64) -> String {
        format!("{prefix}{}", self.era + self.dice.below(count))
    }

    fn fence(&mut self) -> Fence {
        let token = FenceToken::new(1 + self.era + self.dice.pick(&[0, 1, 2, 2, 2, 2, 2])).unwrap();
        Fence::new(LeaseName::new(self.id("lock-", 3)).unwrap(), token)
    }

    fn event(&mut self) -> (PlayerId, RewardEventId) {
        let (player, name) = (self.dice.pick(&PLAYERS), self.id("e", 2));
        let text = match self.dice.below(6) {
            0 | 1 => name,
            2 => format!("{name}#2"),
            3 => format!("S:player-{player}::{name}"),
            _ => format!("s:player-{player}:{name}"),
        };
        let player = PlayerId::parse(player).unwrap();
        (player, RewardEventId::parse_for(player, text).unwrap())
    }

    fn builder(&mut self) -> ClaimBuilder {
        let ((player, event), amount) = (self.event(), self.dice.pick(&[5, 5, 5, 6]));
        let builder = match self.dice.below(8) {
            0 => Claim::unfenced_builder(player, event, amount),
            _ => Claim::builder(self.fence(), player, event, amount),
        };
        let builder = builder.item(self.dice.pick(&["gold", "gold", "gold", "금화"]));
        let builder = builder.attempt(format!("{}-{}", self.era, self.dice.below(60)));
        match self.dice.below(8) {
            0 => builder.shared_source_key(self.id("k\\", 2)),
            1 | 2 => builder.source_key(self.id("k\\", 2)),
            3 => builder.metadata("note", self.id("", 9)),
            _ => builder,
        }
    }

    /// A new claim, or a recent one with at most one change.
    fn claim(&mut self) -> Claim {
        let mut claim = self.builder().build().unwrap();
        if !self.earlier.is_empty() && self.dice.below(2) == 0 {
            let recent = &self.earlier[self.earlier.len().saturating_sub(12)..];
            let other = std::mem::replace(&mut claim, self.dice.pick(recent));
            match self.dice.below(7) {
                0 => claim.attempt = other.attempt,
                1 => claim.authority = other.authority,
                2 => claim.extras = other.extras,
                3 => (claim.attempt, claim.amount) = (other.attempt, other.amount),
                4 => {
                    let respelled = claim.event.as_str().replacen("s:", "S::", 1);
                    claim.event = RewardEventId::parse_for(claim.player, respelled).unwrap();
                }
                _ => {}
            }
        }
        self.earlier.push(claim.clone());
        claim
    }

    async fn claims(&mut self) {
        let claims = Vec::from_iter((0..self.dice.pick(&[1, 1, 2, 8])).map(|_| self.claim()));
        both!(self, |ledger| ledger.preview(claims.clone()));
        let before = self.sled.standing().await.unwrap().last;
        let expected = self.sled.claim_each(claims.clone()).await.unwrap();
        let actual = self.postgres.claim_each(claims.clone()).await.unwrap();
        // Receipts are equal if their bytes are.
        assert_eq!(
            actual, expected,
            "seed {}, after {before}: {claims:#?}",
            self.seed
        );
        for (actual, expected) in actual.iter().zip(&expected) {
            assert_eq!(actual.reversal(), expected.reversal());
            let kind = if let ClaimOutcome::Conflict { subject, .. } = actual {
                subject.name().to_owned()
            } else {
                format!("{actual:?}").split(['(', ' ']).next().unwrap().to_owned()
            };
            self.outcomes.insert(kind);
        }
    }

    async fn whole_batch(&mut self) {
        let more = [(Item::new("gems").unwrap(), Amount::new(2).unwrap())];
        let claims = match self.dice.below(3) {
            0 => vec![self.claim(), self.claim()],
            _ => self.builder().build_bundle(more).unwrap().claims().to_vec(),
        };
        self.earlier.extend(claims.clone());
        let _outcome = both!(self, |ledger| ledger.claim_all(claims.clone()));
        self.rewind_sequence().await;
    }

    /// PostgreSQL does not reuse the ids of a batch that was rolled back.
    async fn rewind_sequence(&self) {
        let next = signed(self.sled.standing().await.unwrap().last.get()) + 1;
        let rewind = "SELECT setval('reward_claim_number', $1, false)";
        self.session.execute(rewind, &[&next]).await.unwrap();
    }

    async fn correct(&mut self) {
        let ((player, event), reason) = (self.event(), Reason::new(self.id("reason ", 2)).unwrap());
        let (key, fence) = (self.id("k\\", 2), self.fence());
        match self.dice.below(8) {
            0 | 1 => drop(both!(self, |ledger| ledger.void(player, &event, reason.clone()))),
            2 => drop(both!(self, |ledger| ledger.void_source(&key, reason.clone()))),
            3 => drop(both!(self, |ledger| ledger.reset_fence(
                &fence.resource,
                None,
                "lost"
            ))),
            _ => drop(both!(self, |ledger| ledger.reverse(
                player,
                &event,
                reason.clone()
            ))),
        }
        both!(self, |ledger| ledger.record(player, &event));
        both!(self, |ledger| ledger.fence(&fence.resource));
        both!(self, |ledger| ledger.store().first_grant(key.clone()));
    }

    async fn publish(&mut self) {
        let at = self.clock.now();
        let (due, note) = (at.after(Duration::from_secs(3)), Note::new("no"));
        let guard = self.fence();
        let share = |partition: Partition| Share {
            partition,
            guard: (partition.get() < 4).then(|| guard.clone()),
        };
        let lease = LeaseRequest {
            owner: PublisherId::new("publisher"),
            shares: Partition::all().map(share).collect(),
            rows_max: 1_024,
            at,
            until: due,
        };
        let leased = both!(self, |ledger| ledger.store().lease_outbox(lease.clone()));
        let mut settlements = Vec::new();
        for row in &leased.deliveries {
            let (doubt, note) = (self.dice.pick(&[Doubt::NotDone, Doubt::Unknown]), note.clone());
            let verdict = match self.dice.below(10) {
                0 => continue,
                1 => Verdict::Again { due, doubt, note },
                2 | 3 => Verdict::Dead { doubt, note },
                _ => Verdict::Delivered,
            };
            let times = self.dice.pick(&[1, 1, 2]);
            settlements.extend(vec![Settlement::new(row, verdict); times]);
        }
        let settle = SettleRequest { settlements, at };
        both!(self, |ledger| ledger.store().settle_outbox(settle.clone()));
        let (before, after) = (at.before(Duration::from_secs(20)), None);
        both!(self, |ledger| ledger
            .store()
            .prune_outbox(PruneRequest { before, after }));
    }

    async fn amend(&mut self) {
        let last = both!(self, |ledger| ledger.standing()).last.get();
        let reason = Reason::new(self.id("by hand ", 2)).unwrap();
        let amendments = [
            Amendment::Retry,
            Amendment::Resend(reason.clone()),
            Amendment::Discard(reason),
        ];
        let request = AmendRequest {
            id: ClaimId::new((last + 1).saturating_sub(self.dice.below(20))),
            amendment: self.dice.pick(&amendments),
            at: self.clock.now(),
        };
        let _ = both!(self, |ledger| ledger.store().amend_outbox(request.clone()));
    }

    async fn pay(&mut self) {
        let prefix = self.dice.pick(&["order-", "Order-"]);
        let start = PaymentStart {
            order: OrderId::new(self.id(prefix, 2)).unwrap(),
            attempt: AttemptId::new(self.id("pay-", 3)).ok(),
            fence: self.fence(),
            currency: Item::none(),
            amount: Amount::new(9).unwrap(),
            order_in_kind: None,
            gateway: gateway(),
            data: None,
        };
        let (attempt, at) = (AttemptId::new(self.id("pay-", 2)).unwrap(), self.clock.now());
        let judgement = self.dice.pick(&[Judgement::Approved, Judgement::Failed]);
        let mut report = PaymentReport::of_person(attempt, judgement, Reason::new("checked").unwrap())
            .with_reference("ch_1")
            .with_amount(start.amount);
        if self.dice.below(4) > 0 {
            report.witness = crate::core::PaymentWitness::Worker(self.fence().token);
            report.result = self
                .dice
                .pick(&[report.result, report.result, PaymentResult::Unknown]);
        }
        let _started = both!(self, |ledger| ledger.store().start_payment(start.clone(), at));
        let _reported = both!(self, |ledger| ledger.store().report_payment(report.clone(), at));
        both!(self, |ledger| ledger.store().payments(start.order.clone()));
    }

    async fn compare_contents(&mut self) {
        let ((player, event), fence) = (self.event(), self.fence());
        let (from, to) = (self.clock.now().before(Duration::from_secs(60)), self.clock.now());
        for query in [
            Query::All,
            Query::Player(player),
            Query::Event(event),
            Query::EventPrefix("s:player-".to_owned()),
            Query::Resource(fence.resource.clone()),
            Query::Token(fence),
            Query::Time { from, to },
            Query::ReversalTime { from, to },
        ] {
            both!(self, |ledger| find_all(ledger, &query));
        }
        for query in [OutboxQuery::All, OutboxQuery::Dead, OutboxQuery::OpenOf(player)] {
            both!(self, |ledger| ledger.store().deliveries(
                query,
                Some(ClaimId::new(2)),
                40
            ));
        }
        for query in [PaymentQuery::All, PaymentQuery::Ready, PaymentQuery::Failed] {
            both!(self, |ledger| ledger.store().find_payments(query, None, 5));
        }
        both!(self, |ledger| ledger.totals(player));
        both!(self, |ledger| ledger.audit());
        both!(self, |ledger| export(ledger));
    }
}

async fn find_all(ledger: &Ledger, query: &Query) -> Result<Vec<crate::ClaimRecord>, crate::StoreError> {
    let mut page = ledger.find(query.clone(), None, 7).await?;
    let mut records = page.records;
    while page.next.is_some() {
        page = ledger.find(query.clone(), page.next, 7).await?;
        records.extend(page.records);
    }
    Ok(records)
}

/// As a set, because the stores order attempts differently.
async fn export(ledger: &Ledger) -> Result<BTreeSet<String>, crate::StoreError> {
    let (mut snapshot, mut rows) = (ledger.store().snapshot().await?, BTreeSet::new());
    for table in ArchiveTable::ALL {
        let mut after = None;
        loop {
            let page = snapshot.archive(table, after).await?;
            rows.extend(page.rows.iter().map(|row| format!("{row:?}")));
            after = page.next;
            if after.is_none() {
                break;
            }
        }
    }
    Ok(rows)
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn sled_and_postgres_give_the_same_outcomes_and_receipt_bytes() {
    let mut outcomes = BTreeSet::new();
    for seed in seeds() {
        let (url, dir) = (database().await, tempfile::tempdir().unwrap());
        let clock = SharedClock(Arc::new(AtomicU64::new(SystemClock.now().get())));
        let sled = Ledger::builder(SledStore::open(dir.path()).unwrap());
        let postgres = Ledger::builder(PostgresStore::open(&url).await.unwrap());
        let mut pair = Pair {
            sled: sled.allow_unfenced().clock(clock.clone()).open(),
            postgres: postgres.allow_unfenced().clock(clock.clone()).open(),
            session: connect(&url).await.unwrap(),
            clock,
            seed,
            dice: Dice(seed),
            era: 0,
            earlier: Vec::new(),
            outcomes,
        };
        worker::create(&pair.session).await;
        pair.share_clock().await;
        for step in 0..steps(592) {
            pair.era = u64::from(step / 37);
            pair.clock.0.fetch_add(500, Ordering::SeqCst);
            match pair.dice.below(26) {
                0..=6 => Box::pin(pair.claims()).await,
                7 | 8 => Box::pin(pair.whole_batch()).await,
                9 | 10 => Box::pin(pair.correct()).await,
                11 => Box::pin(pair.publish()).await,
                12 | 13 => Box::pin(pair.amend()).await,
                14 => Box::pin(pair.compete()).await,
                15..=19 => Box::pin(pair.grant_in_sql()).await,
                20..=23 => Box::pin(pair.refund_in_sql()).await,
                _ => Box::pin(pair.pay()).await,
            }
        }
        for order in 0..steps(30) {
            Box::pin(pair.check_out(order)).await;
        }
        Box::pin(pair.compare_contents()).await;
        outcomes = pair.outcomes;
    }
    let all = "Applied Replayed SpellingConflict Stale Voided attempt_id \
         grant:FN001 grant:FN003 grant:applied grant:replayed grant:voided \
         report:Final report:Incomplete report:Mismatched report:Recorded report:Stale reward_event_id source_key \
         start:Blocked start:Conflict start:Contradicted start:Existing start:Expired start:Stale start:Started \
         state:approved state:closed state:contradicted state:expired state:failed state:mismatched state:pending \
         state:unknown state:unrecorded void:reversed void:voided";
    if is_whole() {
        assert_eq!(Vec::from_iter(outcomes).join(" "), all);
    }
}
