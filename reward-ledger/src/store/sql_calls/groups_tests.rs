//! The lanes, with a writer whose statements the test answers.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::task::{JoinSet, yield_now};

use super::{GrantRequest, GroupError, GroupFuture, GroupWriter, Groups};
use crate::event_id::RewardEventId;
use crate::store::Decided;
use crate::types::{Authority, Claim, RewardResult};

type Calls = JoinSet<Option<Decided<RewardResult>>>;

#[derive(Debug)]
struct Writer(mpsc::Sender<Statement>);

#[derive(Debug)]
struct Statement {
    players: Vec<i64>,
    reply: oneshot::Sender<Result<Vec<String>, GroupError>>,
}

impl GroupWriter for Writer {
    fn write(self: Arc<Self>, argument: String, _size: usize) -> GroupFuture {
        let requests: Vec<Value> = serde_json::from_str(&argument).unwrap();
        let player = |request: &Value| request["player"].to_string().trim_matches('"').parse().unwrap();
        let players = requests.iter().map(player).collect();
        let (reply, rows) = oneshot::channel();
        self.0.try_send(Statement { players, reply }).unwrap();
        Box::pin(async { rows.await.unwrap_or(Err(GroupError::RolledBack)) })
    }
}

impl Statement {
    fn answer(self, outcome: &str) {
        let row = json!({"outcome": outcome, "balances": null}).to_string();
        self.reply.send(Ok(vec![row; self.players.len()])).unwrap();
    }
}

fn groups(lanes: usize) -> (Arc<Groups>, mpsc::Receiver<Statement>) {
    let (sender, statements) = mpsc::channel(100);
    (Groups::new(Arc::new(Writer(sender)), lanes), statements)
}

fn request(player: i64) -> Arc<GrantRequest> {
    let event = RewardEventId::parse("quest").unwrap();
    let claim = Claim::unfenced_builder(player, event, 500).item("gold").build();
    Arc::new(GrantRequest::new(&[claim.unwrap()], &Authority::Unfenced).unwrap())
}

fn call(groups: &Arc<Groups>, players: impl IntoIterator<Item = i64>) -> Calls {
    let calls = players.into_iter().map(|player| {
        let groups = Arc::clone(groups);
        async move { groups.send(&request(player), &Handle::current()).await }
    });
    calls.collect()
}

async fn all_applied(calls: Calls) -> bool {
    let results = calls.join_all().await;
    results.iter().all(|result| matches!(result, Some(Ok(_))))
}

#[tokio::test(start_paused = true)]
async fn a_lone_call_waits_for_nothing_and_later_ones_share_the_next_statement() {
    let (groups, mut statements) = groups(1);
    let timer = tokio::time::sleep(Duration::from_millis(1));
    let lone = call(&groups, [1]);
    let first = statements.recv().await.unwrap();
    let (later, dropped) = (call(&groups, 2..=4), call(&groups, [5]));
    yield_now().await;
    drop(dropped);
    yield_now().await;
    first.answer("applied");

    let second = statements.recv().await.unwrap();
    assert_eq!(second.players, [2, 3, 4]);
    second.answer("applied");
    assert!(all_applied(lone).await && all_applied(later).await);
    assert!(
        tokio::time::timeout(Duration::ZERO, timer).await.is_err(),
        "time has passed"
    );
}

#[tokio::test(start_paused = true)]
async fn a_statement_outlives_the_caller_that_started_its_lane() {
    let (groups, mut statements) = groups(1);
    let (first, second) = (call(&groups, [1]), call(&groups, [2]));
    let shared = statements.recv().await.unwrap();
    assert_eq!(shared.players, [1, 2]);
    drop(first);
    yield_now().await;
    shared.answer("applied");
    assert!(all_applied(second).await);
}

#[tokio::test(start_paused = true)]
async fn two_lanes_never_have_the_same_player() {
    let (groups, mut statements) = groups(2);
    let mut calls = vec![call(&groups, [1])];
    let first = statements.recv().await.unwrap();
    calls.push(call(&groups, [1, 2, 1]));
    let second = statements.recv().await.unwrap();
    assert_eq!(second.players, [2]);
    second.answer("applied");
    first.answer("applied");

    let third = statements.recv().await.unwrap();
    assert_eq!(third.players, [1, 1]);
    third.answer("applied");
    for calls in calls {
        assert!(all_applied(calls).await);
    }
}

#[tokio::test(start_paused = true)]
async fn a_stalled_statement_holds_up_only_its_own_group() {
    let (groups, mut statements) = groups(1);
    let stalled = call(&groups, [1]);
    let unanswered = statements.recv().await.unwrap();
    let later = call(&groups, [2]);
    statements.recv().await.unwrap().answer("applied");
    assert!(all_applied(later).await);
    unanswered.answer("applied");
    assert!(all_applied(stalled).await);
}

#[tokio::test(start_paused = true)]
async fn groups_shrink_after_they_meet_locks() {
    let (groups, mut statements) = groups(1);
    let _calls = call(&groups, 1..=200);
    let mut sizes = Vec::new();
    for outcome in ["blocked", "applied", "applied"] {
        let statement = statements.recv().await.unwrap();
        sizes.push(statement.players.len());
        statement.answer(outcome);
    }
    assert_eq!(sizes[1..], [32, 33]);
}

#[test]
fn the_queue_returns_to_its_callers_if_the_runtime_of_a_lane_shuts_down() {
    let runtime = || {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        builder.enable_time().build().unwrap()
    };
    let (ending, staying, (groups, mut statements)) = (runtime(), runtime(), groups(1));
    let first = ending.block_on(async { (call(&groups, [1]), statements.recv().await) });
    let queued = staying.block_on(async {
        let queued = call(&groups, [2]);
        yield_now().await;
        queued
    });
    drop((ending, first));

    staying.block_on(async {
        assert!(matches!(queued.join_all().await[..], [None]));
        let later = call(&groups, [3]);
        statements.recv().await.unwrap().answer("applied");
        assert!(all_applied(later).await);
    });
}
