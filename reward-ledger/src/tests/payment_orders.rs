//! Every order of starts, reports and judgements for one order with two attempts and two lease holders.
//!
//! The search tries each step in each reachable state until it finds no new state, so it covers sequences of any length.
//! On sled and PostgreSQL, a sample of random sequences takes its place unless sweeps run whole.

use std::collections::{BTreeSet, VecDeque};

use lease_core::{Fence, FenceToken, LeaseName};

use crate::core::{Judgement, PaymentReport};
use crate::ledger::Ledger;
use crate::store::MemoryStore;
use crate::testing::conformance::gateway;
use crate::types::{Amount, AttemptId, Item, Note, OrderId, PaymentResult, PaymentStart, Reason};

const APPROVED: &str = "approved";
const FAILED: &str = "failed";

/// A request about attempt 0 or 1, with a worker's token and the result, if it has them.
#[derive(Debug, Clone, Copy)]
enum Step {
    Start(usize, u64),
    Report(usize, u64, &'static str),
    Judge(usize, &'static str),
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Attempt {
    status: String,
    is_contradicted: bool,
    /// Other stored state that can affect later steps.
    rest: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Order {
    fence: u64,
    attempts: [Option<Attempt>; 2],
}

/// For each attempt, whether a worker has reported a charge that no operator has overruled.
type Charged = [bool; 2];

fn steps() -> Vec<Step> {
    let mut steps = Vec::new();
    for attempt in [0, 1] {
        for token in [5, 6] {
            steps.push(Step::Start(attempt, token));
            steps.extend([APPROVED, FAILED, "unknown"].map(|result| Step::Report(attempt, token, result)));
        }
        steps.extend([APPROVED, FAILED].map(|result| Step::Judge(attempt, result)));
    }
    steps
}

/// Checks one step, and returns what is charged after it.
fn check(before: &Order, mut charged: Charged, step: Step, after: &Order) -> Result<Charged, &'static str> {
    let ensure = |holds: bool, rule| holds.then_some(()).ok_or(rule);
    let (Step::Start(at, _) | Step::Report(at, ..) | Step::Judge(at, _)) = step;
    let is_stale = matches!(step, Step::Start(_, token) | Step::Report(_, token, _) if token < before.fence);
    let blocks = |attempt: &Attempt| attempt.status != FAILED || attempt.is_contradicted;
    let other = &before.attempts[1 - at];
    ensure(
        *other == after.attempts[1 - at],
        "a step changes only its own attempt",
    )?;
    let (Some(was), Some(is)) = (&before.attempts[at], &after.attempts[at]) else {
        let may_start = matches!(step, Step::Start(..)) && !is_stale && !other.as_ref().is_some_and(blocks);
        ensure(
            after.attempts[at].is_some() == may_start,
            "an attempt starts exactly if nothing blocks it",
        )?;
        return Ok(charged);
    };
    let is_unresolved = ![APPROVED, FAILED].contains(&was.status.as_str());
    match step {
        Step::Report(.., result) if is_unresolved && !is_stale => {
            ensure(is.status == result, "the lease holder sets the status")?;
        }
        Step::Start(..) if is_unresolved && !is_stale && is.status == "unknown" => {}
        Step::Report(..) | Step::Start(..) => ensure(is.status == was.status, "the status stays")?,
        Step::Judge(..) => {}
    }
    let disagrees = match step {
        Step::Report(.., APPROVED) | Step::Judge(_, APPROVED) => was.status == FAILED,
        Step::Report(.., FAILED) | Step::Judge(_, FAILED) => {
            !is_stale && (was.status == APPROVED || charged[at])
        }
        Step::Start(..) | Step::Report(..) | Step::Judge(..) => false,
    };
    ensure(
        !is.is_contradicted || was.is_contradicted || disagrees,
        "only opposite results open a contradiction",
    )?;
    match step {
        Step::Report(.., APPROVED) => charged[at] = true,
        Step::Judge(_, FAILED) if was.is_contradicted => {
            ensure(!blocks(is), "a judgement settles a contradiction")?;
            charged[at] = false;
        }
        Step::Start(..) | Step::Report(..) | Step::Judge(..) => {}
    }
    ensure(
        !charged[at] || blocks(is),
        "a reported charge blocks new attempts",
    )?;
    let active = after.attempts.iter().flatten().filter(|it| it.status != FAILED);
    ensure(active.count() <= 1, "at most one attempt is active")?;
    Ok(charged)
}

async fn check_every_order(ledger: Ledger) {
    let mut seen = BTreeSet::new();
    let mut queue = VecDeque::from([(Vec::new(), Order::default(), Charged::default())]);
    let mut orders = (0..).map(|number| format!("order-{number}"));
    while let Some((path, before, charged)) = queue.pop_front() {
        // An order that is in this state. A step without effect leaves it for the next one.
        let mut unchanged = None;
        for step in steps() {
            let (order, done) = match unchanged.take() {
                Some(order) => (order, path.len()),
                None => (orders.next().unwrap(), 0),
            };
            // The attempts are alike, so attempt 0 starts first.
            if path.is_empty() && !matches!(step, Step::Start(0, _)) {
                continue;
            }
            let path = [path.as_slice(), &[step]].concat();
            for (place, step) in path.iter().enumerate().skip(done) {
                send(&ledger, &order, *step, &format!("{place} {step:?}")).await;
            }
            let after = read(&ledger, &order).await;
            let checked = check(&before, charged, step, &after);
            let charged = checked.unwrap_or_else(|rule| panic!("{rule}: {path:?} gives {after:?}"));
            unchanged = (after == before).then_some(order);
            if seen.insert((after.clone(), charged)) {
                queue.push_back((path, after, charged));
            }
        }
    }
    assert!(seen.len() > 50, "only {} states were reached", seen.len());
}

/// Makes the same checks along seeded sequences, unless sweeps run whole.
#[cfg(any(feature = "sled", feature = "postgres"))]
async fn check_sampled_orders(ledger: Ledger) {
    use test_servers::random::Random;
    use test_servers::sweep::{is_whole, sample};

    if is_whole() {
        return check_every_order(ledger).await;
    }
    let steps = steps();
    for seed in sample(25, 0..1_000) {
        let (mut random, order) = (Random::new(seed), format!("order-{seed}"));
        let mut path = vec![Step::Start(0, 5)];
        path.extend((0..11).map(|_| *random.choose(&steps)));
        let (mut before, mut charged) = (Order::default(), Charged::default());
        for (place, step) in path.iter().enumerate() {
            send(&ledger, &order, *step, &format!("{place} {step:?}")).await;
            let after = read(&ledger, &order).await;
            let checked = check(&before, charged, *step, &after);
            charged = checked.unwrap_or_else(|rule| panic!("{rule}: {:?} gives {after:?}", &path[..=place]));
            before = after;
        }
    }
}

/// Sends a request, which may be refused. `order` also names the fenced resource, and its attempts are `ORDER-0` and `ORDER-1`.
/// `note` differs for each step, so that none is a retry.
async fn send(ledger: &Ledger, order: &str, step: Step, note: &str) {
    let id = |attempt| AttemptId::new(format!("{order}-{attempt}")).unwrap();
    let token = |number| FenceToken::new(number).unwrap();
    let amount = Amount::new(900).unwrap();
    let report = match step {
        Step::Start(attempt, number) => {
            let fence = Fence::new(LeaseName::new(order).unwrap(), token(number));
            let (order, currency) = (OrderId::new(order).unwrap(), Item::new("EUR").unwrap());
            let start =
                PaymentStart::for_order(order, fence, currency, amount, gateway()).with_attempt(id(attempt));
            let _outcome = ledger.start_payment(start).await.unwrap();
            return;
        }
        Step::Report(attempt, number, result) => {
            let result = match result {
                APPROVED => PaymentResult::Approved,
                FAILED => PaymentResult::Failed,
                _ => PaymentResult::Unknown,
            };
            PaymentReport::of_worker(id(attempt), result, token(number), Note::new(note)).with_amount(amount)
        }
        Step::Judge(attempt, result) => {
            let judgement = match result {
                APPROVED => Judgement::Approved,
                _ => Judgement::Failed,
            };
            PaymentReport::of_person(id(attempt), judgement, Reason::new(note).unwrap())
        }
    };
    let _outcome = ledger
        .report_payment(report.with_reference("ch_1"))
        .await
        .unwrap();
}

async fn read(ledger: &Ledger, order: &str) -> Order {
    let fence = ledger.fence(&LeaseName::new(order).unwrap()).await.unwrap();
    let stored = ledger.payments(&OrderId::new(order).unwrap()).await.unwrap();
    let attempts = ["-0", "-1"].map(|end| {
        let attempt = stored.iter().find(|it| it.attempt.as_str().ends_with(end))?;
        Some(Attempt {
            status: attempt.status.name().to_owned(),
            is_contradicted: attempt.is_contradicted(),
            rest: attempt.contradiction.is_some().to_string(),
        })
    });
    let fence = fence.and_then(|fence| fence.seen).map_or(0, FenceToken::get);
    Order { fence, attempts }
}

#[tokio::test]
async fn no_order_of_requests_drops_a_charge_in_memory() {
    check_every_order(Ledger::open(MemoryStore::new())).await;
}

#[cfg(feature = "sled")]
#[tokio::test]
async fn no_order_of_requests_drops_a_charge_on_sled() {
    let dir = tempfile::tempdir().unwrap();
    check_sampled_orders(Ledger::open(crate::store::SledStore::open(dir.path()).unwrap())).await;
}

#[cfg(feature = "postgres")]
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn no_order_of_requests_drops_a_charge_on_postgresql() {
    let url = crate::testing::server::PostgresServer::shared()
        .await
        .database_with_public_ledger()
        .await;
    check_sampled_orders(Ledger::open(
        crate::store::PostgresStore::open(url).await.unwrap(),
    ))
    .await;
}
