//! Chooses a publisher's next request for a row, and interprets the response. It is pure: time and randomness are
//! arguments.
//!
//! If a row may have been applied, the publisher queries its status before it resends it. After the *horizon*, it only
//! queries: the target may have forgotten the idempotency key, and would apply the row twice. A query takes time, so
//! the horizon is checked again after it. Later still, the target may also have forgotten that it applied the row. Its
//! "not done" then proves nothing, and an operator must resolve the row.

use std::time::Duration;

use super::policy::PublishPolicy;
use crate::types::{DeliveryProgress, DeliveryState, Doubt, Note, UnixMillis, Verdict, counted};

/// Doublings past this change nothing: any cap is reached long before.
const DOUBLINGS_MAX: u32 = 30;
/// The longest backoff after rejected credentials, so that deliveries resume soon after they are corrected.
const UNAUTHORIZED_DELAY_MAX: Duration = Duration::from_secs(5);

/// What is to be done with a leased row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Plan {
    /// Send it: nothing of it was done.
    Send,
    /// Query the status. If the row was not applied, or that is unknown, send it under the same key.
    AskThenSend,
    /// Ask whether it was done, and send nothing.
    AskOnly,
    /// Give it up.
    GiveUp(Note),
}

/// The result of sending a delivery.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// Applied, now or earlier.
    Done,
    /// Not applied; a later try may succeed.
    Busy(Note),
    /// The target did not process the request. The give-up time does not start.
    Unreachable(Note),
    /// Not applied, and rejected permanently.
    Refused(Note),
    /// The request may have been applied: there was no response, or an inconclusive one.
    Unknown(Note),
}

/// An [`Answer`] with hints for the next try. Create one with `Reply::from(answer)`.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reply {
    /// The result of the request.
    pub answer: Answer,
    /// The minimum delay before the next try. It is cut short at the give-up time.
    pub retry_after: Option<Duration>,
    /// With [`Answer::Unreachable`]: the credentials were rejected. The try does not count, and many such tries slow the publisher.
    pub unauthorized: bool,
}

impl From<Answer> for Reply {
    fn from(answer: Answer) -> Self {
        Self {
            answer,
            retry_after: None,
            unauthorized: false,
        }
    }
}

/// The result of a status query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Status {
    /// The delivery was applied.
    Done,
    /// The delivery was not applied and is not in progress.
    NotDone,
    /// The query failed or was inconclusive.
    Unknown(Note),
}

/// When an answer came, and the chance of the next wait.
#[derive(Debug, Clone, Copy)]
pub(super) struct Moment {
    pub(super) now: UnixMillis,
    pub(super) random: u64,
}

/// What to do with a row that is leased at `at`.
pub(super) fn plan(row: &DeliveryProgress, at: UnixMillis, policy: &PublishPolicy) -> Plan {
    if row.doubt() == Doubt::NotDone || !policy.has_status {
        why_give_up(row, at, policy).map_or(Plan::Send, Plan::GiveUp)
    } else if policy.may_send(row, at) && row.tries() < policy.tries_max {
        Plan::AskThenSend
    } else {
        // Also when the last answer that counts is over: "done" always counts.
        Plan::AskOnly
    }
}

/// Whether a request that begins at `at` has ended before others may take the row.
pub(super) fn lease_lasts(row: &DeliveryProgress, at: UnixMillis, policy: &PublishPolicy) -> bool {
    matches!(row.state(), DeliveryState::Leased { until, .. } if at.after(policy.request_timeout) <= *until)
}

/// Why a row is given up rather than tried again, if it is.
fn why_give_up(row: &DeliveryProgress, at: UnixMillis, policy: &PublishPolicy) -> Option<Note> {
    let tries = row.tries();
    let may_learn = match policy.has_status {
        // As many questions as tries.
        true => policy.is_remembered(row, at) && tries < policy.tries_max.saturating_mul(2),
        false => policy.may_send(row, at) && tries < policy.tries_max,
    };
    let why = match row.doubt() {
        Doubt::NotDone if tries >= policy.tries_max => {
            format!("gave up after {}", counted(&tries.to_string(), "try", "tries"))
        }
        Doubt::NotDone if !policy.may_send(row, at) => {
            format!(
                "gave up after {:?}: the target did not accept it",
                policy.give_up_after
            )
        }
        Doubt::Unknown if !may_learn => "outcome unknown: check the target's records".to_owned(),
        Doubt::NotDone | Doubt::Unknown => return None,
    };
    Some(note_of(row, &why))
}

fn note_of(row: &DeliveryProgress, why: &str) -> Note {
    match row.note().as_str() {
        "" => Note::new(why),
        last => Note::new(format!("{why}; last: {last}")),
    }
}

/// The verdict on a row that was sent, with the target's hints applied.
pub(super) fn judge_reply(
    row: &DeliveryProgress,
    reply: Reply,
    moment: Moment,
    policy: &PublishPolicy,
) -> Verdict {
    let mut verdict = if reply.unauthorized
        && let Answer::Unreachable(note) = reply.answer
    {
        // The tries stay as they are, but each lease raises the epoch.
        let leases = u32::try_from(row.epoch()).unwrap_or(u32::MAX);
        let wait = delay(leases, moment.random, policy).min(UNAUTHORIZED_DELAY_MAX);
        let due = moment.now.after(wait);
        Verdict::Unheard { due, note }
    } else {
        judge_answer(row, reply.answer, moment, policy)
    };
    if let (Verdict::Again { due, .. } | Verdict::Unheard { due, .. }, Some(wait)) =
        (&mut verdict, reply.retry_after)
    {
        let horizon = row.first_sent().unwrap_or(moment.now).after(policy.give_up_after);
        *due = moment.now.after(wait).min(horizon).max(*due);
    }
    verdict
}

/// The verdict on a row that was sent. A try that surely did nothing says nothing of an earlier one whose outcome is
/// unknown.
pub(super) fn judge_answer(
    row: &DeliveryProgress,
    answer: Answer,
    moment: Moment,
    policy: &PublishPolicy,
) -> Verdict {
    let doubt = row.doubt();
    match answer {
        Answer::Done => Verdict::Delivered,
        Answer::Refused(note) => Verdict::Dead { doubt, note },
        Answer::Busy(note) => again(row, doubt, note, moment, policy),
        Answer::Unknown(note) => again(row, Doubt::Unknown, note, moment, policy),
        Answer::Unreachable(note) => {
            let next = DeliveryProgress {
                tries: row.tries().saturating_add(1),
                note: note.clone(),
                ..row.clone()
            };
            retry(&next, moment, policy, |due| Verdict::Unheard { due, note })
        }
    }
}

/// What follows the question before a row is sent again: a verdict, or `None` where it is to be sent now.
pub(super) fn judge_question(
    row: &DeliveryProgress,
    status: Status,
    moment: Moment,
    policy: &PublishPolicy,
) -> Option<Verdict> {
    let is_in_time = policy.may_send(row, moment.now) && lease_lasts(row, moment.now, policy);
    let why = match status {
        Status::Done => return Some(Verdict::Delivered),
        Status::NotDone | Status::Unknown(_) if is_in_time => return None,
        Status::NotDone => "the status query left no time to resend".into(),
        Status::Unknown(note) => note,
    };
    Some(again(row, Doubt::Unknown, why, moment, policy))
}

/// The verdict on a row that was only asked about.
pub(super) fn judge_status(
    row: &DeliveryProgress,
    status: Status,
    moment: Moment,
    policy: &PublishPolicy,
) -> Verdict {
    match status {
        Status::Done => Verdict::Delivered,
        Status::NotDone if policy.proves_not_done(row, moment.now) => Verdict::Dead {
            doubt: Doubt::NotDone,
            note: note_of(
                row,
                "the target confirms that it was not applied, and the give-up time has passed",
            ),
        },
        Status::NotDone => {
            let note = "the target does not know the key, but a request may be in flight or the key may have expired".into();
            again(row, Doubt::Unknown, note, moment, policy)
        }
        Status::Unknown(note) => again(row, Doubt::Unknown, note, moment, policy),
    }
}

/// Once more, unless there is nothing left to do.
fn again(
    row: &DeliveryProgress,
    doubt: Doubt,
    note: Note,
    moment: Moment,
    policy: &PublishPolicy,
) -> Verdict {
    let next = DeliveryProgress {
        tries: row.tries().saturating_add(1),
        doubt,
        first_sent: row.first_sent().or(Some(moment.now)),
        note: note.clone(),
        ..row.clone()
    };
    retry(&next, moment, policy, |due| Verdict::Again { due, doubt, note })
}

/// The verdict on a row that has failed once more: `at` its next due time, unless it is given up.
fn retry(
    next: &DeliveryProgress,
    moment: Moment,
    policy: &PublishPolicy,
    at: impl FnOnce(UnixMillis) -> Verdict,
) -> Verdict {
    let doubt = next.doubt();
    match why_give_up(next, moment.now, policy) {
        Some(note) => Verdict::Dead { doubt, note },
        None => at(moment.now.after(delay(next.tries(), moment.random, policy))),
    }
}

/// The wait after `failures` failures: anywhere between zero and its longest, as `random` has it.
///
/// Source: M. Brooker, "Exponential Backoff And Jitter" (2015), full jitter.
pub(super) fn delay(failures: u32, random: u64, policy: &PublishPolicy) -> Duration {
    let doublings = failures.saturating_sub(1).min(DOUBLINGS_MAX);
    let longest = policy
        .backoff_base
        .saturating_mul(1 << doublings)
        .min(policy.backoff_cap)
        .as_nanos();
    let nanos = u128::from(random)
        .checked_rem(longest.saturating_add(1))
        .unwrap_or(0);
    Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
}
