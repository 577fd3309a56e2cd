use lease_core::FenceToken;

use super::{Attempt, ClaimOutcome, ConflictSubject, Decision, Effects, Protection, Protections, View};
use crate::types::{Authority, Bundle, Claim, ClaimField, Receipt, SourceVoid};

/// Decides a claim. The order of the checks is the contract: the attempt first, then the fence, then the event key,
/// then voids and the source key, then the grant.
pub(crate) fn decide(view: &View, claim: &Claim, protections: Protections) -> Decision {
    if let Some(answered) = check_player(view, claim).or_else(|| check_attempt(view, claim)) {
        return answered;
    }
    if protections.are_with(Protection::Fencing)
        && let Some(stale) = check_fence(view, claim)
    {
        return stale;
    }
    if protections.are_with(Protection::UniqueEvent)
        && let Some(taken) = check_event(view, claim).or_else(|| check_spelling(view, claim))
    {
        return taken;
    }
    if let Some(voided) = check_void(view, claim) {
        return voided;
    }
    if let Some(field) = check_source(view, claim) {
        let (subject, fields) = (ConflictSubject::SourceKey, vec![field]);
        return unstored(view, claim, ClaimOutcome::Conflict { subject, fields });
    }
    let receipt = Receipt::issue(claim, view.next.claim_id, view.next.at);
    Decision {
        outcome: ClaimOutcome::Applied(receipt.clone()),
        effects: Effects {
            insert: Some(receipt.clone()),
            ..accepted_authority(view, claim, ClaimOutcome::Replayed(receipt))
        },
    }
}

/// Two players whose ids have the same key cannot both use one event id. Neither sees the other's receipt.
fn check_player(view: &View, claim: &Claim) -> Option<Decision> {
    let holder = view.applied.as_ref().map(Receipt::player);
    let holder = holder.or(view.void.as_ref().map(|void| void.player))?;
    (!holder.is(claim.player())).then(|| Decision {
        outcome: ClaimOutcome::Conflict {
            subject: ConflictSubject::Event,
            fields: vec![ClaimField::Player],
        },
        effects: Effects::default(),
    })
}

/// The same attempt with the same body gets its first answer again. With another body it is a conflict, whatever
/// its token. With the same body and another token it is a message that was delivered again: it goes on.
///
/// Nothing is written: the first answer stays, and a retry shows no new authority.
fn check_attempt(view: &View, claim: &Claim) -> Option<Decision> {
    let (body, first) = match &view.attempt {
        Attempt::Unknown => return None,
        Attempt::Bound(body) => (body, None),
        Attempt::Answered(body, first) => (body, Some(first)),
    };
    let mut fields = body.differences(&claim.body());
    if let Some(ClaimOutcome::Replayed(receipt)) = first {
        fields.extend(receipt.extras().contradicted_by(&claim.extras));
    }
    let outcome = if fields.is_empty() {
        first?.clone()
    } else if let Some(earlier) = view.earlier.clone()
        && body.player == claim.player().keyed()
        && body.event.of(claim.player()).canonical() == claim.event().canonical()
    {
        ClaimOutcome::SpellingConflict { earlier }
    } else {
        ClaimOutcome::Conflict {
            subject: ConflictSubject::Attempt,
            fields,
        }
    };
    Some(Decision {
        outcome,
        effects: Effects::default(),
    })
}

/// The higher token that makes `presented` stale. An equal one does not: the same holder writes more than once.
pub(crate) fn superseded_by(presented: FenceToken, seen: Option<FenceToken>) -> Option<FenceToken> {
    seen.filter(|&seen| presented < seen)
}

/// The refusal of a stale token binds the attempt, never the event, and does not touch the fence.
fn check_fence(view: &View, claim: &Claim) -> Option<Decision> {
    let presented = claim.token()?;
    let seen = superseded_by(presented, view.seen)?;
    let outcome = ClaimOutcome::Stale {
        presented,
        seen,
        applied: view.applied.clone(),
    };
    Some(Decision {
        effects: Effects {
            remember: Some(outcome.clone()),
            ..Effects::default()
        },
        outcome,
    })
}

/// A claim for an event that is already granted is replayed if it matches the grant, and conflicts otherwise.
/// Both have passed the fence check, so both raise the fence.
fn check_event(view: &View, claim: &Claim) -> Option<Decision> {
    let first = view.applied.as_ref()?;
    let fields: Vec<_> = [
        (first.stored_item() != claim.stored_item(), ClaimField::Item),
        (first.amount() != claim.amount(), ClaimField::Amount),
    ]
    .into_iter()
    .filter_map(|(differs, field)| differs.then_some(field))
    .chain(first.extras().contradicted_by(&claim.extras))
    .collect();
    let outcome = if fields.is_empty() {
        ClaimOutcome::Replayed(first.clone())
    } else {
        ClaimOutcome::Conflict {
            subject: ConflictSubject::Event,
            fields,
        }
    };
    Some(Decision {
        effects: accepted_authority(view, claim, outcome.clone()),
        outcome,
    })
}

/// The refusal is not stored, so that the caller can correct the id and keep its attempt id.
fn check_spelling(view: &View, claim: &Claim) -> Option<Decision> {
    let earlier = view.earlier.clone()?;
    Some(unstored(view, claim, ClaimOutcome::SpellingConflict { earlier }))
}

/// The purchase of a voided event must not pay under another id, so an unused source key that pays once becomes void too.
fn check_void(view: &View, claim: &Claim) -> Option<Decision> {
    let void = view.void.as_ref()?;
    let mut decision = unstored(view, claim, ClaimOutcome::Voided(void.clone()));
    if claim.extras.source_once && view.redeemer.is_none() {
        decision.effects.void_source = claim.extras.source_key.clone().map(|source_key| SourceVoid {
            source_key,
            recorded_at: view.next.at,
            reason: void.reason.clone(),
        });
    }
    Some(decision)
}

/// A source key pays one player. If this claim or the first grant has `source_once`, it also pays one event or bundle.
fn check_source(view: &View, claim: &Claim) -> Option<ClaimField> {
    if !view.redeemer?.is(claim.player()) {
        return Some(ClaimField::Player);
    }
    let first = view.redeemed.as_ref()?;
    let is_once = claim.extras.source_once || first.source_once();
    let is_same = Bundle::event_of(claim.event(), &claim.extras) == first.event().as_str();
    (is_once && !is_same).then_some(ClaimField::Event)
}

/// A refusal that follows from permanent rows, so that a retry gets it again without a stored answer.
fn unstored(view: &View, claim: &Claim, outcome: ClaimOutcome) -> Decision {
    Decision {
        effects: Effects {
            remember: None,
            ..accepted_authority(view, claim, outcome.clone())
        },
        outcome,
    }
}

/// The effects of an answer to a claim whose authority is good: its token becomes the highest seen.
fn accepted_authority(view: &View, claim: &Claim, remember: ClaimOutcome) -> Effects {
    let raise = match claim.authority() {
        Authority::Fenced(fence) if view.seen.is_none_or(|seen| seen < fence.token) => Some(fence.clone()),
        Authority::Fenced(_) | Authority::Unfenced => None,
    };
    Effects {
        raise,
        remember: Some(remember),
        ..Effects::default()
    }
}
