//! Lets concurrent grants and spends share one call of `ledger_grant_many`, and so one commit.
//!
//! A *lane* is a task that sends one statement at a time. A call starts a lane if one is free, and otherwise waits in the
//! queue with the others of its group. Lanes do not depend on any caller's future, so a dropped caller affects no other.
//! A request that its group did not settle is sent again by its own caller, outside the lanes.

use std::collections::{HashSet, VecDeque};
use std::fmt::Debug;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::oneshot;

use super::{GrantRequest, failure};
use crate::error::{Certainty, StoreError};
use crate::mutex::lock;
use crate::reward_error::RewardError;
use crate::store::Decided;
use crate::types::{PlayerId, RewardResult};

/// A larger group saves little, and holds its locks for longer.
const GROUP_MAX: usize = 64;
/// After this time, a lane continues beside its statement, so that a dead connection stalls only its own group.
const STALLED_AFTER: Duration = Duration::from_secs(1);
/// A statement that takes longer than this, plus [`SLOW_PER_REQUEST`] for each request, is canceled. One slow wallet write then
/// holds up neither its group nor the pool.
const SLOW_AFTER: Duration = Duration::from_secs(1);
const SLOW_PER_REQUEST: Duration = Duration::from_millis(5);

/// The statement timeout of a group.
pub(crate) fn slow_after(size: usize) -> Duration {
    SLOW_AFTER + SLOW_PER_REQUEST.saturating_mul(u32::try_from(size).unwrap_or(u32::MAX))
}

pub(crate) type GroupFuture = Pin<Box<dyn Future<Output = Result<Vec<String>, GroupError>> + Send>>;

/// Runs and commits the statement of a group.
pub(crate) trait GroupWriter: Debug + Send + Sync {
    /// Returns a row for each of the `size` requests in `argument`.
    fn write(self: Arc<Self>, argument: String, size: usize) -> GroupFuture;
}

/// Why a group's statement returned no rows.
#[derive(Debug)]
pub(crate) enum GroupError {
    /// The statement was rolled back, possibly because of one request.
    RolledBack,
    /// Each request would have failed like this by itself.
    Failed(StoreError),
}

/// The queue and the lanes of one ledger.
#[derive(Debug)]
pub(crate) struct Groups {
    writer: Arc<dyn GroupWriter>,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    queue: VecDeque<Member>,
    free_lanes: usize,
    /// The players of the statements in flight. Their further requests stay in the queue, so that lanes do not wait for
    /// each other's locks.
    busy_players: HashSet<PlayerId>,
    /// Shrinks when groups meet other sessions' locks, because a smaller group locks fewer rows and loses less work.
    group_size: usize,
}

#[derive(Debug)]
struct Member {
    request: Arc<GrantRequest>,
    reply: oneshot::Sender<Option<Decided<RewardResult>>>,
}

/// One of the lanes, with the players of its statement.
struct Lane {
    groups: Arc<Groups>,
    players: Vec<PlayerId>,
    is_free: bool,
}

impl Groups {
    pub(crate) fn new(writer: Arc<dyn GroupWriter>, lanes: usize) -> Arc<Self> {
        let state = Mutex::new(State {
            queue: VecDeque::new(),
            free_lanes: lanes,
            busy_players: HashSet::new(),
            group_size: GROUP_MAX,
        });
        Arc::new(Self { writer, state })
    }

    /// Tries a request once. `None` means that nothing was stored, and that the caller must send the request alone.
    pub(crate) async fn send(
        self: &Arc<Self>,
        request: &Arc<GrantRequest>,
        runtime: &Handle,
    ) -> Option<Decided<RewardResult>> {
        let (reply, answer) = oneshot::channel();
        let request = Arc::clone(request);
        if let Some(lane) = self.enqueue(Member { request, reply }) {
            runtime.spawn(lane.run());
        }
        let ended = "the task that sent a shared statement panicked, or its runtime was shut down";
        answer
            .await
            .unwrap_or_else(|_| Some(Err(failure(Certainty::Unknown, ended))))
    }

    /// Returns a lane to start, if one is free.
    fn enqueue(self: &Arc<Self>, member: Member) -> Option<Lane> {
        let mut state = lock(&self.state);
        state.queue.push_back(member);
        state.free_lanes = state.free_lanes.checked_sub(1)?;
        Some(Lane {
            groups: Arc::clone(self),
            players: Vec::new(),
            is_free: false,
        })
    }

    async fn write(self: Arc<Self>, group: Vec<Member>) {
        let argument = GrantRequest::together(group.iter().map(|member| &*member.request));
        let size = group.len();
        let rows = Arc::clone(&self.writer).write(argument, size).await;
        let mut has_met_locks = false;
        for (place, Member { request, reply }) in group.into_iter().enumerate() {
            let result = match &rows {
                Ok(rows) => Some(request.result(rows.get(place))),
                Err(GroupError::RolledBack) => None,
                Err(GroupError::Failed(error)) => Some(Err(error.clone().into())),
            };
            has_met_locks |= matches!(result, Some(Err(RewardError::Blocked { .. })));
            // A caller that was dropped repeats its call to learn the outcome.
            let _dropped = reply.send(result);
        }
        let mut state = lock(&self.state);
        state.group_size = match has_met_locks && size > 1 {
            true => state.group_size.div_ceil(2),
            false => (state.group_size + 1).min(GROUP_MAX),
        };
    }
}

impl State {
    /// Takes the oldest requests whose callers still wait and whose players are not busy.
    fn take_group(&mut self) -> Vec<Member> {
        let (mut group, mut skipped) = (Vec::new(), Vec::new());
        while group.len() < self.group_size
            && let Some(member) = self.queue.pop_front()
        {
            if member.reply.is_closed() {
                continue;
            }
            let player = member.request.player;
            match player.is_some_and(|player| self.busy_players.contains(&player)) {
                true => skipped.push(member),
                false => group.push(member),
            }
        }
        for member in skipped.into_iter().rev() {
            self.queue.push_front(member);
        }
        group
    }

    fn release(&mut self, players: &mut Vec<PlayerId>) {
        for player in players.drain(..) {
            self.busy_players.remove(&player);
        }
    }
}

impl Lane {
    async fn run(mut self) {
        while let Some(group) = self.next_group() {
            let statement = Handle::current().spawn(Arc::clone(&self.groups).write(group));
            let _stalled = tokio::time::timeout(STALLED_AFTER, statement).await;
        }
    }

    /// Frees the lane if there is no group. A request that stays in the queue has a busy player, whose lane will take it.
    fn next_group(&mut self) -> Option<Vec<Member>> {
        let mut state = lock(&self.groups.state);
        state.release(&mut self.players);
        let group = state.take_group();
        if group.is_empty() {
            state.free_lanes += 1;
            self.is_free = true;
            return None;
        }
        self.players
            .extend(group.iter().filter_map(|member| member.request.player));
        state.busy_players.extend(&self.players);
        Some(group)
    }
}

/// A lane is dropped early if its runtime shuts down. The callers in the queue may be on other runtimes.
impl Drop for Lane {
    fn drop(&mut self) {
        if self.is_free {
            return;
        }
        let mut state = lock(&self.groups.state);
        state.release(&mut self.players);
        state.free_lanes += 1;
        for member in state.queue.drain(..) {
            let _dropped = member.reply.send(None);
        }
    }
}
