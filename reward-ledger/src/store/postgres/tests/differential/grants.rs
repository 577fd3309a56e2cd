//! `ledger_grant`, `ledger_grant_many` and their voids.

use std::collections::BTreeMap;

use super::Pair;
use super::functions::{CONFLICT, STALE};
use crate::clock::Clock as _;
use crate::core::{BatchOutcome, ClaimOutcome, VoidOutcome};
use crate::ledger::Ledger;
use crate::store::postgres::link::Params;
use crate::store::postgres::tests::worker::as_worker;
use crate::types::{Amount, AttemptId, Bundle, Claim, Item, Reason};

const GRANT: &str = "SELECT concat_ws(' ', outcome, claim_id) FROM jsonb_to_record($1::text::jsonb) AS r (player text, \
       event text, items jsonb, resource text, token bigint, unfenced boolean, source_key text, source_once boolean, metadata jsonb), \
     ledger_grant(player, event, items, resource, token, unfenced, source_key, source_once, metadata)";
const GRANT_MANY: &str = "SELECT coalesce(error_code, outcome) FROM ledger_grant_many($1::text::jsonb)";
/// The claims of this step, without the ids that a group assigns in another order.
const NEW_CLAIMS: &str = "SELECT (player_id, player_text, reward_event_id, item, amount, fence_token, redeemed_source)::text \
     FROM reward_claim WHERE recorded_at_ms = reward_now_ms() ORDER BY 1";

/// A grant or spend as an element of the argument of `ledger_grant_many`.
pub(super) fn request(claims: &[Claim]) -> String {
    let amounts = |is_cost| {
        let entries = claims.iter().filter(|it| it.is_cost() == is_cost);
        let entries = BTreeMap::from_iter(entries.map(|it| (it.item.as_str(), it.amount.get())));
        Some(entries).filter(|it| !it.is_empty())
    };
    let (claim, extras) = (&claims[0], &claims[0].extras);
    let mut request = serde_json::json!({
        "player": claim.player.to_string(),
        "event": claim.event.as_str(),
        "cost": amounts(true),
        "items": amounts(false),
        "resource": claim.resource().map(|it| str::from_utf8(it.as_bytes()).unwrap()),
        "token": claim.token().map(lease_core::FenceToken::get),
        "unfenced": claim.token().is_none(),
        "source_key": extras.source_key,
        "source_once": extras.source_key.as_ref().map(|_| extras.source_once),
        "metadata": extras.metadata,
    });
    request
        .as_object_mut()
        .unwrap()
        .retain(|_, value| !value.is_null());
    request.to_string()
}

impl Pair {
    fn grant(&mut self, place: u64) -> Vec<Claim> {
        let mut claim = self.claim();
        claim.attempt = AttemptId::new(format!("grant-{}-{place}", self.clock.now().get())).unwrap();
        let mut entries = vec![(None, claim.item.clone(), claim.amount)];
        if claim.item.as_str() != "xp" && (claim.extras.bundle.is_some() || self.dice.below(4) == 0) {
            entries.push((None, Item::new("xp").unwrap(), Amount::new(2).unwrap()));
        }
        let claims = Bundle::of_entries("bundle", &claim, entries)
            .unwrap()
            .claims()
            .to_vec();
        self.earlier.push(claims[0].clone());
        claims
    }

    /// A group decides its voided requests before it writes the others, so they come first.
    async fn group(&mut self) -> Vec<Vec<Claim>> {
        let mut grants = Vec::new();
        for place in 0..self.dice.pick(&[1, 2, 4]) {
            let claims = self.grant(place);
            let outcomes = self.sled.preview(claims.clone()).await.unwrap();
            let is_voided = matches!(outcomes[0], Some(ClaimOutcome::Voided(_)));
            grants.insert(if is_voided { 0 } else { grants.len() }, claims);
        }
        grants
    }

    async fn texts(&self, select: &str, params: Params<'_>) -> Vec<String> {
        let rows = self.session.query(select, params).await.unwrap();
        rows.iter().map(|row| row.get(0)).collect()
    }

    /// A group, which is rolled back, must do what its grants then do one by one.
    pub(super) async fn grant_in_sql(&mut self) {
        let grants = self.group().await;
        let group = format!(
            "[{}]",
            Vec::from_iter(grants.iter().map(|it| request(it))).join(",")
        );
        self.set_time().await;
        self.session.batch_execute("BEGIN").await.unwrap();
        let together = (
            as_worker(&self.session, self.texts(GRANT_MANY, &[&group])).await,
            self.texts(NEW_CLAIMS, &[]).await,
        );
        self.session.batch_execute("ROLLBACK").await.unwrap();
        self.rewind_sequence().await;

        let mut outcomes = Vec::new();
        for claims in grants {
            outcomes.push(self.grant_alone(claims).await.to_owned());
        }
        self.outcomes
            .extend(outcomes.iter().map(|it| format!("grant:{it}")));
        assert_eq!(
            together,
            (outcomes, self.texts(NEW_CLAIMS, &[]).await),
            "seed {}: {group}",
            self.seed
        );
    }

    /// Returns the outcome or the SQLSTATE.
    async fn grant_alone(&self, mut claims: Vec<Claim>) -> &'static str {
        let previews = self.sled.preview(claims.clone()).await.unwrap();
        let (mut last, mut repeats) = (self.sled.standing().await.unwrap().last.get(), Vec::new());
        for (claim, preview) in claims.iter_mut().zip(previews) {
            if preview.is_some() {
                repeats.push(claim.clone());
            } else {
                // The attempt id that SQL derives, so that the receipts are identical.
                last += 1;
                claim.attempt = AttemptId::new(format!("sql.{:x}.{last}", self.clock.now().get())).unwrap();
            }
        }
        let (outcome, id) = match self.sled.claim_all(claims.clone()).await.unwrap() {
            BatchOutcome::Accepted(all) => {
                let outcome = if all.iter().any(|it| it.name() == "applied") {
                    "applied"
                } else if all.iter().all(|it| it.reversal().is_some()) {
                    "voided"
                } else {
                    "replayed"
                };
                (outcome, Some(all[0].receipt().unwrap().claim_id()))
            }
            BatchOutcome::Refused(all) if matches!(all[0].outcome, ClaimOutcome::Voided(_)) => {
                // For a grant this is no refusal, so it raises the fence.
                let _voided = self.sled.claim(claims[0].clone()).await.unwrap();
                ("voided", None)
            }
            BatchOutcome::Refused(all) if all[0].outcome.name() == "stale-token" => (STALE, None),
            BatchOutcome::Refused(_) => (CONFLICT, None),
        };
        let fence = async |ledger: &Ledger| ledger.fence(claims[0].resource()?).await.unwrap()?.seen;
        let seen = fence(&self.sled).await;
        let expected = match id {
            Some(id) => format!("{outcome} {id}"),
            // ledger_grant takes its fence before it can find that two players share a hash.
            None if claims[0].token() < seen => STALE.to_owned(),
            None => outcome.to_owned(),
        };
        self.expect(GRANT, &[&request(&claims)], &expected).await;
        self.rewind_sequence().await;
        assert_eq!(fence(&self.postgres).await, seen, "seed {}", self.seed);
        if id.is_some() && !repeats.is_empty() {
            // sled has stored the attempt of the replay, and a grant has none.
            let _replayed = self.postgres.claim_all(repeats).await.unwrap();
        }
        outcome
    }

    pub(super) async fn refund_in_sql(&mut self) {
        let (claim, reason) = (self.claim(), Reason::new("refund").unwrap());
        let before = self.sled.standing().await.unwrap().last;
        let (player, event) = (claim.player.to_string(), claim.event.as_str());
        let (call, params, outcome): (_, Params<'_>, _) = match &claim.extras.source_key {
            Some(key) => {
                let voided = self.sled.void_source(key, reason).await.unwrap();
                (
                    "ledger_void_source_key($1, 'refund')",
                    &[key],
                    VoidOutcome::Reversed(voided.reversals),
                )
            }
            None => {
                let voided = self.sled.void(claim.player, &claim.event, reason).await.unwrap();
                ("ledger_void_event($1, $2, 'refund')", &[&player, &event], voided)
            }
        };
        let select =
            format!("SELECT concat_ws(' ', outcome, reversals, (delivery IS NOT NULL)::text) FROM {call}");
        let reversals = match outcome {
            VoidOutcome::Reversed(all) => all,
            VoidOutcome::Voided(_) | VoidOutcome::Replayed(_) => Vec::new(),
            VoidOutcome::Refused(_) => return self.expect(&select, params, CONFLICT).await,
        };
        let new = reversals.iter().filter(|it| it.id > before).count();
        let outcome = if new == 0 { "voided" } else { "reversed" };
        let was_granted = !reversals.is_empty();
        self.expect(&select, params, &format!("{outcome} {new} {was_granted}"))
            .await;
        self.outcomes.insert(format!("void:{outcome}"));
    }
}
