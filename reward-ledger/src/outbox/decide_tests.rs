//! The publisher's decisions, against truthful targets that lose responses and forget keys.

use std::time::Duration;

use proptest::prelude::*;

use super::decide::{Answer, Moment, Plan, Status, delay, judge_answer, judge_question, judge_status, plan};
use super::policy::PublishPolicy;
use crate::core::delivery;
use crate::types::{DeliveryProgress, DeliveryState, Doubt, PublisherId, UnixMillis, Verdict};

const TRIES_MAX: u32 = 4;
const WINDOW_MS: u64 = 10_000;
const GIVE_UP_MS: u64 = 4_000;
const TIMEOUT_MS: u64 = 1_000;
const LEASE_MS: u64 = 3_000;
/// Until then its "not done" counts: the window, less what clocks may be wrong by.
const TELLS_UNTIL_MS: u64 = WINDOW_MS - CLOCKS_MS - WINDOW_MS / 1_000;
const CLOCKS_MS: u64 = 100;
/// How long after its time is over a request may still arrive outside.
const LATE_MS: u64 = 1_500;

fn policy() -> PublishPolicy {
    PublishPolicy::builder(Duration::from_millis(WINDOW_MS))
        .tries_max(TRIES_MAX)
        .give_up_after(Duration::from_millis(GIVE_UP_MS))
        .request_timeout(Duration::from_millis(TIMEOUT_MS))
        .lease_for(Duration::from_millis(LEASE_MS))
        .clocks_within(Duration::from_millis(CLOCKS_MS))
        .backoff(Duration::from_millis(100), Duration::from_millis(5_000))
        .build()
        .unwrap()
}

fn at(millis: u64) -> UnixMillis {
    UnixMillis::new(millis)
}

fn row(doubt: Doubt, tries: u32, first_sent: Option<u64>) -> DeliveryProgress {
    DeliveryProgress {
        tries,
        doubt,
        first_sent: first_sent.map(at),
        ..delivery::begin(at(0))
    }
}

fn leased(row: &DeliveryProgress, since: u64) -> DeliveryProgress {
    delivery::lease(row, &PublisherId::new("p"), at(since), at(since + LEASE_MS)).unwrap()
}

fn moment(now: u64) -> Moment {
    let random = 0;
    Moment { now: at(now), random }
}

#[test]
fn a_policy_that_outlives_the_targets_idempotency_window_is_refused() {
    let window = Duration::from_secs(60);
    let late = PublishPolicy::builder(window)
        .give_up_after(window)
        .build()
        .unwrap_err();
    assert!(late.to_string().contains("66.06s after the first"), "{late}");
    // With its own time and the clocks' error a last request of 5 s ends after the window, or just within it.
    let last_at = |millis| PublishPolicy::builder(window).give_up_after(Duration::from_millis(millis));
    assert!(last_at(53_941).build().is_err());
    assert!(last_at(53_940).build().is_ok());
    assert!(
        PublishPolicy::builder(window)
            .lease_for(Duration::from_secs(14))
            .build()
            .is_err()
    );
    assert!(PublishPolicy::builder(window).tries_max(0).build().is_err());
    assert!(
        PublishPolicy::builder(window)
            .rows_in_flight_max(0)
            .build()
            .is_err()
    );
    assert!(PublishPolicy::builder(window).build().is_ok());
}

#[test]
fn a_row_is_sent_asked_about_or_given_up_by_what_is_known_of_it() {
    let policy = policy();
    let late = GIVE_UP_MS + 100;
    for (row, now, expected) in [
        (row(Doubt::NotDone, 0, None), late, "send"),
        (row(Doubt::NotDone, 3, Some(100)), 200, "send"),
        (row(Doubt::NotDone, 4, Some(100)), 200, "give up"),
        (row(Doubt::NotDone, 1, Some(100)), late, "give up"),
        (row(Doubt::Unknown, 1, Some(100)), 200, "ask then send"),
        (row(Doubt::Unknown, 1, Some(100)), late, "ask only"),
        (row(Doubt::Unknown, 4, Some(100)), 200, "ask only"),
        (row(Doubt::Unknown, 8, Some(100)), 200, "ask only"),
        (row(Doubt::Unknown, 1, Some(100)), 10 * WINDOW_MS, "ask only"),
    ] {
        let name = match plan(&row, at(now), &policy) {
            Plan::Send => "send",
            Plan::AskThenSend => "ask then send",
            Plan::AskOnly => "ask only",
            Plan::GiveUp(note) => {
                assert!(!note.as_str().is_empty());
                "give up"
            }
        };
        assert_eq!(name, expected, "{row:?} at {now}");
    }
}

#[test]
fn waits_double_up_to_their_longest_and_are_drawn_below_it() {
    let policy = policy();
    for (failures, longest_ms) in [(1, 100), (2, 200), (3, 400), (7, 5_000), (u32::MAX, 5_000)] {
        let longest = Duration::from_millis(longest_ms);
        let nanos = u64::try_from(longest.as_nanos()).unwrap();
        assert_eq!(delay(failures, nanos, &policy), longest);
        assert_eq!(delay(failures, nanos + 1, &policy), Duration::ZERO);
        assert!(delay(failures, 0x1234_5678_9abc_def0, &policy) <= longest);
    }
}

/// The question took until the horizon was over, or the lease nearly so: the work is not asked for any more.
#[test]
fn behind_a_slow_question_nothing_is_sent_past_the_horizon() {
    let policy = policy();
    let row = leased(&row(Doubt::Unknown, 1, Some(0)), GIVE_UP_MS - 1);
    assert_eq!(plan(&row, at(GIVE_UP_MS - 1), &policy), Plan::AskThenSend);
    for status in [Status::NotDone, Status::Unknown("no answer in time".into())] {
        let verdict = |now| judge_question(&row, status.clone(), moment(now), &policy);
        assert_eq!(verdict(GIVE_UP_MS - 1), None, "it is sent");
        for now in [GIVE_UP_MS, TELLS_UNTIL_MS - 1] {
            let verdict = verdict(now);
            let is_asked_again = matches!(
                verdict,
                Some(Verdict::Again {
                    doubt: Doubt::Unknown,
                    ..
                })
            );
            assert!(is_asked_again, "{status:?} at {now}: {verdict:?}");
        }
    }
    let early = leased(&row_in_doubt(), 100);
    let verdict = |now| judge_question(&early, Status::NotDone, moment(now), &policy);
    assert_eq!(verdict(100 + LEASE_MS - TIMEOUT_MS), None);
    assert!(
        verdict(101 + LEASE_MS - TIMEOUT_MS).is_some(),
        "others may take it soon"
    );
}

fn row_in_doubt() -> DeliveryProgress {
    row(Doubt::Unknown, 1, Some(100))
}

/// "Not done" is a proof once nothing can be in flight, and for as long as the target remembers what it did.
#[test]
fn not_done_is_trusted_only_from_a_target_that_would_know() {
    let policy = policy();
    let row = row(Doubt::Unknown, 1, Some(0));
    let verdict = |now| judge_status(&row, Status::NotDone, moment(now), &policy);
    let doubt = |now| match verdict(now) {
        Verdict::Again { doubt, .. } => (doubt, "again"),
        Verdict::Dead { doubt, .. } => (doubt, "dead"),
        other @ (Verdict::Delivered | Verdict::Unheard { .. } | Verdict::Released) => panic!("{other:?}"),
    };
    assert_eq!(doubt(GIVE_UP_MS), (Doubt::Unknown, "again"));
    assert_eq!(doubt(GIVE_UP_MS + LEASE_MS - 1), (Doubt::Unknown, "again"));
    assert_eq!(doubt(GIVE_UP_MS + LEASE_MS), (Doubt::NotDone, "dead"));
    assert_eq!(doubt(TELLS_UNTIL_MS - 1), (Doubt::NotDone, "dead"));
    assert_eq!(doubt(TELLS_UNTIL_MS), (Doubt::Unknown, "dead"));
    assert_eq!(doubt(10 * WINDOW_MS), (Doubt::Unknown, "dead"));
    assert_eq!(
        judge_status(&row, Status::Done, moment(10 * WINDOW_MS), &policy),
        Verdict::Delivered
    );
}

/// An unreachable target receives nothing, so the horizon never starts and the row is never given up.
#[test]
fn a_row_that_never_reached_the_target_is_retried_indefinitely() {
    let policy = PublishPolicy::builder(Duration::from_millis(WINDOW_MS))
        .request_timeout(Duration::from_millis(TIMEOUT_MS))
        .build()
        .unwrap();
    let mut row = delivery::begin(at(0));
    for day in 1..100 {
        let now = day * 86_400_000;
        row = leased(&row, now);
        assert_eq!(plan(&row, at(now), &policy), Plan::Send);
        let verdict = judge_answer(&row, Answer::Unreachable("no way".into()), moment(now), &policy);
        row = delivery::settle(&row, row.epoch(), &verdict, at(now)).unwrap();
        assert!(row.state().is_open() && row.first_sent().is_none(), "{row:?}");
    }
    assert_eq!(row.tries(), 99);
}

/// How the target handles a request, and which reply the publisher receives.
#[derive(Debug, Clone, Copy)]
enum Outside {
    Well,
    LosesAnswer,
    /// The request arrives after the publisher has given it up.
    Late,
    Silent,
    Unreachable,
    Busy,
    Refuses,
}

#[derive(Debug, Clone, Copy)]
struct Round {
    outside: Outside,
    answers_status: u8,
    /// How long the question takes.
    asks_ms: u64,
    wait_ms: u64,
    random: u64,
    /// The publisher dies after its request, before its verdict.
    dies: u8,
}

fn rounds() -> impl Strategy<Value = Vec<Round>> {
    let outside = prop_oneof![
        2 => Just(Outside::LosesAnswer),
        2 => Just(Outside::Late),
        2 => Just(Outside::Silent),
        2 => Just(Outside::Busy),
        1 => Just(Outside::Unreachable),
        1 => Just(Outside::Well),
        1 => Just(Outside::Refuses),
    ];
    let wait = prop_oneof![4 => 0_u64..4_000, 1 => 0..2 * WINDOW_MS];
    let round = (outside, 0_u8..3, 0..=TIMEOUT_MS, wait, any::<u64>(), 0_u8..6).prop_map(
        |(outside, answers_status, asks_ms, wait_ms, random, dies)| Round {
            outside,
            answers_status,
            asks_ms,
            wait_ms,
            random,
            dies,
        },
    );
    prop::collection::vec(round, 1..40)
}

/// A downstream service that remembers a key for [`WINDOW_MS`]. After that it reports the key as not done, and applies it again.
#[derive(Debug, Default)]
struct Server {
    done_at: Vec<u64>,
    /// Requests that are still on their way.
    arriving: Vec<u64>,
}

impl Server {
    fn remembers(&self, now: u64) -> bool {
        self.done_at.last().is_some_and(|done| now < done + WINDOW_MS)
    }

    fn work(&mut self, now: u64) {
        if !self.remembers(now) {
            self.done_at.push(now);
        }
    }

    /// Whatever has arrived by now is done.
    fn catch_up(&mut self, now: u64) {
        let arrived: Vec<u64> = self.arriving.extract_if(.., |arrives| *arrives <= now).collect();
        arrived.into_iter().for_each(|at| self.work(at));
    }

    fn request(&mut self, now: u64, outside: Outside) -> Answer {
        match outside {
            Outside::Busy => Answer::Busy("busy".into()),
            Outside::Refuses => Answer::Refused("no".into()),
            Outside::Silent => Answer::Unknown("silent".into()),
            Outside::Unreachable => Answer::Unreachable("no way".into()),
            Outside::Late => {
                self.arriving.push(now + TIMEOUT_MS + LATE_MS);
                Answer::Unknown("late".into())
            }
            Outside::LosesAnswer => {
                self.work(now);
                Answer::Unknown("lost".into())
            }
            Outside::Well => {
                self.work(now);
                Answer::Done
            }
        }
    }

    fn status(&self, now: u64, answers: u8) -> Status {
        match (answers, self.remembers(now)) {
            (0, _) => Status::Unknown("no status".into()),
            (_, true) => Status::Done,
            (_, false) => Status::NotDone,
        }
    }
}

proptest! {
    /// Whatever the target does, whenever publishers die, and however late an operator retries a dead letter
    /// without a reason, a row is applied at most once. A row marked delivered was applied, and one marked
    /// not done was not.
    #[test]
    fn a_row_is_done_once_and_its_end_is_the_truth(rounds in rounds()) {
        let policy = policy();
        let mut server = Server::default();
        let mut row = delivery::begin(at(0));
        let mut now = 0;
        for round in rounds {
            now += round.wait_ms;
            server.catch_up(now);
            if let Some(again) = delivery::retry(&row, at(now), None, None) {
                row = again;
            }
            let until = at(now + LEASE_MS);
            let Some(leased) = delivery::lease(&row, &PublisherId::new("p"), at(now), until) else {
                continue;
            };
            row = leased;
            let verdict = carry_out(&row, &mut server, &mut now, round, &policy);
            if round.dies == 0 {
                continue;
            }
            row = delivery::settle(&row, row.epoch(), &verdict, at(now)).unwrap();
            if matches!(row.state(), DeliveryState::Delivered { .. }) {
                prop_assert_eq!(server.done_at.len(), 1);
                break;
            }
            if matches!(row.state(), DeliveryState::Dead { .. }) && row.doubt() == Doubt::NotDone {
                prop_assert!(server.done_at.is_empty() && server.arriving.is_empty(), "{row:?}");
            }
        }
        server.catch_up(u64::MAX);
        prop_assert!(server.done_at.len() <= 1, "done at {:?}, {row:?}", server.done_at);
    }
}

/// As a publisher does it.
fn carry_out(
    row: &DeliveryProgress,
    server: &mut Server,
    now: &mut u64,
    round: Round,
    policy: &PublishPolicy,
) -> Verdict {
    let mut ask = |now: &mut u64| {
        *now += round.asks_ms;
        server.catch_up(*now);
        let random = round.random;
        (
            server.status(*now, round.answers_status),
            Moment {
                now: at(*now),
                random,
            },
        )
    };
    match plan(row, at(*now), policy) {
        Plan::Send => {}
        Plan::GiveUp(note) => {
            let doubt = row.doubt();
            return Verdict::Dead { doubt, note };
        }
        Plan::AskOnly => {
            let (status, moment) = ask(now);
            return judge_status(row, status, moment, policy);
        }
        Plan::AskThenSend => {
            let (status, moment) = ask(now);
            if let Some(verdict) = judge_question(row, status, moment, policy) {
                return verdict;
            }
        }
    }
    let answer = server.request(*now, round.outside);
    let random = round.random;
    judge_answer(
        row,
        answer,
        Moment {
            now: at(*now),
            random,
        },
        policy,
    )
}

/// The negative control: a publisher that sends the key again without a horizon does the work twice.
#[test]
fn without_a_horizon_the_work_is_done_twice() {
    let mut server = Server::default();
    for now in [0, WINDOW_MS] {
        let _lost = server.request(now, Outside::LosesAnswer);
    }
    assert_eq!(server.done_at.len(), 2);
}
