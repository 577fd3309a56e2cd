//! The rules of a spend, on a model that the differential test also compares with SQL.

use std::collections::BTreeMap;

use lease_core::FenceToken;

use super::spend::{self, Balances, Debt, Refusal};
use super::{Attempt, NextClaim, View};
use crate::event_id::RewardEventId;
use crate::types::{Amount, Bundle, Claim, ClaimId, InvalidField, Item, Reason, Receipt, UnixMillis, Void};

/// One player's spends under one lease. It only stores what [`spend`] decides.
#[derive(Default)]
pub(crate) struct Shop {
    pub(crate) balances: Balances,
    receipts: BTreeMap<RewardEventId, Vec<Receipt>>,
    voids: BTreeMap<RewardEventId, Void>,
    seen: Option<FenceToken>,
}

impl Shop {
    /// Returns the balances that changed.
    pub(crate) fn spend(&mut self, spend: &Bundle) -> Result<Balances, Refusal> {
        let event = spend.claims()[0].event();
        let (receipts, void) = (self.receipts.get(event), self.voids.get(event));
        let view = |place: usize| View {
            attempt: Attempt::Unknown,
            seen: self.seen,
            applied: receipts.and_then(|all| all.get(place)).cloned(),
            earlier: None,
            void: void.filter(|_| receipts.is_none()).cloned(),
            redeemer: None,
            redeemed: None,
            next: NextClaim {
                claim_id: ClaimId::new(1),
                at: UnixMillis::new(0),
            },
        };
        let entries = Vec::from_iter(spend.claims().iter().zip((0..).map(view)));
        let reversed = receipts.and(void).map(|void| &void.reason);
        let spent = spend::decide(&entries, reversed, &self.balances)?;
        for effects in spent.effects {
            self.seen = self.seen.max(effects.raise.map(|fence| fence.token));
            self.receipts
                .entry(event.clone())
                .or_default()
                .extend(effects.insert);
        }
        self.balances.extend(spent.balances.clone());
        Ok(spent.balances)
    }

    /// Returns the balances that changed.
    pub(crate) fn void(&mut self, claim: &Claim, debt: Debt) -> Result<Balances, Refusal> {
        let event = claim.event();
        let entries = self
            .receipts
            .get(event)
            .filter(|_| !self.voids.contains_key(event));
        let changed = spend::void(entries.map_or(&[], Vec::as_slice), &self.balances, debt)?;
        let void = Void::new(claim.player(), event, UnixMillis::new(0), refund());
        self.voids.insert(event.clone(), void);
        self.balances.extend(changed.clone());
        Ok(changed)
    }
}

fn refund() -> Reason {
    Reason::new("refund").unwrap()
}

fn item(name: &str) -> Item {
    Item::new(name).unwrap()
}

fn balances(pairs: &[(&str, i64)]) -> Balances {
    pairs.iter().map(|&(name, amount)| (item(name), amount)).collect()
}

fn shop_with(pairs: &[(&str, i64)]) -> Shop {
    Shop {
        balances: balances(pairs),
        ..Shop::default()
    }
}

fn order(event: &str, cost: &[(&str, i64)], items: &[(&str, i64)]) -> Result<Bundle, InvalidField> {
    let entry = |&(name, amount): &(&str, i64)| (item(name), Amount::new(amount).unwrap());
    let [cost, items] = [cost, items].map(|pairs| Vec::from_iter(pairs.iter().map(entry)));
    let claim = Claim::unfenced_builder(7, RewardEventId::parse(event).unwrap(), 1);
    spend::entries(&claim.build().unwrap(), &cost, &items)
}

pub(crate) fn sword() -> Bundle {
    order("shop", &[("gold", 100)], &[("sword", 1)]).unwrap()
}

#[test]
fn a_spend_lists_its_costs_first_and_each_item_once() {
    let spend = order("shop", &[("xp", 1), ("gold", 1)], &[("axe", 1), ("Bow", 1)]).unwrap();
    let names = Vec::from_iter(spend.claims().iter().map(|it| it.stored_item().to_string()));
    assert_eq!(names, ["cost\tgold", "cost\txp", "Bow", "axe"]);
    assert!(order("shop", &[], &[("axe", 1)]).is_err());
    assert!(order("shop", &[("gold", 2), ("xp", 1)], &[("gold", 1)]).is_err());
}

#[test]
fn too_little_money_is_decided_again_and_a_replay_needs_none() {
    let mut shop = shop_with(&[("gold", 99)]);
    assert_eq!(shop.spend(&sword()), Err(Refusal::Insufficient(item("gold"))));
    shop.balances = balances(&[("gold", 100)]);
    assert_eq!(shop.spend(&sword()), Ok(balances(&[("gold", 0), ("sword", 1)])));
    assert_eq!(shop.spend(&sword()), Ok(Balances::new()));
}

#[test]
fn an_item_that_becomes_a_cost_is_a_conflict() {
    let mut shop = shop_with(&[("gold", 500)]);
    shop.spend(&sword()).unwrap();
    let other = order("shop", &[("gold", 100), ("sword", 1)], &[]).unwrap();
    assert!(matches!(shop.spend(&other), Err(Refusal::Entry(it)) if it.name() == "conflict"));
}

#[test]
fn a_voided_spend_is_refused_in_either_order() {
    for is_spent_first in [false, true] {
        let mut shop = shop_with(&[("gold", 500), ("sword", 0)]);
        if is_spent_first {
            shop.spend(&sword()).unwrap();
        }
        shop.void(&sword().claims()[0], Debt::Refused).unwrap();
        assert_eq!(shop.spend(&sword()), Err(Refusal::Voided(refund())));
        assert_eq!(shop.balances, balances(&[("gold", 500), ("sword", 0)]));
    }
}

#[test]
fn a_void_returns_the_cost_only_if_it_takes_the_item() {
    let mut shop = shop_with(&[("gold", 500)]);
    shop.spend(&sword()).unwrap();
    shop.spend(&order("melt", &[("sword", 1)], &[]).unwrap()).unwrap();
    let mut void = |debt| shop.void(&sword().claims()[0], debt);
    assert_eq!(void(Debt::Refused), Err(Refusal::Insufficient(item("sword"))));
    assert_eq!(void(Debt::Allowed), Ok(balances(&[("gold", 500), ("sword", -1)])));
}

#[test]
fn a_balance_does_not_wrap() {
    let mut shop = shop_with(&[("gold", 100), ("sword", i64::MAX)]);
    assert_eq!(shop.spend(&sword()), Err(Refusal::Overflow(item("sword"))));
}
