//! Clients that reuse an owner, and a scenario with slow disks, which must not cause their writes to be applied late.
//!
//! Their requests reach a node at once, since no server can prevent delay on the way to it. They are served even after
//! the client has given up, like bytes in a socket.

use std::time::Duration;

use lease_core::machine::{KeyCommand, Outcome, Set, SetCondition, SetExpiry};
use lease_store::raft::testing::{DiskBehaviour, Syncs};
use lease_store::runtime::{AsyncRuntime as _, Instant as _, Rt as _};
use lease_store::testing::{NodeInstant, NodeRt};

use super::client::{owner_id, ttl_of};
use super::keys::key;
use super::note::now;
use super::scenes::leader_and_others;
use super::stage::{NODES, Phase, Stage};
use crate::history::reused_owner::{Effect, ReusedOwner, Step, TTL_MS};
use crate::random::Random;

pub(super) const CLIENTS: u32 = 2;
/// `docs/reference/guarantees.md` promises that this timeout is safe on a cluster that is not overloaded.
pub(super) const TIMEOUT: Duration = Duration::from_secs(1);

/// Locks and unlocks until the faults end.
pub(super) async fn reuse_owner(stage: Stage, id: u32, mut random: Random) {
    let name = format!("reused-{id}");
    let (mut client, mut avoided, mut restores) = (ReusedOwner::default(), None, 0);
    while stage.phase() == Phase::Safety {
        NodeRt::sleep(Duration::from_millis(1 + random.below(300))).await;
        let node = stage.some_node(&mut random);
        if avoided == Some(node) {
            continue;
        }
        let (step, sent, gives_up_at) = (client.next, now(), NodeInstant::now() + TIMEOUT);
        let effect = NodeRt::timeout_at(gives_up_at, request(&stage, node, &name, step)).await;
        let effect = effect.unwrap_or(Effect::Unknown);
        stage.notes().say(&format!(
            "{name}: {step:?} at node {node} from {sent}: {effect:?}"
        ));
        stage
            .notes()
            .count(&format!("reused owner {effect:?}").to_lowercase());
        if std::mem::replace(&mut restores, stage.notes().restores()) != restores {
            client = ReusedOwner::default();
        } else if let Some(late) = client.note(sent, now(), effect) {
            stage
                .notes()
                .wrong(format!("{name}: {} during {:?}", late.what, late.between));
        }
        if effect == Effect::Unknown {
            avoided = Some(node);
            NodeRt::sleep_until(gives_up_at).await;
        }
    }
}

pub(super) fn request(
    stage: &Stage,
    node: u64,
    name: &str,
    step: Step,
) -> impl Future<Output = Effect> + use<> {
    let (key, value) = (key(name), owner_id(name));
    let command = match step {
        Step::Lock => KeyCommand::Set(Set {
            key,
            value,
            expiry: SetExpiry::In(ttl_of(Duration::from_millis(TTL_MS))),
            condition: SetCondition::IfAbsent,
        }),
        Step::Unlock => KeyCommand::DeleteIf {
            key,
            condition: SetCondition::IfEqual(value),
        },
    };
    let served = stage
        .store(node)
        .map(|store| NodeRt::spawn_on(node, async move { store.for_request().change(command).await }));
    async move {
        let Some(served) = served else {
            return Effect::Refused;
        };
        match served.await {
            Ok(Ok(Outcome::Stored { .. } | Outcome::Count(1))) => Effect::Changed,
            Ok(Ok(_)) => Effect::Unchanged,
            Ok(Err(error)) if !error.may_have_applied() => Effect::Refused,
            Ok(Err(_)) | Err(_) => Effect::Unknown,
        }
    }
}

/// Every sync takes longer than a write may wait through a stall, and writes queue behind one another on every node.
pub(super) async fn slow_disks(stage: &Stage) {
    if leader_and_others(stage).await.is_none() {
        return;
    }
    NodeRt::sleep(Duration::from_secs(2)).await;
    let slow = DiskBehaviour {
        sync_min: Duration::from_millis(850),
        sync_max: Duration::from_millis(900),
        syncs: Syncs::Succeed,
    };
    let disks = NODES.iter().filter_map(|node| stage.disk(*node));
    disks.for_each(|disk| disk.behave(slow));
    for node in NODES {
        let first = request(stage, node, &format!("first-{node}"), Step::Lock);
        NodeRt::sleep(Duration::from_millis(20)).await;
        let second = request(stage, node, &format!("second-{node}"), Step::Lock);
        let effects = [first.await, second.await];
        if effects != [Effect::Changed; 2] {
            stage
                .notes()
                .wrong(format!("node {node} answered {effects:?} on a slow disk"));
        }
        // The leases expire, after which no tick is ahead of the next writes.
        NodeRt::sleep(Duration::from_millis(2 * TTL_MS)).await;
    }
}
