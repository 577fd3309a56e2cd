//! Seeded spends and voids go to `core::spend` and to PostgreSQL. Results, receipts and wallets must be the same.

use std::collections::BTreeSet;

use lease_core::{Fence, FenceToken, LeaseName};
use tokio_postgres::Client;

use super::functions::{CONFLICT, STALE};
use super::grants::request;
use super::{Dice, PostgresStore, database, seeds};
use crate::core::spend::{self, Balances, Debt, Refusal};
use crate::core::spend_tests::Shop;
use crate::event_id::RewardEventId;
use crate::ledger::Ledger;
use crate::store::postgres::tests::worker::{self, as_worker};
use crate::testing::server::connect;
use crate::types::{Amount, Bundle, Claim, Item, PlayerId, Reason, Receipt};

/// Their byte order differs from the order of jsonb keys and from most collations.
const ITEMS: [&str; 4] = ["gold", "xp", "Tickets", "금화"];
const WALLET: &str = "CREATE TABLE wallet (item text PRIMARY KEY, balance bigint NOT NULL); \
     CREATE FUNCTION credit(entry ledger_entry) RETURNS bigint LANGUAGE sql AS $$ \
       INSERT INTO wallet VALUES (entry.item, 0) ON CONFLICT DO NOTHING; \
       UPDATE wallet SET balance = balance + entry.amount WHERE item = entry.item RETURNING balance $$; \
     SELECT ledger_set_wallet('credit', spends => true, guarded => false)";
/// Each call returns its outcome, its balances, and the SQLSTATE and constraint of an error.
const SPEND: &str = "SELECT outcome, balances::text, NULL, NULL FROM jsonb_to_record($1::text::jsonb) \
       AS r (event text, cost jsonb, items jsonb, resource text, token bigint, metadata jsonb), \
     ledger_spend('PLAYER', event, cost, items, resource, token, metadata => metadata)";
const SPEND_MANY: &str =
    "SELECT outcome, balances::text, error_code, error_constraint FROM ledger_grant_many($1::text::jsonb)";
const VOID: &str =
    "SELECT outcome, balances::text, NULL, NULL FROM ledger_void_event('PLAYER', $1, 'refund')";
const GRANT: &str =
    "SELECT FROM ledger_grant('PLAYER', $1, jsonb_build_object($2::text, 20), unfenced => true)";

/// The outcome or SQLSTATE, and the balances or the constraint.
type Reply = (String, String);

fn failure(code: &str, constraint: Option<&str>) -> Reply {
    match (code, constraint) {
        (CONFLICT, Some("void")) => ("FN003/void".to_owned(), String::new()),
        ("FN010", Some(item)) => (code.to_owned(), item.to_owned()),
        _ => (code.to_owned(), String::new()),
    }
}

fn success(changed: &Balances, [if_changed, otherwise]: [&str; 2]) -> Reply {
    let outcome = if changed.is_empty() { otherwise } else { if_changed };
    let balances = changed
        .iter()
        .map(|(item, balance)| (item.as_str(), balance.to_string()));
    (
        outcome.to_owned(),
        serde_json::Value::from_iter(balances).to_string(),
    )
}

struct Run {
    shop: Shop,
    ledger: Ledger,
    session: Client,
    player: PlayerId,
    debt: Debt,
    seed: u64,
    dice: Dice,
    step: u64,
    outcomes: BTreeSet<String>,
}

impl Run {
    /// An event usually has the same entries, so that most repeats are replays.
    fn order(&mut self) -> Bundle {
        let number = self.step / 3 + self.dice.below(5);
        let token = FenceToken::new(1 + self.step / 20 + self.dice.below(12).min(1)).unwrap();
        let fence = Fence::new(
            LeaseName::new(format!("lock:player-{}", self.player)).unwrap(),
            token,
        );
        let event = RewardEventId::parse(format!("shop-{number}")).unwrap();
        let claim = Claim::builder(fence, self.player, event, 1).metadata("step", self.step.to_string());

        let mut usual = Dice(self.seed.rotate_left(32) ^ number);
        let mut parts = [Vec::new(), Vec::new(), Vec::new()];
        for name in ITEMS {
            let (mut part, mut amount) = (usual.pick(&[0, 1, 2, 2]), usual.pick(&[1, 3, 8]));
            match self.dice.below(40) {
                0 | 1 => part = self.dice.pick(&[0, 1, 2]),
                2 => amount += 1,
                _ => {}
            }
            parts[part].push((Item::new(name).unwrap(), Amount::new(amount).unwrap()));
        }
        let [mut cost, mut items, mut unused] = parts;
        if cost.is_empty() {
            cost.extend(unused.pop().or_else(|| items.pop()));
        }
        spend::entries(&claim.build().unwrap(), &cost, &items).unwrap()
    }

    async fn expect(&mut self, select: &str, argument: &str, expected: Vec<Reply>) {
        let reply = |row: &tokio_postgres::Row| match row.get(2) {
            Some(code) => failure(code, row.get(3)),
            None => {
                let mut balances: serde_json::Value =
                    row.get::<_, Option<&str>>(1).unwrap_or("{}").parse().unwrap();
                balances.sort_all_objects();
                (row.get(0), balances.to_string())
            }
        };
        let select = select.replace("PLAYER", &self.player.to_string());
        let result = as_worker(&self.session, self.session.query(&select, &[&argument])).await;
        let actual = match result.as_ref().map_err(|error| error.as_db_error().unwrap()) {
            Ok(rows) => rows.iter().map(reply).collect(),
            Err(error) => vec![failure(error.code().code(), error.constraint())],
        };
        assert_eq!(
            actual,
            expected,
            "seed {}, {:?}: {argument} {:?}",
            self.seed,
            self.debt,
            result.err()
        );
        self.outcomes
            .extend(actual.into_iter().map(|(outcome, _)| outcome));
    }

    fn decide(&mut self, order: &Bundle) -> Reply {
        match self.shop.spend(order) {
            Ok(changed) => success(&changed, ["applied", "replayed"]),
            Err(Refusal::Entry(outcome)) if outcome.name() == "stale-token" => failure(STALE, None),
            Err(Refusal::Entry(_)) => failure(CONFLICT, None),
            Err(Refusal::Voided(_)) => failure(CONFLICT, Some("void")),
            Err(Refusal::Insufficient(item)) => failure("FN010", Some(item.as_str())),
            Err(Refusal::Overflow(_)) => failure("FN008", None),
        }
    }

    async fn spend(&mut self) {
        let order = self.order();
        let expected = self.decide(&order);
        let is_applied = expected.0 == "applied";
        self.expect(SPEND, &request(order.claims()), vec![expected]).await;
        for entry in order.claims().iter().filter(|_| is_applied) {
            let stored = self
                .ledger
                .get(self.player, entry.event())
                .await
                .unwrap()
                .unwrap();
            let entry = Claim {
                attempt: stored.attempt().clone(),
                ..entry.clone()
            };
            assert_eq!(
                stored,
                Receipt::issue(&entry, stored.claim_id(), stored.recorded_at())
            );
            if stored.bundle().is_some() {
                let alone = self
                    .ledger
                    .reverse(self.player, stored.event(), Reason::new("refund").unwrap())
                    .await;
                assert!(
                    alone.is_err_and(|error| !error.is_retryable()),
                    "seed {}: {stored}",
                    self.seed
                );
            }
        }
    }

    /// A group must do what its spends do one by one.
    async fn spend_many(&mut self) {
        let orders = [self.order(), self.order(), self.order()];
        let expected = orders.iter().map(|order| self.decide(order)).collect();
        let group = orders.map(|order| request(order.claims())).join(",");
        self.expect(SPEND_MANY, &format!("[{group}]"), expected).await;
    }

    /// Spends every balance to exactly 0, so that a void cannot take an item back without a debt.
    async fn empty_wallet(&mut self, mut claim: Claim) {
        claim.event = RewardEventId::parse(format!("all-{}", self.step)).unwrap();
        let held = self.shop.balances.iter();
        let cost = Vec::from_iter(
            held.filter_map(|(item, balance)| Some((item.clone(), Amount::new(*balance).ok()?))),
        );
        if let Ok(order) = spend::entries(&claim, &cost, &[]) {
            let expected = self.decide(&order);
            self.expect(SPEND, &request(order.claims()), vec![expected]).await;
        }
    }

    async fn void(&mut self) {
        let mut claim = self.order().claims()[0].clone();
        // Often an older spend, whose items may be gone.
        let number = (self.step / 3 + 3).saturating_sub(self.dice.below(12));
        claim.event = RewardEventId::parse(format!("shop-{number}")).unwrap();
        if self.dice.below(3) == 0 {
            self.empty_wallet(claim.clone()).await;
        }
        let expected = self.shop.void(&claim, self.debt);
        if self.dice.below(3) == 0 {
            let actual = self
                .ledger
                .void(self.player, claim.event(), Reason::new("refund").unwrap())
                .await;
            assert_eq!(actual.is_ok(), expected.is_ok(), "seed {}: {actual:?}", self.seed);
            return;
        }
        let expected = expected.map_or(failure("FN008", None), |it| success(&it, ["reversed", "voided"]));
        self.expect(VOID, claim.event().as_str(), vec![expected]).await;
    }

    async fn grant(&mut self) {
        let (event, item) = (format!("quest-{}", self.step), self.dice.pick(&ITEMS));
        let grant = GRANT.replace("PLAYER", &self.player.to_string());
        self.session.query(&grant, &[&event, &item]).await.unwrap();
        *self.shop.balances.entry(Item::new(item).unwrap()).or_default() += 20;
    }

    async fn compare_wallet(&self) {
        let rows = self.session.query("TABLE wallet", &[]).await.unwrap();
        let balances = rows
            .iter()
            .map(|row| (Item::new(row.get::<_, &str>(0)).unwrap(), row.get(1)));
        assert_eq!(
            Balances::from_iter(balances),
            self.shop.balances,
            "seed {}, step {}",
            self.seed,
            self.step
        );
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn rust_and_sql_decide_spends_alike() {
    for seed in seeds() {
        let url = database().await;
        let mut run = Run {
            shop: Shop::default(),
            ledger: Ledger::open(PostgresStore::open(&url).await.unwrap()),
            session: connect(&url).await.unwrap(),
            // SQL has shortcuts for numbers, which a text id does not take.
            player: PlayerId::parse(if seed == 1 { "7" } else { "auth0|Ab1" }).unwrap(),
            debt: if seed % 2 == 0 {
                Debt::Allowed
            } else {
                Debt::Refused
            },
            seed,
            dice: Dice(seed),
            step: 0,
            outcomes: BTreeSet::new(),
        };
        worker::create(&run.session).await;
        run.session.batch_execute(WALLET).await.unwrap();
        if run.debt == Debt::Refused {
            let check = "ALTER TABLE wallet ADD CHECK (balance >= 0)";
            run.session.batch_execute(check).await.unwrap();
        }
        for step in 0..300 {
            run.step = step;
            match run.dice.below(14) {
                0..=3 => run.grant().await,
                4..=6 => Box::pin(run.void()).await,
                7..=10 => Box::pin(run.spend_many()).await,
                _ => Box::pin(run.spend()).await,
            }
            run.compare_wallet().await;
        }
        assert_eq!(run.ledger.audit().await.unwrap().violations, []);
        if seed == 1 {
            let all = "FN001 FN003 FN003/void FN008 FN010 applied replayed reversed voided";
            assert_eq!(Vec::from_iter(run.outcomes).join(" "), all);
        }
    }
}
