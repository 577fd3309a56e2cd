//! Tests of the outcomes that a follower's callers get when forwarded requests or their replies are lost.
#![expect(
    clippy::disallowed_methods,
    reason = "callers run beside the proposer, on tokio's paused clock"
)]

mod copies;
mod deadlines;

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};

use lease_core::machine::{
    Acquire, Command, LeaseKey, LeaseMachine, MachineVersion, Once, Operation, Outcome, Renewal, Set,
    SetCondition, SetExpiry, Wait,
};
use lease_core::{Attachment, Database, LeaseName, OwnerId, RequestId, Timestamp, Ttl};

use super::*;
use crate::node::clock::ClusterClock;
use crate::node::events::Events;
use crate::node::forward::{Attempt, Barrier, Change, Forwarded, Outcomes};
use crate::node::replica::{LeaseApplier, Replica};
use crate::node::stalls::ANSWER_WITHIN;
use crate::raft::leadership::Role as RaftRole;
use crate::raft::node::{NodeConfig, RaftNode, Storage};
use crate::runtime::{AsyncRuntime, Instant as _, Tokio};

type Instant = <Tokio as AsyncRuntime>::Instant;

const OWN: u64 = 1;

/// The fault that is injected into one submission.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Lost {
    Nothing,
    TheRequest,
    TheAnswer,
    /// Applied, and then the leader pauses without replying.
    TheLeader,
    /// The first command is refused, and the others are applied.
    TheFirstCommand,
    /// Applied, and answered after `SLOW_COMMIT`.
    Time,
    /// Not applied, which the follower learns after `SLOW_COMMIT`.
    TimeAndTheRequest,
}

/// Longer than the stall limit and a client's timeout, but shorter than every timeout of the follower.
const SLOW_COMMIT: Duration = Duration::from_millis(1_200);

type Submission = (Option<Once>, Operation);

/// Simulates the other nodes with one state machine. Each submission takes the next fault from `losses`, and succeeds
/// if none is left.
#[derive(Debug)]
struct Others {
    machine: Mutex<LeaseMachine>,
    losses: Mutex<VecDeque<Lost>>,
    seen: Mutex<Vec<(u64, Submission)>>,
    /// The age of the first command of each submission.
    ages: Mutex<Vec<Duration>>,
}

impl Others {
    fn losing(losses: impl IntoIterator<Item = Lost>) -> Arc<Self> {
        let mut machine = LeaseMachine::new();
        let open = [Command::RaiseTokenFloor { floor: 0 }];
        machine.apply(Timestamp::ZERO, &open).unwrap();
        Arc::new(Self {
            machine: Mutex::new(machine),
            losses: Mutex::new(losses.into_iter().collect()),
            seen: Mutex::default(),
            ages: Mutex::default(),
        })
    }

    fn apply(&self, leader: u64, commands: &[EncodedCommand]) -> Vec<Outcome> {
        let submissions = codec::decode_body(&codec::join(commands).unwrap())
            .unwrap()
            .operations;
        let mut machine = lock(&self.machine);
        let now = machine.now();
        let applied = machine.apply_entry(now, submissions.clone()).unwrap();
        let seen = submissions.into_iter().map(|submission| (leader, submission));
        lock(&self.seen).extend(seen);
        applied.outcomes
    }

    /// Applies a delayed copy of the `nth` submission.
    fn apply_again(&self, nth: usize, at_ms: u64) {
        let copy = lock(&self.seen)[nth].1.clone();
        let applied = lock(&self.machine).apply_entry(Timestamp::from_millis(at_ms), [copy]);
        applied.unwrap();
    }

    fn holder(&self, name: &str) -> Option<OwnerId> {
        lock(&self.machine).get(&key(name)).map(|lease| lease.owner)
    }

    fn last_token(&self) -> u64 {
        lock(&self.machine).stats().last_token
    }

    fn settled_below(&self) -> Vec<u64> {
        let seen = lock(&self.seen);
        let numbers = seen.iter().filter_map(|(_, submission)| submission.0);
        numbers.map(|once| once.settled_below).collect()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Forward for Others {
    fn submit(
        &self,
        leader: u64,
        commands: Vec<Forwarded>,
    ) -> Pin<Box<dyn Future<Output = Outcomes> + Send + '_>> {
        Box::pin(async move {
            lock(&self.ages).extend(commands.first().map(|forwarded| forwarded.age));
            let commands: Vec<_> = commands.into_iter().map(|forwarded| forwarded.command).collect();
            let lost = lock(&self.losses).pop_front().unwrap_or(Lost::Nothing);
            if lost == Lost::TimeAndTheRequest {
                Tokio::sleep(SLOW_COMMIT).await;
            }
            if matches!(lost, Lost::TheRequest | Lost::TimeAndTheRequest) {
                return commands.iter().map(|_| Err(StoreError::Unknown)).collect();
            }
            if lost == Lost::TheFirstCommand {
                let applied = self.apply(leader, &commands[1..]).into_iter().map(Ok);
                return [Err(StoreError::Unavailable { leader: None })]
                    .into_iter()
                    .chain(applied)
                    .collect();
            }
            let outcomes = self.apply(leader, &commands);
            if lost == Lost::Time {
                Tokio::sleep(SLOW_COMMIT).await;
            }
            match lost {
                Lost::TheAnswer => commands.iter().map(|_| Err(StoreError::Unknown)).collect(),
                Lost::TheLeader => pending().await,
                Lost::Nothing
                | Lost::TheRequest
                | Lost::TheFirstCommand
                | Lost::Time
                | Lost::TimeAndTheRequest => outcomes.into_iter().map(Ok).collect(),
            }
        })
    }

    fn change_members<'a>(
        &'a self,
        _leader: u64,
        _change: &'a Change,
    ) -> Pin<Box<dyn Future<Output = Attempt> + Send + 'a>> {
        Box::pin(std::future::ready(Attempt::Again))
    }

    fn barrier(
        &self,
        _leader: u64,
    ) -> Pin<Box<dyn Future<Output = Result<Barrier, StoreError>> + Send + '_>> {
        Box::pin(std::future::ready(Err(StoreError::Unknown)))
    }
}

/// A follower of node 2.
struct Follower {
    proposer: ProposerHandle<Instant>,
    role: watch::Sender<Role<Instant>>,
    orphans: Arc<Orphans>,
    others: Arc<Others>,
    node: Node<Tokio>,
}

impl Follower {
    async fn of(others: Arc<Others>) -> Self {
        let orphans = Arc::new(Orphans::default());
        let waiters = Arc::new(Waiters::new(OWN, 1, Arc::clone(&orphans)));
        let (applier, _schedule) = LeaseApplier::new(
            Replica::default(),
            Arc::clone(&waiters),
            Arc::new(Events::default()),
        );
        let node = RaftNode::start(NodeConfig::alone(OWN, Storage::Memory), applier)
            .await
            .unwrap();
        let (role, told) = watch::channel(Role::Following { leader: Some(2) });
        let proposer = Proposer::<Tokio> {
            replica: Replica::default(),
            node: node.clone(),
            role: told,
            forward: Arc::clone(&others) as Arc<dyn Forward>,
            orphans: Arc::clone(&orphans),
            waiters,
            incarnation: NodeIncarnation {
                node: OWN,
                incarnation: 1,
            },
            metrics: Arc::new(Metrics::default()),
            stalls: SharedStalls::default(),
        };
        let (proposer, run) = proposer.with_mailbox();
        tokio::spawn(run);
        Self {
            proposer,
            role,
            orphans,
            others,
            node,
        }
    }

    /// Makes this node the leader.
    async fn lead(&self) {
        let mut watched = self.node.leadership();
        let id = loop {
            if let RaftRole::Leading(elected) = watched.changed().await.unwrap() {
                break elected.id;
            }
        };
        let clock = ClusterClock::new(Timestamp::ZERO, Tokio::now());
        self.role.send_replace(Role::Leading(Leading { id, clock }));
    }

    /// Submits a command as if a peer had forwarded it, and returns the reply to that peer.
    async fn of_peer(&self, age: Duration) -> Result<Outcome, StoreError> {
        let command = EncodedCommand::tick();
        let forwarded = Forwarded {
            command,
            age,
            deadline: None,
        };
        let role = *self.role.borrow();
        self.proposer
            .propose_for_peer::<Tokio>(vec![forwarded], role)
            .await
            .remove(0)
    }

    async fn set_if_absent(&self, name: &str, value: &str) -> Result<Outcome, StoreError> {
        let set = Command::Set(Set {
            key: key(name),
            value: OwnerId::redis_value(value).unwrap(),
            expiry: SetExpiry::In(Ttl::from_millis(60_000).unwrap()),
            condition: SetCondition::IfAbsent,
        });
        let request = Request::new(&set.into()).unwrap();
        self.proposer.propose::<Tokio>(request).await
    }

    async fn propose(&self, command: Command) -> Result<Outcome, StoreError> {
        let request = Request::new(&command.into()).unwrap();
        self.proposer.propose::<Tokio>(request).await
    }

    async fn until_nobody_holds(&self, name: &str) {
        while self.others.holder(name).is_some() || self.orphans.any() {
            Tokio::sleep(Duration::from_millis(10)).await;
        }
    }
}

fn key(name: &str) -> LeaseKey {
    LeaseKey::new(Database::ZERO, LeaseName::new(name).unwrap())
}

/// A request for `L` with a request id.
fn acquire(owner: &str, wait_ms: u64) -> Command {
    let attachment = Attachment {
        node: OWN,
        incarnation: 1,
        number: 1,
    };
    Command::Acquire(Acquire {
        key: key("L"),
        owner: OwnerId::new(owner).unwrap(),
        ttl: Ttl::from_millis(60_000).unwrap(),
        wait: (wait_ms > 0).then_some(Wait {
            for_ms: wait_ms,
            attachment,
        }),
        request: Some(RequestId::new("r").unwrap()),
        metadata: None,
    })
}

fn is_stored(outcome: &Result<Outcome, StoreError>) -> bool {
    matches!(outcome, Ok(Outcome::Stored { .. }))
}

#[tokio::test(start_paused = true)]
async fn a_set_whose_request_and_answers_are_lost_is_sent_again_and_applied_once() {
    let others = Others::losing([Lost::TheRequest, Lost::TheAnswer, Lost::TheAnswer]);
    let follower = Follower::of(Arc::clone(&others)).await;
    assert!(is_stored(&follower.set_if_absent("L", "a").await));
    assert_eq!(
        (others.last_token(), others.holder("L").unwrap().as_bytes()),
        (1, &b"a"[..])
    );
    let held = follower.set_if_absent("L", "a").await;
    assert!(
        matches!(held, Ok(Outcome::NotStored { .. })),
        "another one is another one"
    );
    assert_eq!(
        others.settled_below(),
        [1, 1, 1, 2],
        "what has its answer is done with"
    );
}

#[tokio::test(start_paused = true)]
async fn the_delay_after_a_failure_does_not_apply_to_the_next_leader() {
    const ELECTION: Duration = Duration::from_millis(10);
    let follower = Follower::of(Others::losing([Lost::TheRequest])).await;
    let asked_at = Tokio::now();
    let elected = async {
        Tokio::sleep(ELECTION).await;
        follower.role.send_replace(Role::Following { leader: Some(3) });
    };
    let (outcome, ()) = futures_util::join!(follower.set_if_absent("L", "a"), elected);
    assert!(is_stored(&outcome), "{outcome:?}");
    assert!(asked_at.elapsed() < 2 * ELECTION, "{:?}", asked_at.elapsed());
}

#[tokio::test(start_paused = true)]
async fn what_was_forwarded_to_a_paused_leader_goes_to_its_successor_at_once() {
    let others = Others::losing([Lost::TheLeader]);
    let follower = Follower::of(Arc::clone(&others)).await;
    let asked_at = Tokio::now();
    let set = follower.set_if_absent("L", "a");
    let elected = async {
        Tokio::sleep(Duration::from_millis(700)).await;
        follower.role.send_replace(Role::Following { leader: Some(3) });
    };
    let (outcome, ()) = futures_util::join!(set, elected);
    assert!(is_stored(&outcome), "{outcome:?}");
    assert!(
        asked_at.elapsed() < Duration::from_millis(800),
        "{:?}",
        asked_at.elapsed()
    );
    let leaders: Vec<u64> = lock(&others.seen).iter().map(|(leader, _)| *leader).collect();
    assert_eq!(leaders, [2, 3]);
    assert_eq!(others.last_token(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_grant_whose_caller_got_an_unknown_outcome_is_released() {
    let others = Others::losing([Lost::TheAnswer].into_iter().chain([Lost::TheRequest; 100]));
    let follower = Follower::of(Arc::clone(&others)).await;
    let asked_at = Tokio::now();
    let outcome = follower.set_if_absent("L", "a").await;
    assert!(matches!(outcome, Err(StoreError::Unknown)), "{outcome:?}");
    assert!(
        asked_at.elapsed() <= ANSWER_WITHIN_AT_MOST,
        "{:?}",
        asked_at.elapsed()
    );
    assert!(others.holder("L").is_some());
    follower.until_nobody_holds("L").await;
    assert!(is_stored(&follower.set_if_absent("L", "b").await));
}

#[tokio::test(start_paused = true)]
async fn a_grant_whose_caller_left_while_nobody_knew_is_released() {
    let others = Others::losing([Lost::TheAnswer, Lost::TheLeader]);
    let follower = Follower::of(Arc::clone(&others)).await;
    let left = Tokio::timeout(Duration::from_millis(300), follower.set_if_absent("L", "a")).await;
    assert!(left.is_err() && others.holder("L").is_some());
    follower.role.send_replace(Role::Following { leader: Some(3) });
    follower.until_nobody_holds("L").await;
}

#[tokio::test(start_paused = true)]
async fn commands_that_are_sent_again_keep_their_order() {
    let others = Others::losing([Lost::TheRequest, Lost::TheAnswer]);
    let follower = Follower::of(Arc::clone(&others)).await;
    let delete = Request::new(&Command::Delete { key: key("L") }.into()).unwrap();
    let (set, deleted, set_again) = futures_util::join!(
        follower.set_if_absent("L", "a"),
        follower.proposer.propose::<Tokio>(delete),
        follower.set_if_absent("L", "b"),
    );
    assert!(is_stored(&set) && is_stored(&set_again));
    assert!(matches!(deleted, Ok(Outcome::Released { .. })), "{deleted:?}");
    assert_eq!(others.holder("L").unwrap().as_bytes(), b"b");
}

#[tokio::test(start_paused = true)]
async fn more_bytes_than_there_is_room_for_wait_at_their_callers_and_are_surely_not_applied() {
    let others = Others::losing([Lost::TheLeader]);
    let follower = Follower::of(Arc::clone(&others)).await;
    let large = || {
        let value = OwnerId::redis_value(vec![b'v'; 16 * 1_024 * 1_024 - 64]).unwrap();
        let set = Command::Set(Set {
            key: key("L"),
            value,
            expiry: SetExpiry::Never,
            condition: SetCondition::Always,
        });
        Request::new(&set.into()).unwrap()
    };
    let calls = (0..6).map(|_| follower.proposer.propose::<Tokio>(large()));
    let outcomes = futures_util::future::join_all(calls).await;
    let never_sent =
        |outcome: &&Result<Outcome, StoreError>| matches!(outcome, Err(StoreError::Unavailable { .. }));
    assert!(outcomes.iter().filter(never_sent).count() >= 2, "{outcomes:?}");
    assert!(
        matches!(outcomes.first(), Some(Err(StoreError::Unknown))),
        "{outcomes:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn what_another_node_forwarded_is_not_forwarded_again() {
    let others = Others::losing([]);
    let follower = Follower::of(Arc::clone(&others)).await;
    let (of_peer, own) =
        futures_util::join!(follower.of_peer(Duration::ZERO), follower.set_if_absent("L", "a"));
    assert!(
        matches!(of_peer, Err(StoreError::Unavailable { leader: Some(2) })),
        "{of_peer:?}"
    );
    assert!(is_stored(&own), "{own:?}");
    assert_eq!(lock(&others.seen).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn the_leader_gets_a_requests_age_and_leaves_out_what_is_too_late_for_a_reply() {
    let others = Others::losing([Lost::TheRequest, Lost::TheRequest]);
    let follower = Follower::of(Arc::clone(&others)).await;
    assert!(is_stored(&follower.set_if_absent("L", "a").await));
    let ages = lock(&others.ages).clone();
    assert_eq!(ages.first(), Some(&Duration::ZERO));
    assert!(
        ages.last().is_some_and(|age| *age >= 2 * FORWARD_AGAIN_AFTER),
        "{ages:?}"
    );

    follower.lead().await;
    let late = follower.of_peer(ANSWER_WITHIN).await;
    assert!(matches!(late, Err(StoreError::Unavailable { .. })), "{late:?}");
    let in_time = follower.of_peer(ANSWER_WITHIN / 2).await;
    assert!(in_time.is_ok(), "{in_time:?}");
}

/// Two seconds, plus the rounding of the paused clock.
const ANSWER_WITHIN_AT_MOST: Duration = Duration::from_millis(2_010);
