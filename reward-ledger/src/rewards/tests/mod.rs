//! Runs `tests/data/reward-cases.json`.
//!
//! Each case starts with an empty ledger whose wallet allows debts. A step's `expect` has some fields of the result or error.
//! `balances` are those of player 42 at the end. An optional `history` has the kind, item and amount of that player's entries,
//! newest first. Every void and refund has the reason `refunded`. Amounts need 64 bits.
//!
//! A case with `"needs": "kept_balances"` does not run on a wallet function. A step with `at_once` is sent that many times
//! concurrently, with `{n}` in its event replaced by 1, 2 and so on. Its `expect` counts the replies by outcome or error.

#[cfg(feature = "sled")]
mod balance;
#[cfg(feature = "test-store")]
mod lease;
pub(super) mod read;
pub(crate) mod refund;
#[cfg(feature = "sled")]
pub(crate) mod refund_order;
#[cfg(all(feature = "server", feature = "test-store"))]
pub(super) mod trace;
#[cfg(feature = "postgres")]
pub(crate) mod wallet;

use std::collections::BTreeMap;

use futures_util::future::join_all;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    Amounts, Claim, ClaimOutcome, Fence, FenceToken, LeaseName, Ledger, MemoryStore, OutboxQuery,
    RewardBackend, RewardDelivery, RewardError, RewardReader, Rewards, SettingError,
};

#[derive(Debug, Deserialize)]
pub(crate) struct Case {
    pub(crate) name: String,
    #[cfg(feature = "postgres")]
    needs: Option<String>,
    pub(crate) steps: Vec<Step>,
    pub(crate) balances: Amounts,
    history: Option<Vec<String>>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Step {
    pub(crate) call: String,
    pub(crate) player: String,
    pub(crate) event: String,
    pub(crate) items: Amounts,
    pub(crate) cost: Cost,
    pub(crate) source_key: Option<String>,
    pub(crate) source_once: Option<bool>,
    pub(crate) metadata: BTreeMap<String, String>,
    pub(crate) refunded: i64,
    pub(crate) price: i64,
    at_once: Option<u32>,
    expect: Value,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(untagged)]
pub(crate) enum Cost {
    Plain(Amounts),
    Ordered { amount: i64, from: Vec<String> },
}

impl Default for Cost {
    fn default() -> Self {
        Self::Plain(Amounts::new())
    }
}

impl Case {
    pub(crate) fn all() -> Vec<Self> {
        serde_json::from_str(include_str!("../../../tests/data/reward-cases.json")).unwrap()
    }

    /// The cases that also hold on a wallet function.
    #[cfg(feature = "postgres")]
    pub(crate) fn on_wallet() -> Vec<Self> {
        let mut cases = Self::all();
        cases.retain(|case| case.needs.is_none());
        cases
    }

    pub(crate) async fn run(&self, ledger: &Ledger) {
        let rewards = Rewards::unfenced(ledger.clone());
        for step in &self.steps {
            step.run(&rewards).await;
        }
        assert_eq!(ledger.audit().await.unwrap().violations, [], "{}", self.name);
    }

    pub(crate) async fn check_history(&self, rewards: &Rewards<impl RewardReader>) {
        let Some(expected) = &self.history else { return };
        let entries = rewards.history(42).await.unwrap().entries;
        let found = entries
            .iter()
            .map(|it| format!("{} {} {}", json!(it.kind).as_str().unwrap(), it.item, it.amount));
        assert_eq!(&Vec::from_iter(found), expected, "{}", self.name);
    }

    pub(crate) async fn check_balances(&self, ledger: &Ledger) {
        let rewards = Rewards::unfenced(ledger.clone());
        for (item, balance) in &self.balances {
            assert_eq!(
                rewards.balance(42, item).await.unwrap(),
                *balance,
                "{}",
                self.name
            );
        }
        self.check_history(&rewards).await;
        let report = ledger.audit().await.unwrap();
        assert!(
            report.is_clean() && report.wallet_checked && report.outbox_open == 0,
            "{report:?}"
        );
    }
}

impl Step {
    pub(super) async fn run(&self, rewards: &Rewards<impl RewardBackend>) {
        self.run_with(async |step| step.reply(rewards).await).await;
    }

    /// Checks the replies that `send` gets.
    pub(crate) async fn run_with(&self, send: impl AsyncFn(&Self) -> Value) {
        let Some(times) = self.at_once else {
            return self.check(send(self).await);
        };
        let copies = Vec::from_iter((1..=times).map(|number| Self {
            event: self.event.replace("{n}", &number.to_string()),
            ..self.clone()
        }));
        let mut counts = BTreeMap::<String, u32>::new();
        for reply in join_all(copies.iter().map(|copy| send(copy))).await {
            let name = reply["error"].as_str().or(reply["outcome"].as_str());
            *counts.entry(name.unwrap().to_owned()).or_default() += 1;
        }
        assert_eq!(json!(counts), self.expect, "{self:?}");
    }

    /// The fields of `ledger_call` and of the HTTP API that name the step's source key, or else its event.
    #[cfg(feature = "postgres")]
    pub(crate) fn subject(&self) -> Value {
        match &self.source_key {
            Some(key) => json!({ "source_key": key }),
            None => json!({ "player_id": self.player, "reward_event_id": self.event }),
        }
    }

    /// The result or the error.
    pub(crate) async fn reply(&self, rewards: &Rewards<impl RewardBackend>) -> Value {
        self.send(rewards).await.unwrap_or_else(|error| describe(&error))
    }

    fn check(&self, mut found: Value) {
        if let Some(fields) = found.as_object_mut() {
            fields.retain(|name, _| name == "error" || self.expect.get(name).is_some());
        }
        assert_eq!(found, self.expect, "{self:?}");
    }

    async fn send(&self, rewards: &Rewards<impl RewardBackend>) -> Result<Value, RewardError> {
        let (player, event, items) = (&self.player, &self.event, self.items.clone());
        Ok(match self.call.as_str() {
            "grant" => {
                let mut grant = rewards.grant(player, event, items);
                for (key, value) in &self.metadata {
                    grant = grant.metadata(key, value);
                }
                json!(match (&self.source_key, self.source_once) {
                    (Some(key), Some(false)) => grant.shared_source_key(key).await?,
                    (Some(key), _) => grant.source_key(key).await?,
                    (None, _) => grant.await?,
                })
            }
            "spend" => {
                let spend = match &self.cost {
                    Cost::Plain(cost) => rewards.spend(player, event, cost.clone()),
                    Cost::Ordered { amount, from } => rewards.spend_in_order(player, event, *amount, from),
                };
                json!(spend.items(items).await?)
            }
            "refund_part" => {
                let key = self.source_key.as_ref().unwrap();
                json!(
                    rewards
                        .refund_part(key, self.refunded, self.price, "refunded")
                        .await?
                )
            }
            "void_event" => json!(rewards.void_event(player, event, "refunded").await?),
            "void_source" => json!(
                rewards
                    .void_source(self.source_key.as_ref().unwrap(), "refunded")
                    .await?
            ),
            "retry_owed" => json!(match &self.source_key {
                Some(key) => rewards.retry_owed_source(key).await?,
                None => rewards.retry_owed_event(player, event).await?,
            }),
            "get" => json!(rewards.get(player, event).await?),
            "get_purchase" => json!(rewards.get_purchase(self.source_key.as_ref().unwrap()).await?),
            other => panic!("unknown call {other}"),
        })
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "no case expects another error")]
fn describe(error: &RewardError) -> Value {
    match error {
        RewardError::Invalid { .. } => json!({ "error": "invalid" }),
        RewardError::InsufficientBalance { item } => json!({ "error": "insufficient_balance", "item": item }),
        RewardError::Conflict { subject, .. } => json!({ "error": "conflict", "subject": subject.name() }),
        RewardError::Voided { .. } => json!({ "error": "voided" }),
        RewardError::Rejected { .. } => json!({ "error": "rejected" }),
        RewardError::NotGranted { .. } => json!({ "error": "not_granted" }),
        other => json!({ "error": format!("{other:?}") }),
    }
}

#[tokio::test]
async fn the_cases_hold_in_memory() {
    for case in Case::all() {
        let ledger = Ledger::in_memory();
        case.run(&ledger).await;
        case.check_balances(&ledger).await;
    }
}

#[tokio::test]
async fn without_balances_a_purchase_and_its_refund_are_deliveries_that_cancel_out() {
    let ledger = Ledger::open(MemoryStore::new());
    let rewards = Rewards::unfenced(ledger.clone());
    let granted = rewards.grant(42, "pack", [("gold", 500)]).await.unwrap();
    assert_eq!(
        (granted.delivery, granted.balances.len()),
        (Some(RewardDelivery::Outbox), 0)
    );
    let spent = rewards.spend(42, "shop:1", [("gold", 1)]).await;
    assert!(matches!(spent, Err(RewardError::NoBalances { .. })));
    assert!(matches!(
        rewards.balance(42, "gold").await,
        Err(RewardError::NoBalances { .. })
    ));
    assert!(matches!(
        ledger.keep_balances().await,
        Err(SettingError::Refused { .. })
    ));

    let voided = rewards.void_event(42, "pack", "refunded").await.unwrap();
    assert_eq!(voided.delivery, Some(RewardDelivery::Outbox));
    let retried = rewards.retry_owed_event(42, "pack").await;
    assert!(matches!(retried, Err(RewardError::NoBalances { .. })));
    let page = ledger.deliveries(OutboxQuery::All, None, 9).await.unwrap();
    assert_eq!(
        Vec::from_iter(page.deliveries.iter().map(|it| it.signed_amount())),
        [500, -500]
    );
}

pub(crate) fn fence(token: u64) -> Fence {
    Fence::new(
        LeaseName::new("lock:player-42").unwrap(),
        FenceToken::new(token).unwrap(),
    )
}

#[tokio::test]
async fn a_callers_stale_fence_neither_grants_nor_spends() {
    let (rewards, gold) = (Rewards::unfenced(Ledger::in_memory()), [("gold", 500)]);
    // The replay raises the fence too.
    for token in [1, 3] {
        rewards.grant(42, "pack", gold).fence(fence(token)).await.unwrap();
    }
    let granted = rewards.grant(42, "late", gold).fence(fence(2)).await;
    let spent = rewards.spend(42, "shop", gold).fence(fence(2)).await;
    for refused in [granted, spent] {
        assert!(
            matches!(refused, Err(RewardError::StaleToken { .. })),
            "{refused:?}"
        );
        let message = refused.unwrap_err().to_string();
        assert!(message.ends_with("acquire it again"), "{message}");
    }
    assert_eq!(rewards.balance(42, "gold").await.unwrap(), 500);
}

#[tokio::test]
async fn the_result_of_a_claim_survives_serde_with_its_reversal() {
    let (ledger, event) = (Ledger::in_memory(), "pack".parse().unwrap());
    let claim = Claim::builder(fence(1), 42, event, 500)
        .item("gold")
        .build()
        .unwrap();
    assert!(ledger.claim(claim.clone()).await.unwrap().is_accepted());
    Rewards::unfenced(ledger.clone())
        .void_event(42, "pack", "refunded")
        .await
        .unwrap();
    let replayed = ledger.claim(claim).await.unwrap();

    let mut value = json!(replayed);
    assert_eq!(value["replayed"]["reversal"]["reason"], "refunded");
    let read = ClaimOutcome::deserialize(&value).unwrap();
    assert_eq!((&read, read.reversal()), (&replayed, replayed.reversal()));
    value["replayed"]["signed_amount"] = json!(501);
    assert!(ClaimOutcome::deserialize(&value).is_err());
}

/// Not among the shared cases, because the released `ledger_grant` accepts it.
#[tokio::test]
async fn an_empty_item_is_refused() {
    let rewards = Rewards::unfenced(Ledger::in_memory());
    let refused = rewards.grant(42, "pack", [("", 500)]).await;
    assert!(matches!(refused, Err(RewardError::Invalid { .. })));
    assert_eq!(rewards.balance(42, "").await.unwrap(), 0);
}
