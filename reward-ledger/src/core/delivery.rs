//! The state transitions of an outbox row: `pending -> leased(owner, epoch, until) -> delivered | dead`.
//!
//! Each lease increments the row's epoch, and a verdict is accepted only with the epoch of its lease. Times come from
//! the ledger's wall clock. They determine when another publisher may lease the row, but never which verdict is
//! accepted.

use crate::types::{DeliveryProgress, DeliveryState, Doubt, Note, PublisherId, Reason, UnixMillis, Verdict};

/// A new row: due at once.
pub(crate) fn begin(at: UnixMillis) -> DeliveryProgress {
    DeliveryProgress {
        state: DeliveryState::Pending { due: at },
        epoch: 0,
        tries: 0,
        first_sent: None,
        doubt: Doubt::NotDone,
        note: Note::default(),
        resend_reason: None,
    }
}

/// A new row whose entry changes its balance in the same commit.
pub(crate) fn credited(at: UnixMillis) -> DeliveryProgress {
    DeliveryProgress {
        state: DeliveryState::Delivered { at },
        note: Note::new(DeliveryProgress::CREDITED),
        ..begin(at)
    }
}

/// A row whose entry is added to kept balances late. Those start from nothing, so it counts even if a target has applied it.
/// A discarded row does not, nor does the undelivered reversal of a discarded `grant`, nor a dead grant whose `reversal` was
/// discarded.
pub(crate) fn counted(
    row: &DeliveryProgress,
    grant: Option<&DeliveryProgress>,
    reversal: Option<&DeliveryProgress>,
    at: UnixMillis,
) -> DeliveryProgress {
    let is_discarded = |row: &DeliveryProgress| matches!(row.state, DeliveryState::Discarded { .. });
    if row.is_delivered() || is_discarded(row) {
        return row.clone();
    }
    let is_cancelled =
        grant.is_some_and(is_discarded) || (row.is_dead() && reversal.is_some_and(is_discarded));
    let (state, note) = match is_cancelled {
        true => (
            DeliveryState::Discarded { at },
            "not credited: its grant or reversal was discarded",
        ),
        false => (DeliveryState::Delivered { at }, DeliveryProgress::CREDITED),
    };
    DeliveryProgress {
        state,
        note: Note::new(note),
        doubt: Doubt::NotDone,
        ..row.clone()
    }
}

/// Whether a publisher has ever taken the row, or another wallet has applied it.
pub(crate) const fn was_sent(row: &DeliveryProgress) -> bool {
    row.is_delivered() || row.epoch > 0 || row.tries > 0
}

/// The note of a pruned row.
const PRUNED: &str = "pruned";

/// What remains of a row that was delivered no later than `by`.
pub(crate) fn pruned(by: UnixMillis) -> DeliveryProgress {
    DeliveryProgress {
        state: DeliveryState::Delivered { at: by },
        note: Note::new(PRUNED),
        ..begin(by)
    }
}

/// The inverse of [`pruned`]; `None` for any other row.
pub(crate) fn pruned_by(row: &DeliveryProgress) -> Option<UnixMillis> {
    let DeliveryState::Delivered { at } = row.state else {
        return None;
    };
    (row.tries == 0 && *row == pruned(at)).then_some(at)
}

/// When the row was delivered, if that was before `before` and it is not pruned yet. A row with an operator's reason is kept.
pub(crate) fn prunable(row: &DeliveryProgress, before: UnixMillis) -> Option<UnixMillis> {
    let DeliveryState::Delivered { at } = row.state else {
        return None;
    };
    (at < before && pruned_by(row).is_none() && row.resend_reason.is_none()).then_some(at)
}

/// When a publisher may take the row; `None` for one that is not to be delivered any more.
pub(crate) const fn due(row: &DeliveryProgress) -> Option<UnixMillis> {
    match row.state {
        DeliveryState::Pending { due } => Some(due),
        DeliveryState::Leased { until, .. } => Some(until),
        DeliveryState::Delivered { .. } | DeliveryState::Dead { .. } | DeliveryState::Discarded { .. } => {
            None
        }
    }
}

/// The row as leased to `owner`, or `None` if it is not due. A lease that ran out without a verdict counts as a try of
/// unknown outcome: its publisher may have sent it before it died.
pub(crate) fn lease(
    row: &DeliveryProgress,
    owner: &PublisherId,
    at: UnixMillis,
    until: UnixMillis,
) -> Option<DeliveryProgress> {
    if due(row)? > at {
        return None;
    }
    let before = match row.state {
        DeliveryState::Leased { since, .. } => sent(row, since, Doubt::Unknown),
        DeliveryState::Pending { .. }
        | DeliveryState::Delivered { .. }
        | DeliveryState::Dead { .. }
        | DeliveryState::Discarded { .. } => row.clone(),
    };
    Some(DeliveryProgress {
        state: DeliveryState::Leased {
            owner: owner.clone(),
            since: at,
            until,
        },
        epoch: row.epoch.saturating_add(1),
        ..before
    })
}

/// The row after a verdict, or `None` where the verdict is that of an earlier lease.
pub(crate) fn settle(
    row: &DeliveryProgress,
    epoch: u64,
    verdict: &Verdict,
    at: UnixMillis,
) -> Option<DeliveryProgress> {
    let DeliveryState::Leased { since, .. } = row.state else {
        return None;
    };
    if row.epoch != epoch {
        return None;
    }
    Some(match verdict {
        Verdict::Delivered => DeliveryProgress {
            state: DeliveryState::Delivered { at },
            note: Note::default(),
            ..sent(row, since, Doubt::NotDone)
        },
        Verdict::Again { due, doubt, note } => DeliveryProgress {
            state: DeliveryState::Pending { due: *due },
            note: note.clone(),
            ..sent(row, since, *doubt)
        },
        Verdict::Unheard { due, note } => DeliveryProgress {
            state: DeliveryState::Pending { due: *due },
            note: note.clone(),
            tries: row.tries.saturating_add(1),
            ..row.clone()
        },
        Verdict::Dead { doubt, note } => DeliveryProgress {
            state: DeliveryState::Dead { at },
            note: note.clone(),
            ..sent(row, since, *doubt)
        },
        Verdict::Released => DeliveryProgress {
            state: DeliveryState::Pending { due: at },
            ..row.clone()
        },
    })
}

/// The row after a try that does not count.
pub(crate) fn uncounted(before: &DeliveryProgress, after: DeliveryProgress) -> DeliveryProgress {
    DeliveryProgress {
        tries: before.tries,
        ..after
    }
}

/// Reopens a closed row for an operator's retry, and resets its tries. Returns `None` for any other row. The
/// row is due at once, but not before `front`, the due time of the player's first row, so that no other row
/// of the player is in flight when it is sent.
///
/// If the row was certainly not applied, its horizon restarts. Otherwise the target still forgets the key at
/// the original time. So without a `reason` the horizon still counts from the first send, and after it only
/// the status is queried. With a `reason` the horizon restarts, but the status is still queried first.
///
/// A delivered row needs a new reason, since a repeat may be a retry of the request. It is sent without a
/// status query: the target has already claimed once that it was applied. A credited row is never sent.
pub(crate) fn retry(
    row: &DeliveryProgress,
    at: UnixMillis,
    front: Option<UnixMillis>,
    reason: Option<&Reason>,
) -> Option<DeliveryProgress> {
    if row.is_credited() {
        return None;
    }
    let doubt = match row.state {
        DeliveryState::Dead { .. } | DeliveryState::Discarded { .. } => row.doubt,
        DeliveryState::Delivered { .. } if reason.is_some() && reason != row.resend_reason.as_ref() => {
            Doubt::NotDone
        }
        DeliveryState::Pending { .. } | DeliveryState::Leased { .. } | DeliveryState::Delivered { .. } => {
            return None;
        }
    };
    Some(DeliveryProgress {
        state: DeliveryState::Pending {
            due: front.map_or(at, |front| front.max(at)),
        },
        tries: 0,
        first_sent: match (doubt, reason) {
            (Doubt::NotDone, _) | (Doubt::Unknown, Some(_)) => None,
            (Doubt::Unknown, None) => row.first_sent,
        },
        doubt,
        resend_reason: reason.or(row.resend_reason.as_ref()).cloned(),
        ..row.clone()
    })
}

/// A row from an export made at `exported_at`. The source ledger may have delivered it since, so its status
/// is queried before it is sent. A delivered row is unchanged.
pub(crate) fn restored(row: &DeliveryProgress, exported_at: UnixMillis) -> DeliveryProgress {
    let row = match row.state {
        DeliveryState::Delivered { .. } => return row.clone(),
        DeliveryState::Leased { since, .. } => DeliveryProgress {
            state: DeliveryState::Pending { due: exported_at },
            ..sent(row, since, Doubt::Unknown)
        },
        DeliveryState::Pending { .. } | DeliveryState::Dead { .. } | DeliveryState::Discarded { .. } => {
            row.clone()
        }
    };
    DeliveryProgress {
        first_sent: row.first_sent.or(Some(exported_at)),
        doubt: Doubt::Unknown,
        ..row
    }
}

/// Whether a retry needs a reason: the operator who discarded the row may have applied it by hand.
pub(crate) const fn needs_reason(row: &DeliveryProgress) -> bool {
    matches!(row.state, DeliveryState::Discarded { .. })
}

/// Whether the row may have been applied, by the target or by hand.
pub(crate) const fn may_be_done(row: &DeliveryProgress) -> bool {
    match row.state {
        DeliveryState::Pending { .. } | DeliveryState::Dead { .. } => matches!(row.doubt, Doubt::Unknown),
        DeliveryState::Leased { .. } | DeliveryState::Delivered { .. } | DeliveryState::Discarded { .. } => {
            true
        }
    }
}

/// An undelivered row that a person gives up for good; `None` if it is in flight, delivered or already discarded.
pub(crate) fn discard(row: &DeliveryProgress, reason: &Reason, at: UnixMillis) -> Option<DeliveryProgress> {
    let row = match row.state {
        DeliveryState::Pending { .. } | DeliveryState::Dead { .. } => row.clone(),
        DeliveryState::Leased { since, until, .. } if until <= at => sent(row, since, Doubt::Unknown),
        DeliveryState::Leased { .. } | DeliveryState::Delivered { .. } | DeliveryState::Discarded { .. } => {
            return None;
        }
    };
    Some(DeliveryProgress {
        state: DeliveryState::Discarded { at },
        note: Note::new(reason.as_str()),
        ..row
    })
}

/// Counts a try that began at `since`. The target may know the key from the first try on.
fn sent(row: &DeliveryProgress, since: UnixMillis, doubt: Doubt) -> DeliveryProgress {
    DeliveryProgress {
        tries: row.tries.saturating_add(1),
        first_sent: row.first_sent.or(Some(since)),
        doubt,
        ..row.clone()
    }
}
