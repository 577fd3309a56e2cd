//! The invariants of each row, together with the rows that it is joined to.

use lease_core::FenceToken;

use super::debts::Debts;
use super::examples::Examples;
use super::expectations::Matching;
use super::outside::Comparison;
use super::refunds::Refunds;
use super::spellings::Spellings;
use super::{Against, AuditReport, OutsideRecords, Violation};
use crate::store::records::LedgerRow;
use crate::store::{
    ArchivedAnswer, ArchivedAttempt, ClaimEntry, Entry, LedgerEntry, OutboxEntry, PaymentEntry,
};
use crate::types::{
    ClaimId, Delivery, DeliveryState, Doubt, FenceState, PaymentAttempt, PaymentStatus, PlayerId, Receipt,
    UnixMillis,
};

/// Checks and counts rows, one at a time.
pub(super) struct Checker<'a, F, P> {
    expectations: Vec<Matching<'a>>,
    found: F,
    progress: P,
    rows: u64,
    effects: Comparison<'a>,
    charges: Comparison<'a>,
    /// Delivered reversals whose discarded grant may never have been given: how many, and the first.
    unexplained: Option<(u64, ClaimId)>,
    spellings: Spellings,
    now: UnixMillis,
    /// Payment attempts from before `now` that have no result.
    unresolved: Examples,
    unrecorded: Examples,
    debts: Debts,
    refunds: Refunds,
    report: AuditReport,
}

impl<'a, F: FnMut(&Violation), P: FnMut(u64)> Checker<'a, F, P> {
    pub(super) fn new(against: Against<'a>, found: F, progress: P) -> Self {
        let period = against.outside.and_then(|outside| outside.period);
        Self {
            expectations: against.expectations.iter().copied().map(Matching::with).collect(),
            unexplained: None,
            found,
            progress,
            rows: 0,
            effects: Comparison::with(against.outside.and_then(OutsideRecords::effects), period),
            charges: Comparison::with(against.outside.and_then(OutsideRecords::charges), period),
            spellings: Spellings::default(),
            now: against.now,
            unresolved: Examples::default(),
            unrecorded: Examples::default(),
            debts: Debts::default(),
            refunds: Refunds::default(),
            report: AuditReport::default(),
        }
    }

    /// C6: an external record that matches no row is an effect without a claim, or a charge without an
    /// attempt.
    pub(super) fn finish(mut self) -> AuditReport {
        self.warn();
        self.debts.add_to(&mut self.report);
        // Costs are stored as positive amounts, so the players' sums include them.
        self.report.granted -= self.report.spent;
        for matching in std::mem::take(&mut self.expectations) {
            matching.rest().for_each(|violation| self.violated(violation));
        }
        for (key, times) in std::mem::take(&mut self.effects).rest() {
            let key = key.to_owned();
            self.violated(Violation::EffectWithoutClaim { key, times });
        }
        for (attempt, times) in std::mem::take(&mut self.charges).rest() {
            let attempt = attempt.to_owned();
            self.violated(Violation::ChargeWithoutAttempt { attempt, times });
        }
        self.report
    }

    /// Says what the audit could not decide.
    fn warn(&mut self) {
        let report = &mut self.report;
        match (self.effects.is_shown(), self.charges.is_shown()) {
            (true, false) if report.payments > 0 => report
                .warnings
                .push("payments were not compared: the external records have no charges".to_owned()),
            (false, true) if report.outbox_rows > 0 => report
                .warnings
                .push("deliveries were not compared: the external records have no effects".to_owned()),
            _ => {}
        }
        report.warnings.extend(self.effects.warning("deliveries"));
        report.warnings.extend(self.charges.warning("approved payments"));
        let undelivered = report.outbox_dead + report.discarded;
        for matching in &self.expectations {
            report.warnings.extend(matching.warnings(undelivered));
        }
        let unresolved = "payment attempts without a result, which the gateway may have charged";
        report.warnings.extend(self.unresolved.warning(unresolved));
        let unrecorded = "payment attempts that were charged but not recorded";
        report.warnings.extend(self.unrecorded.warning(unrecorded));
        if let Some((count, first)) = self.unexplained {
            report.warnings.push(format!(
                "reversals delivered although their grant was discarded: {count}, the first is {first}; \
                 check that those players received the grant"
            ));
        }
    }

    pub(super) fn entry(&mut self, entry: &Entry) {
        self.rows += 1;
        (self.progress)(self.rows);
        match entry {
            Entry::Claim(entry) => self.claim(entry),
            Entry::Ledger(entry) => self.ledger(entry),
            Entry::Outbox(entry) => self.outbox(entry),
            Entry::Attempt(stored, claim) => self.attempt(stored, claim.as_ref()),
            Entry::Payment(entry) => self.payment(entry),
            Entry::Unreadable(problem) => self.violated(Violation::UnreadableRow {
                problem: problem.clone(),
            }),
        }
    }

    /// Counts attempts that were checked with their claims.
    pub(super) const fn derived_attempts(&mut self, count: u64) {
        self.report.attempts += count;
    }

    /// One player's sums.
    pub(super) fn player(&mut self, player: PlayerId, granted: i128, held: i128) {
        self.report.players += 1;
        self.report.granted = self.report.granted.saturating_add(held);
        if granted != held {
            self.violated(Violation::SumsDiffer {
                player,
                granted,
                held,
            });
        }
    }

    /// C7: the partial refunds of the player whose claims have just been checked.
    pub(super) fn refunds(&mut self, upto: ClaimId) {
        let violations = std::mem::take(&mut self.refunds).violations(upto);
        violations.for_each(|violation| self.violated(violation));
    }

    fn claim(&mut self, entry: &ClaimEntry) {
        let receipt = &entry.receipt;
        let claim_id = receipt.claim_id();
        self.report.claims += 1;
        if entry.player != receipt.player().keyed() || entry.event != *receipt.event() {
            self.violated(Violation::ClaimMisplaced {
                claim_id,
                player: entry.player,
                event: entry.event.clone(),
            });
        }
        let line = LedgerRow::of(receipt);
        match &entry.ledger {
            None => self.violated(Violation::LedgerRowMissing { claim_id }),
            Some(stored) if *stored != line => self.violated(Violation::LedgerRowDiffers { claim_id }),
            Some(_) => {}
        }
        match &entry.outbox {
            None => self.violated(Violation::OutboxRowMissing { claim_id }),
            Some((player, event)) if *player != receipt.player().keyed() || *event != line.event => {
                self.violated(Violation::OutboxRowDiffers { claim_id });
            }
            Some(_) => {}
        }
        if !entry.has_answer {
            let attempt = receipt.attempt().clone();
            self.violated(Violation::AttemptMissing { claim_id, attempt });
        }
        if let Some(violation) = self.spellings.check(entry) {
            self.violated(violation);
        }
        self.purchase(entry);
        self.authority(entry);
        self.refunds.note(entry);
        if !receipt.is_cost() {
            self.amount(entry);
        } else if entry.reversal.is_none() && receipt.is_partial_refund() {
            // The player's sum adds it like any cost, and it must be subtracted instead.
            self.report.granted -= 2 * i128::from(receipt.amount().get());
        } else if entry.reversal.is_none() {
            self.report.spent += i128::from(receipt.amount().get());
        }
        self.reversal(entry);
    }

    /// C1: a source key belongs to one player, and a voided event is not granted.
    fn purchase(&mut self, entry: &ClaimEntry) {
        let (claim_id, player) = (entry.receipt.claim_id(), entry.receipt.player());
        if entry.receipt.source_key().is_some() && entry.redeemer.is_none_or(|redeemer| !redeemer.is(player))
        {
            self.violated(Violation::SourceKeyUnbound { claim_id, player });
        }
        if entry.voided_at.is_some() && entry.reversal.is_none() {
            self.violated(Violation::GrantedAfterVoid { claim_id });
        }
    }

    /// A reversal has its own ledger row, which takes back what was granted, and its own outbox row.
    fn reversal(&mut self, entry: &ClaimEntry) {
        let Some(reversed) = &entry.reversal else {
            return;
        };
        let receipt = &entry.receipt;
        let (claim_id, reversal) = (receipt.claim_id(), reversed.reversal.id);
        self.report.reversals += 1;
        let is_paired = reversed
            .ledger
            .as_ref()
            .is_some_and(|line| line.amount == receipt.amount().get().saturating_neg());
        if !is_paired {
            self.violated(Violation::ReversalUnpaired { claim_id, reversal });
        }
        if reversed.outbox != Some(claim_id) {
            self.violated(Violation::OutboxRowMissing { claim_id: reversal });
        }
    }

    fn authority(&mut self, entry: &ClaimEntry) {
        let Some(fence) = entry.receipt.fence() else {
            self.report.unfenced += u64::from(!entry.receipt.is_partial_refund());
            return;
        };
        if !fence_holds(entry.fence.as_ref(), fence.token) {
            self.violated(Violation::FenceFell {
                claim_id: entry.receipt.claim_id(),
                resource: fence.resource.clone(),
                token: fence.token,
            });
        }
    }

    fn amount(&mut self, entry: &ClaimEntry) {
        let (sets, reversal) = (
            self.expectations.iter_mut(),
            entry.reversal.as_ref().map(|it| &it.reversal),
        );
        for violation in Vec::from_iter(sets.flat_map(|set| set.compare(&entry.receipt, reversal))) {
            self.violated(violation);
        }
    }

    fn ledger(&mut self, entry: &LedgerEntry) {
        match &entry.claim {
            None => self.violated(Violation::LedgerRowWithoutClaim {
                player: entry.player,
                claim_id: entry.claim_id,
            }),
            // A line that takes something back is right where the reversal that it is of takes back as much.
            Some(claim)
                if entry.reversed_by == Some(entry.claim_id)
                    && entry.line.amount == claim.amount().get().saturating_neg() => {}
            Some(claim) if entry.line.amount < 0 => self.violated(Violation::TakenBackWithoutReversal {
                claim_id: claim.claim_id(),
                reversal: entry.claim_id,
            }),
            Some(claim) if claim.claim_id() != entry.claim_id => self.violated(Violation::GrantedTwice {
                player: entry.player,
                event: entry.line.event.clone(),
                claim_id: entry.claim_id,
                other: claim.claim_id(),
            }),
            Some(_) => {}
        }
    }

    fn outbox(&mut self, entry: &OutboxEntry) {
        self.report.outbox_rows += 1;
        if !entry.is_listed {
            self.violated(Violation::OutboxRowUnlisted { id: entry.id });
        }
        let Some(delivery) = &entry.delivery else {
            self.violated(Violation::OutboxRowWithoutClaim {
                claim_id: entry.about,
                player: entry.player,
                event: entry.event.clone(),
            });
            return;
        };
        self.effects(delivery);
        self.debts.note(delivery);
        // A part is returned even if it is still owed.
        if let Some(grant) = entry.grant.as_ref().filter(|it| !it.receipt.is_partial_refund()) {
            self.taken_back(delivery, grant);
        }
        match delivery.progress.state() {
            DeliveryState::Pending { .. } | DeliveryState::Leased { .. } => self.report.outbox_open += 1,
            DeliveryState::Delivered { .. } => self.report.delivered += 1,
            DeliveryState::Dead { .. } => self.report.outbox_dead += 1,
            DeliveryState::Discarded { .. } => self.report.discarded += 1,
        }
    }

    /// C7: nothing is taken from a player that was not given. An operator settles it by discarding the grant.
    fn taken_back(&mut self, reversal: &Delivery, grant: &Delivery) {
        let is_done = |delivery: &Delivery| {
            matches!(delivery.progress.state(), DeliveryState::Delivered { .. })
                || self.effects.details(&delivery.idempotency_key()).is_some()
        };
        if !is_done(reversal) || is_done(grant) {
            return;
        }
        let DeliveryState::Discarded { at: discarded } = grant.progress.state() else {
            self.violated(Violation::ReversalWithoutGrant {
                claim_id: grant.id,
                reversal: reversal.id,
                player: grant.receipt.player(),
                state: grant.progress.state().name(),
            });
            return;
        };
        // The operator who discarded the grant may have given the reward by hand, or not. 0.1.0 sent these reversals
        // unasked, and external records that lack the grant cast doubt on any reason.
        let is_unasked = matches!(reversal.progress.state(), DeliveryState::Delivered { at } if at > discarded)
            && reversal.progress.resend_reason().is_none();
        if is_unasked || self.effects.is_shown() {
            self.unexplained.get_or_insert((0, reversal.id)).0 += 1;
        }
    }

    /// C5: what is delivered was done once, what is known not to be done was not, and nothing was done more than once. A row of
    /// unknown outcome, one in flight, and one that an operator discarded may have been done.
    fn effects(&mut self, delivery: &Delivery) {
        let key = delivery.idempotency_key();
        let Some(times) = self.effects.times(&key) else {
            return;
        };
        let details = self.effects.details(&key).into_iter();
        for (field, reported, recorded) in details.flat_map(|details| details.against_delivery(delivery)) {
            self.violated(Violation::EffectValueDiffers {
                id: delivery.id,
                key: key.clone(),
                field,
                reported,
                recorded,
            });
        }
        let agrees = match (delivery.progress.state(), delivery.progress.doubt()) {
            _ if delivery.progress.is_credited() => times == 0,
            (&DeliveryState::Delivered { at }, _) => {
                let sent = delivery.progress.first_sent().unwrap_or(at);
                self.effects.is_once(&key, times, (sent, at))
            }
            (DeliveryState::Pending { .. } | DeliveryState::Dead { .. }, Doubt::NotDone) => times == 0,
            (DeliveryState::Pending { .. } | DeliveryState::Dead { .. }, Doubt::Unknown)
            | (DeliveryState::Leased { .. } | DeliveryState::Discarded { .. }, _) => times <= 1,
        };
        if !agrees {
            self.violated(Violation::EffectsDiffer {
                id: delivery.id,
                key,
                state: match delivery.progress.is_credited() {
                    true => "credited",
                    false => delivery.progress.state().name(),
                },
                times,
            });
        }
    }

    fn payment(&mut self, entry: &PaymentEntry) {
        self.report.payments += 1;
        if entry.attempt.is_active() && entry.active > 1 {
            self.violated(Violation::PaidTwice {
                order: entry.attempt.order.clone(),
                attempt: entry.attempt.attempt.clone(),
                active: entry.active,
            });
        }
        if entry.attempt.is_contradicted() {
            self.violated(Violation::PaymentContradicted {
                order: entry.attempt.order.clone(),
                attempt: entry.attempt.attempt.clone(),
            });
        }
        if entry.attempt.is_unresolved() && entry.attempt.started_at < self.now {
            let (id, status) = (&entry.attempt.attempt, entry.attempt.label(self.now));
            let age = self.now.seconds_since(entry.attempt.started_at);
            self.unresolved
                .note(format_args!("{id} is {status} after {age} s"));
        }
        if entry.attempt.is_unrecorded() {
            self.unrecorded.note(&entry.attempt.attempt);
        }
        let fence = &entry.attempt.fence;
        if !fence_holds(entry.fence.as_ref(), fence.token) {
            self.violated(Violation::PaymentFenceFell {
                attempt: entry.attempt.attempt.clone(),
                resource: fence.resource.clone(),
                token: fence.token,
            });
        }
        self.charges(&entry.attempt);
    }

    /// What is approved was charged once, and nothing else was. So of two charges for one order, one is found here, unless
    /// both attempts are approved.
    fn charges(&mut self, attempt: &PaymentAttempt) {
        let Some(times) = self.charges.times(attempt.attempt.as_str()) else {
            return;
        };
        let details = self.charges.details(attempt.attempt.as_str()).into_iter();
        for (field, reported, recorded) in details.flat_map(|details| details.against_payment(attempt)) {
            self.violated(Violation::ChargeValueDiffers {
                attempt: attempt.attempt.clone(),
                field,
                reported,
                recorded,
            });
        }
        let agrees = match &attempt.status {
            PaymentStatus::Approved(finding) => {
                let during = (attempt.started_at, finding.at);
                self.charges.is_once(attempt.attempt.as_str(), times, during)
            }
            PaymentStatus::Ready | PaymentStatus::Unknown(_) if times == 1 => {
                return self.violated(Violation::ChargeUnrecorded {
                    order: attempt.order.clone(),
                    attempt: attempt.attempt.clone(),
                    status: attempt.label(self.now),
                });
            }
            PaymentStatus::Failed(_) | PaymentStatus::Ready | PaymentStatus::Unknown(_) => times == 0,
        };
        if !agrees {
            self.violated(Violation::ChargesDiffer {
                order: attempt.order.clone(),
                attempt: attempt.attempt.clone(),
                status: attempt.label(self.now),
                times,
            });
        }
    }

    /// C2 and C3: an attempt that got a receipt gets the same receipt on a retry.
    fn attempt(&mut self, stored: &ArchivedAttempt, claim: Option<&Receipt>) {
        self.report.attempts += 1;
        let (attempt, body, answer) = (&stored.attempt, &stored.body, &stored.answer);
        let differs = |claim: &Receipt| claim.stored_item() != body.item || claim.amount() != body.amount;
        if claim.is_none() && answer.has_receipt() {
            self.violated(Violation::AttemptWithoutClaim {
                attempt: attempt.clone(),
                player: body.player,
                event: body.event.clone(),
            });
        } else if claim.is_some_and(differs) && *answer == ArchivedAnswer::Accepted {
            self.violated(Violation::AttemptDiffers {
                attempt: attempt.clone(),
                player: body.player,
                event: body.event.clone(),
            });
        }
    }

    pub(super) fn violated(&mut self, violation: Violation) {
        (self.found)(&violation);
        self.report.note(violation);
    }
}

/// F1: a fence is at least at every token that passed it, unless an operator reset it.
fn fence_holds(state: Option<&FenceState>, token: FenceToken) -> bool {
    state.is_some_and(|state| state.last_reset.is_some() || state.seen.is_some_and(|seen| seen >= token))
}
