//! The seeded fault schedule. Each fault starts at a random time, lasts for a while, and is then healed.

mod cluster;
mod kind;
mod ledger;
mod members;

use std::time::Duration;

use lease_store::peers::testing::{Link, Passage};
use lease_store::raft::testing::DiskBehaviour;
use lease_store::runtime::{AsyncRuntime as _, Instant as _};
use lease_store::testing::{self, NodeInstant, NodeRt};

pub use self::kind::Fault;
use self::kind::Part;
use super::lasting::Lasting;
use super::plan::Plan;
use super::rewards::{self, Mood};
use super::run::CLIENTS_FROM;
use super::stage::{Phase, Stage};
use crate::random::Random;

/// The state of a link between nodes when no fault affects it.
pub(super) const USUAL_LINK: Link = Link {
    passage: Passage::Open,
    delay_min: Duration::from_micros(100),
    delay_max: Duration::from_millis(2),
    lost_per_mille: 0,
};

/// The minimum and maximum duration of a long fault, in milliseconds. It can exceed the ten seconds for which a
/// forwarded command is remembered.
const LONG_MS: (u64, u64) = (5_000, 15_000);
/// The pause between long faults, which lets the cluster recover.
const PAUSE_AFTER_LONG: Duration = Duration::from_secs(3);
/// How often a long fault checks whether the safety phase has ended.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Injects faults until the safety phase ends.
pub(super) fn start(stage: &Stage, plan: &Plan, lasting: Lasting, random: &mut Random) {
    for part in [Part::Leases, Part::Rewards] {
        let of_part = plan.faults.iter().filter(|fault| fault.share().0 == part);
        let faults: Vec<Fault> = of_part.flat_map(|fault| vec![*fault; fault.share().1]).collect();
        let random = Random::new(random.bits());
        if !faults.is_empty() {
            drop(NodeRt::spawn(run(
                stage.clone(),
                faults,
                random,
                plan.clients,
                lasting,
            )));
        }
    }
}

async fn run(stage: Stage, faults: Vec<Fault>, mut random: Random, clients: u32, lasting: Lasting) {
    // The fault rate varies between runs, so that some have long quiet periods.
    let pause_most = *random.choose(&[500, 1_500, 3_000, 6_000]);
    if random.percent(75) {
        // Let the cluster form without faults.
        NodeRt::sleep(Duration::from_millis(1_500)).await;
    }
    let mut next_long = NodeInstant::now();
    loop {
        let pause = Duration::from_millis(50 + random.below(pause_most));
        NodeRt::sleep(pause).await;
        if stage.phase() != Phase::Safety {
            return;
        }
        let fault = *random.choose(&faults);
        let mut one = One {
            stage: stage.clone(),
            random: Random::new(random.bits()),
            clients,
            long: None,
        };
        if lasting == Lasting::Long && NodeInstant::now() >= next_long && random.percent(50) {
            let long = one.span(LONG_MS.0, LONG_MS.1);
            next_long = NodeInstant::now() + long + PAUSE_AFTER_LONG;
            one.long = Some(long);
        }
        drop(NodeRt::spawn(one.happen(fault)));
    }
}

/// One fault in progress.
struct One {
    stage: Stage,
    random: Random,
    clients: u32,
    /// The duration, if this is a long fault.
    long: Option<Duration>,
}

impl One {
    async fn happen(mut self, fault: Fault) {
        let stage = self.stage.clone();
        if matches!(fault, Fault::Copies | Fault::ReplaceHost | Fault::WrongClock)
            && !members::are_complete(&stage)
        {
            return;
        }
        let _operator = if matches!(
            fault,
            Fault::ReplaceMember | Fault::ReplaceHost | Fault::LoseMember | Fault::Restore
        ) {
            let Some(operator) = stage.operator().filter(|_| members::are_settled(&stage)) else {
                return;
            };
            Some(operator)
        } else {
            None
        };
        stage.notes().say(&fault.counted_as());
        stage.notes().count(&fault.counted_as());
        let disturbs =
            fault.share().0 == Part::Leases && !matches!(fault, Fault::PauseClient | Fault::Copies);
        if disturbs {
            self.stage.notes().fault_on();
        }
        match fault {
            Fault::Crash => self.crash().await,
            Fault::AllDown => self.all_down().await,
            Fault::PauseNode => self.pause_node().await,
            Fault::SickNode => self.sick_node().await,
            Fault::WrongClock => self.wrong_clock().await,
            Fault::PauseClient => self.pause_client().await,
            Fault::Isolate => self.isolate().await,
            Fault::CutOneWay => self.cut_one_way().await,
            Fault::CutPair => self.cut_pair().await,
            Fault::StaleAddress => self.stale_address().await,
            Fault::OneWayCalls => self.one_way_calls().await,
            Fault::ResetLinks => self.reset_links().await,
            Fault::SlowLinks => self.slow_links().await,
            Fault::LossyLinks => self.lossy_links().await,
            Fault::FlappingLinks => self.flapping_links().await,
            Fault::SlowDisk => self.slow_disk().await,
            Fault::StalledDisk => self.stalled_disk().await,
            Fault::FailedDisk => self.failed_disk().await,
            Fault::HandOver => self.hand_over().await,
            Fault::Restart => self.restart().await,
            Fault::ReplaceMember => self.replace_member().await,
            Fault::LoseMember => self.lose_member().await,
            Fault::Restore => self.restore().await,
            Fault::Copies => self.copies().await,
            Fault::ReplaceHost => self.replace_host().await,
            Fault::CrashLedger => self.crash_ledger().await,
            Fault::SlowLedger => self.slow_ledger().await,
            Fault::CrashPublisher => self.crash_publisher().await,
            Fault::PausePublisher => self.pause_publisher().await,
            Fault::OutsideDown => self.outside(Mood::Down).await,
            Fault::OutsideLossy => self.outside(Mood::Lossy).await,
        }
        if disturbs {
            self.stage.notes().fault_off();
        }
    }

    fn node(&mut self) -> u64 {
        // Prefer the leader, because its faults matter most.
        let stores = self.stage.stores();
        let leader = stores.iter().find_map(|(_, store)| store.leader());
        let leader = leader.filter(|leader| self.stage.ids().contains(leader));
        match leader {
            Some(leader) if self.random.percent(50) => leader,
            _ => self.stage.some_node(&mut self.random),
        }
    }

    fn span(&mut self, least_ms: u64, most_ms: u64) -> Duration {
        Duration::from_millis(least_ms + self.random.below(most_ms - least_ms))
    }

    /// Waits for the fault's duration. A long fault ends early if the safety phase does.
    async fn last(&mut self, least_ms: u64, most_ms: u64) {
        let Some(long) = self.long.take() else {
            let lasts = self.span(least_ms, most_ms);
            return NodeRt::sleep(lasts).await;
        };
        self.stage.notes().count("long fault");
        let until = NodeInstant::now() + long;
        while NodeInstant::now() < until && self.stage.phase() == Phase::Safety {
            NodeRt::sleep(LOOK_EVERY).await;
        }
    }
}

/// Heals every fault that may still be active.
pub(super) fn heal(stage: &Stage, clients: u32) {
    stage.net().set_every_link(USUAL_LINK);
    rewards::heal(stage);
    for node in stage.ids() {
        if let Some(disk) = stage.disk(node) {
            disk.behave(DiskBehaviour::default());
        }
        testing::resume(node);
        stage.start(node);
    }
    for client in 0..u64::from(clients) {
        testing::resume(CLIENTS_FROM + client);
    }
}
