//! The calls of [`Rewards`](crate::Rewards), with the results that the SQL functions give.

use std::collections::BTreeMap;

use super::Transaction;
use super::balances::out_of_range;
use super::read::{
    find_receipt, join_reversal, listed_outbox_row, read_parts, read_receipt, read_reversal,
    read_source_void, read_void,
};
use crate::core::spend::{self, Balances, Refusal};
use crate::core::{BatchOutcome, ClaimOutcome, ConflictSubject, Effects, VoidOutcome, VoidRefusal};
use crate::error::StorageFailure;
use crate::event_id::RewardEventId;
use crate::reward_error::RewardError;
use crate::store::embedded::rows::Rows as _;
use crate::store::schema::{Key, Range, Row, Tables as _};
use crate::store::{BatchRequest, Decided};
use crate::types::missing_value::check_complete;
use crate::types::{
    Amounts, Bundle, Claim, ClaimId, Item, OrderedCost, Owed, PlayerId, Reason, Receipt, RefundOutcome,
    Reversal, RewardDelivery, RewardOutcome, RewardRecord, RewardResult, SourceVoid, Void, VoidResult,
};

type Answer<T> = Result<Decided<T>, StorageFailure>;

impl Transaction<'_> {
    pub(crate) fn apply_reward(&mut self, request: &BatchRequest) -> Answer<RewardResult> {
        self.check_writable()?;
        match request.claims.first().filter(|first| first.is_cost()) {
            Some(first) => match &first.extras.ordered_cost {
                Some(cost) => self.spend_in_order(first, cost, request),
                None => self.spend(first, request),
            },
            None => self.grant(request),
        }
    }

    fn grant(&mut self, request: &BatchRequest) -> Answer<RewardResult> {
        let outcome = self.claim_all(request, Effects::of_anonymous_attempt)?;
        // The refusal has rolled back the void of the source key.
        for claim in outcome.first_voided_of_each_key(&request.claims) {
            let _voided = self.claim(&claim, request.at)?;
        }
        let outcomes = match outcome {
            BatchOutcome::Accepted(outcomes) => outcomes,
            BatchOutcome::Refused(refused) => {
                return Ok(match refused.first().map(|first| &first.outcome) {
                    Some(ClaimOutcome::Voided(_)) | None => {
                        Ok(result_of(request, RewardOutcome::Voided, None))
                    }
                    Some(outcome) => Err(claim_refusal(outcome)),
                });
            }
        };
        let claim_id = outcomes
            .first()
            .and_then(ClaimOutcome::receipt)
            .map(Receipt::claim_id);
        if outcomes.iter().all(|it| it.reversal().is_some()) {
            return Ok(Ok(result_of(request, RewardOutcome::Voided, claim_id)));
        }
        if outcomes.iter().all(|it| matches!(it, ClaimOutcome::Replayed(_))) {
            return Ok(Ok(result_of(request, RewardOutcome::Replayed, claim_id)));
        }
        let credited = request.claims.iter().filter(|_| self.keeps_balances);
        Ok(Ok(RewardResult {
            delivery: Some(RewardDelivery::of(&self.first_progress(request.at))),
            balances: amounts(self.balances(credited.map(|it| (it.player(), it.item())))?),
            ..result_of(request, RewardOutcome::Applied, claim_id)
        }))
    }

    fn spend(&mut self, first: &Claim, request: &BatchRequest) -> Answer<RewardResult> {
        if !self.keeps_balances {
            return Ok(Err(no_balances()));
        }
        self.check_player(first.player())?;
        let first_id = self.last_number().next();
        let mut entries = Vec::new();
        for (id, claim) in (first_id.get()..).zip(&request.claims) {
            let mut view = self.view(claim, request.at)?;
            view.next.claim_id = ClaimId::new(id);
            entries.push((claim, view));
        }
        let earlier = read_receipt(&self.rows, first.player(), first.event())?;
        let reversal = earlier
            .as_ref()
            .map_or(Ok(None), |it| read_reversal(&self.rows, it))?;
        let balances = self.balances(request.claims.iter().map(|it| (it.player(), it.item())))?;
        let spent = match spend::decide(&entries, reversal.as_ref().map(|it| &it.reason), &balances) {
            Ok(spent) => spent,
            Err(refusal) => return Ok(Err(spend_refusal(first.event(), refusal))),
        };

        for (claim, effects) in request.claims.iter().zip(spent.effects) {
            self.write(claim, &effects.of_anonymous_attempt(), request.at)?;
        }
        Ok(Ok(match earlier {
            Some(earlier) => result_of(request, RewardOutcome::Replayed, Some(earlier.claim_id())),
            None => RewardResult {
                delivery: Some(RewardDelivery::Wallet),
                balances: amounts(spent.balances),
                ..result_of(request, RewardOutcome::Applied, Some(first_id))
            },
        }))
    }

    /// Splits the cost, and then spends as usual.
    fn spend_in_order(
        &mut self,
        first: &Claim,
        cost: &OrderedCost,
        request: &BatchRequest,
    ) -> Answer<RewardResult> {
        let player = first.player();
        if !self.keeps_balances {
            return Ok(Err(no_balances()));
        }
        let split = match read_receipt(&self.rows, player, first.event())? {
            Some(earlier) => spend::split_again(cost, &self.bundle(&earlier)?),
            None => spend::split(cost, &self.balances(cost.from.iter().map(|item| (player, item)))?),
        };
        let bought = request.claims.iter().filter(|claim| !claim.is_cost());
        let bought = Vec::from_iter(bought.map(|claim| (claim.item.clone(), claim.amount)));
        let mut template = first.clone();
        template.extras.ordered_cost = None;
        let claims = match spend::entries(&template, &split, &bought) {
            Ok(bundle) => bundle.claims().to_vec(),
            Err(invalid) => return Ok(Err(invalid.into())),
        };
        let result = self.spend(&template, &BatchRequest { claims, ..*request })?;
        let split = split
            .into_iter()
            .map(|(item, share)| (item.to_string(), share.get()));
        Ok(result.map(|result| RewardResult {
            split: split.collect(),
            ..result
        }))
    }

    pub(crate) fn refund_event(&mut self, void: &Void) -> Answer<VoidResult> {
        let before = self.last_number();
        Ok(match self.void(void)? {
            VoidOutcome::Voided(_) | VoidOutcome::Replayed(_) => Ok(VoidResult::default()),
            VoidOutcome::Reversed(reversals) => Ok(self.void_result(&reversals, before)?),
            VoidOutcome::Refused(refusal @ VoidRefusal::OtherPlayer(_)) => Err(RewardError::invalid(refusal)),
            VoidOutcome::Refused(refusal) => Err(RewardError::Conflict {
                subject: ConflictSubject::Event,
                problem: refusal.to_string(),
            }),
        })
    }

    pub(crate) fn refund_source(&mut self, void: &SourceVoid, grants: &[Receipt]) -> Answer<VoidResult> {
        let before = self.last_number();
        let reversals = self.void_source(void, grants)?.reversals;
        self.void_result(&reversals, before).map(Ok)
    }

    /// The reversals with ids after `before` are this call's.
    fn void_result(&self, reversals: &[Reversal], before: ClaimId) -> Result<VoidResult, StorageFailure> {
        let mut claims = Vec::new();
        for reversal in reversals {
            claims.extend(read_receipt(&self.rows, reversal.player, &reversal.event)?);
        }
        let debts = self.debts(&claims)?;
        let ids = reversals.iter().map(|it| it.id).chain(debts.keys().copied());
        let least = self.least_delivery(ids)?;
        let mut oldest_first = Vec::from_iter(reversals);
        oldest_first.sort_by_key(|it| it.claim_id);
        let mut result = VoidResult {
            was_granted: least.is_some(),
            player: oldest_first.first().map(|it| it.player.to_string()),
            event: oldest_first.first().map(|it| it.event.to_string()),
            delivery: least.map(as_refund),
            owed: owed(&debts),
            problem: debts.values().next().map(|it| it.problem.to_string()),
            ..VoidResult::default()
        };
        for reversal in oldest_first.iter().filter(|it| it.id > before) {
            result.outcome = RefundOutcome::Reversed;
            result.reversals += 1;
            let Some(entry) = read_receipt(&self.rows, reversal.player, &reversal.event)? else {
                continue;
            };
            let event = Bundle::event_of(entry.event(), entry.extras()).to_owned();
            if result.events.last() != Some(&event) {
                result.events.push(event);
            }
            if self.keeps_balances {
                let balance = self.balance_of(entry.player(), entry.item())?;
                result.balances.insert(entry.item().to_string(), balance);
            }
        }
        Ok(result)
    }

    /// Only reports the refunds of these claims. Kept balances reject one only if it overflows, which is left to an operator.
    pub(crate) fn retry_owed(&self, claims: &[Receipt]) -> Answer<VoidResult> {
        if !self.keeps_balances {
            let problem =
                "this ledger has no wallet; retry the dead letter with reward-ledger outbox retry".to_owned();
            return Ok(Err(RewardError::NoBalances { problem }));
        }
        let mut ids = Vec::new();
        for claim in claims {
            ids.extend(read_reversal(&self.rows, claim)?.map(|it| it.id));
            ids.extend(read_parts(&self.rows, claim)?.iter().map(Receipt::claim_id));
        }
        let debts = self.debts(claims)?;
        Ok(Ok(VoidResult {
            outcome: RefundOutcome::Retried,
            was_granted: !claims.is_empty(),
            player: claims.first().map(|it| it.player().to_string()),
            event: claims.first().map(|it| it.event().to_string()),
            delivery: self.least_delivery(ids.into_iter())?.map(as_refund),
            owed: owed(&debts),
            problem: debts.values().next().map(|it| it.problem.to_string()),
            ..VoidResult::default()
        }))
    }

    /// The claims of an event, in any spelling.
    pub(crate) fn entries(
        &self,
        player: PlayerId,
        event: &RewardEventId,
    ) -> Result<Vec<Receipt>, StorageFailure> {
        match find_receipt(&self.rows, player, event)? {
            Some(first) if !first.extras().is_later_item() => self.bundle(&first),
            found => Ok(Vec::from_iter(found)),
        }
    }

    /// The record of a source key's first grant.
    pub(crate) fn purchase(&self, source_key: &str) -> Answer<Option<RewardRecord>> {
        if let Some(first) = self.first_grant(source_key)? {
            return self.reward(first.player(), first.event());
        }
        if let Err(invalid) = check_complete("the source key", source_key) {
            return Ok(Err(invalid.into()));
        }
        let void = read_source_void(&self.rows, source_key)?;
        Ok(Ok(void.map(|void| void_record(&void.reason))))
    }

    pub(crate) fn reward(&self, player: PlayerId, event: &RewardEventId) -> Answer<Option<RewardRecord>> {
        let entries = self.entries(player, event)?;
        let Some(first) = entries.first() else {
            if let Err(invalid) = check_complete("the event id", event.as_str()) {
                return Ok(Err(invalid.into()));
            }
            let void = read_void(&self.rows, player, event)?.filter(|void| void.player.is(player));
            return Ok(Ok(void.map(|void| void_record(&void.reason))));
        };
        let (mut reversals, mut refunded) = (Vec::new(), Amounts::new());
        for entry in &entries {
            if let Some(reversal) = join_reversal(&self.rows, entry)? {
                reversals.push(reversal);
                continue;
            }
            for part in read_parts(&self.rows, entry)? {
                let sum = refunded.entry(part.item().to_string()).or_default();
                *sum = sum.saturating_add(part.amount().get());
            }
        }
        let debts = self.debts(&entries)?;
        let ids = entries
            .iter()
            .map(Receipt::claim_id)
            .chain(reversals.iter().map(|it| it.id))
            .chain(debts.keys().copied());
        let mut record = RewardRecord {
            voided: reversals.len() == entries.len(),
            player: Some(first.player().to_string()),
            event: Some(first.event().to_string()),
            claim_id: Some(first.claim_id()),
            source_key: first.source_key().map(str::to_owned),
            metadata: first.metadata().clone(),
            granted_at: Some(first.recorded_at()),
            delivery: self.least_delivery(ids)?,
            reason: reversals.iter().map(|it| it.reason.to_string()).min(),
            owed: owed(&debts),
            refunded,
            ..RewardRecord::default()
        };
        for entry in entries {
            record.add_entry(entry.item().to_string(), entry.signed_amount());
        }
        Ok(Ok(Some(record)))
    }

    pub(crate) fn balance(&self, player: PlayerId, item: &Item) -> Answer<i64> {
        match self.keeps_balances {
            true => self.balance_of(player, item).map(Ok),
            false => Ok(Err(no_balances())),
        }
    }

    pub(crate) fn all_balances(&self, player: PlayerId) -> Answer<Amounts> {
        if !self.keeps_balances {
            return Ok(Err(no_balances()));
        }
        let (wanted, mut balances) = (player.canonical().to_string(), Amounts::new());
        for row in self
            .rows
            .scan(&Range::Balances(Some(player.key())), None, usize::MAX)?
        {
            let Row::Balance(_, owner, item, balance) = row else {
                return Err(row.unreadable());
            };
            if owner == wanted {
                balances.insert(item, balance.amount);
            }
        }
        Ok(Ok(balances))
    }

    /// The reversals and parts of these claims that are dead letters. Only an import brings such a part.
    fn debts(&self, claims: &[Receipt]) -> Result<BTreeMap<ClaimId, Owed>, StorageFailure> {
        let mut debts = BTreeMap::new();
        for claim in claims {
            if let Some(reversal) = join_reversal(&self.rows, claim)? {
                debts.extend(reversal.owed.map(|owed| (reversal.id, *owed)));
            }
            for part in read_parts(&self.rows, claim)? {
                let row = self.rows.outbox(part.claim_id())?;
                let owed = |problem| Owed {
                    item: part.item().clone(),
                    amount: part.amount(),
                    problem,
                };
                let problem = row.and_then(|row| row.progress().owed_because(None));
                debts.extend(problem.map(|problem| (part.claim_id(), owed(problem))));
            }
        }
        Ok(debts)
    }

    /// The delivery of the entry that is furthest from being applied.
    fn least_delivery(
        &self,
        ids: impl Iterator<Item = ClaimId>,
    ) -> Result<Option<RewardDelivery>, StorageFailure> {
        let rows = ids.map(|id| listed_outbox_row(&self.rows, &Key::Outbox(id)));
        let rows = rows.collect::<Result<Vec<_>, _>>()?;
        Ok(rows
            .iter()
            .map(|(_, row)| RewardDelivery::of(&row.progress()))
            .min())
    }
}

fn result_of(request: &BatchRequest, outcome: RewardOutcome, claim_id: Option<ClaimId>) -> RewardResult {
    RewardResult {
        outcome,
        claim_id,
        delivery: None,
        balances: Amounts::new(),
        fenced: request.claims.iter().any(|claim| claim.token().is_some()),
        split: Amounts::new(),
    }
}

/// How the result of a refund reports its entries' delivery.
const fn as_refund(delivery: RewardDelivery) -> RewardDelivery {
    match delivery {
        RewardDelivery::DeadLetter | RewardDelivery::Discarded => RewardDelivery::DeadLetter,
        RewardDelivery::Outbox | RewardDelivery::Delivered => RewardDelivery::Outbox,
        RewardDelivery::Wallet => RewardDelivery::Wallet,
    }
}

fn void_record(reason: &Reason) -> RewardRecord {
    RewardRecord {
        voided: true,
        reason: Some(reason.to_string()),
        ..RewardRecord::default()
    }
}

fn amounts(balances: Balances) -> Amounts {
    balances
        .into_iter()
        .map(|(item, amount)| (item.to_string(), amount))
        .collect()
}

fn owed(debts: &BTreeMap<ClaimId, Owed>) -> Amounts {
    let mut sums = Amounts::new();
    for owed in debts.values() {
        let sum = sums.entry(owed.item.to_string()).or_default();
        *sum = sum.saturating_add(owed.amount.get());
    }
    sums
}

pub(super) fn claim_refusal(outcome: &ClaimOutcome) -> RewardError {
    let problem = outcome.to_string();
    match *outcome {
        ClaimOutcome::Stale { .. } => RewardError::StaleToken {
            problem: format!("{problem}; the lease has had a newer holder, so acquire it again"),
        },
        ClaimOutcome::Conflict { subject, .. } => RewardError::Conflict { subject, problem },
        ClaimOutcome::SpellingConflict { .. } => RewardError::Conflict {
            subject: ConflictSubject::Event,
            problem,
        },
        ClaimOutcome::Voided(_) => RewardError::Voided { problem },
        ClaimOutcome::Rejected { .. } => RewardError::Rejected { problem },
        ClaimOutcome::Applied(_) | ClaimOutcome::Replayed(_) => unreachable!("the claim was refused"),
    }
}

fn spend_refusal(event: &RewardEventId, refusal: Refusal) -> RewardError {
    match refusal {
        Refusal::Entry(outcome) => claim_refusal(&outcome),
        Refusal::Voided(reason) => RewardError::Voided {
            problem: format!("the event {event} was voided: {reason}"),
        },
        Refusal::Insufficient(item) => RewardError::InsufficientBalance {
            item: item.to_string(),
        },
        Refusal::Overflow(item) => RewardError::Rejected {
            problem: out_of_range(&item),
        },
    }
}

fn no_balances() -> RewardError {
    let problem = "this ledger keeps no balances; call Ledger::keep_balances \
         or run serve --keep-balances"
        .to_owned();
    RewardError::NoBalances { problem }
}
