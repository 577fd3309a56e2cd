//! The requests that reach PostgreSQL through the `ledger_*` functions. A refusal rolls back, as that of a batch does.

use lease_core::{Fence, FenceToken, LeaseName};
use tokio_postgres::Row;

use super::{Pair, UUID};
use crate::clock::Clock as _;
use crate::core::{BatchOutcome, Judgement, PaymentOutcome, PaymentReport, ReportOutcome, VoidOutcome};
use crate::store::postgres::decode::signed;
use crate::store::postgres::link::Params;
use crate::types::{Amount, AttemptId, Claim, Item, Note, OrderId, PaymentResult, PaymentStart, Reason};

pub(super) const STALE: &str = "FN001";
pub(super) const CONFLICT: &str = "FN003";

fn arguments(fence: &Fence) -> (&str, i64) {
    (
        str::from_utf8(fence.resource.as_bytes()).unwrap(),
        signed(fence.token.get()),
    )
}

impl Pair {
    /// Makes the functions read the test's clock.
    pub(super) async fn share_clock(&self) {
        let replace = "CREATE OR REPLACE FUNCTION reward_now_ms() RETURNS bigint LANGUAGE sql \
             AS $$ SELECT current_setting('test.now')::bigint $$";
        self.session.batch_execute(replace).await.unwrap();
    }

    pub(super) async fn set_time(&self) {
        let set_time = format!("SET test.now = '{}'", self.clock.now().get());
        self.session.batch_execute(&set_time).await.unwrap();
    }

    /// Checks the rows of a query with one text column, or its SQLSTATE.
    pub(super) async fn expect(&self, select: &str, params: Params<'_>, expected: &str) {
        self.set_time().await;
        let result = self.session.query(select, params).await;
        let actual = match &result {
            Ok(rows) => Vec::from_iter(rows.iter().map(|row: &Row| row.get::<_, &str>(0))).join(", "),
            Err(error) => error.code().unwrap().code().to_owned(),
        };
        assert_eq!(
            actual,
            expected,
            "seed {}: {select} {params:?} {:?}",
            self.seed,
            result.err()
        );
    }

    /// The outcome, the first claim id and whether an item is reversed, or the SQLSTATE.
    async fn claim_on_sled(&self, claims: &[Claim]) -> String {
        match self.sled.claim_all(claims.to_vec()).await.unwrap() {
            BatchOutcome::Accepted(all) => {
                let reversed = all.iter().any(|it| it.reversal().is_some());
                format!(
                    "{} {} {reversed}",
                    all[0].name(),
                    all[0].receipt().unwrap().claim_id()
                )
            }
            BatchOutcome::Refused(all) if all[0].outcome.name() == "stale-token" => STALE.to_owned(),
            BatchOutcome::Refused(_) => CONFLICT.to_owned(),
        }
    }

    /// `call` finds the claim in `$1` to `$7`, followed by `more`.
    async fn claim_with(&self, call: &str, claims: &[Claim], more: Params<'_>) {
        let claim = &claims[0];
        let (Some(resource), Some(token)) = (claim.resource(), claim.token()) else {
            return;
        };
        let params: Params<'_> = &[
            &str::from_utf8(resource.as_bytes()).unwrap(),
            &signed(token.get()),
            &claim.player.to_string(),
            &claim.event.as_str(),
            &claim.attempt.as_str(),
            &claim.extras.source_key,
            &claim.extras.source_once,
        ];
        let select = format!("SELECT concat_ws(' ', outcome, claim_id, reversed::text) FROM {call}");
        self.expect(
            &select,
            &[params, more].concat(),
            &self.claim_on_sled(claims).await,
        )
        .await;
        self.rewind_sequence().await;
        let receipt = self.postgres.get(claim.player, &claim.event).await.unwrap();
        assert_eq!(
            receipt,
            self.sled.get(claim.player, &claim.event).await.unwrap(),
            "seed {}",
            self.seed
        );
    }

    pub(super) async fn claim_in_sql(&mut self) {
        let mut claim = self.claim();
        claim.extras.metadata.clear();
        claim.extras.bundle = None;
        let call = "ledger_claim($1, $2, $3, $4, $8, $9, $5, $6, $7)";
        self.claim_with(
            call,
            std::slice::from_ref(&claim),
            &[&claim.item.as_str(), &claim.amount.get()],
        )
        .await;
    }

    pub(super) async fn bundle_in_sql(&mut self) {
        // jsonb orders these differently, by their length first.
        let names = self
            .dice
            .pick::<&[&str]>(&[&[], &["gems"], &["gems"], &["xp", "Tickets"]]);
        let more = names
            .iter()
            .map(|name| (Item::new(name).unwrap(), Amount::new(2).unwrap()));
        let mut claims = self.builder().build_bundle(more).unwrap().claims().to_vec();
        for claim in &mut claims {
            claim.extras.metadata.clear();
        }
        let items = Vec::from_iter(
            claims
                .iter()
                .map(|it| format!(r#""{}": {}"#, it.item, it.amount.get())),
        );
        let call = "ledger_claim_items($1, $2, $3, $4, $8::text::jsonb, false, $5, $6, $7)";
        self.claim_with(call, &claims, &[&format!("{{{}}}", items.join(", "))])
            .await;
        self.earlier.extend(claims);
    }

    pub(super) async fn void_in_sql(&mut self) {
        let (claim, reason) = (self.claim(), Reason::new("refund").unwrap());
        let before = self.sled.standing().await.unwrap().last;
        let (player, event) = (claim.player.to_string(), claim.event.as_str());
        let (call, params, outcome): (_, Params<'_>, _) = match &claim.extras.source_key {
            Some(key) => {
                let voided = self.sled.void_source(key, reason).await.unwrap();
                (
                    "ledger_void_source($1, 'refund')",
                    &[key],
                    VoidOutcome::Reversed(voided.reversals),
                )
            }
            None => {
                let voided = self.sled.void(claim.player, &claim.event, reason).await.unwrap();
                ("ledger_void($1, $2, 'refund')", &[&player, &event], voided)
            }
        };
        let expected = match outcome {
            VoidOutcome::Reversed(all) => {
                Vec::from_iter(all.iter().filter(|it| it.id > before).map(|it| it.id.to_string())).join(", ")
            }
            VoidOutcome::Voided(_) | VoidOutcome::Replayed(_) => String::new(),
            VoidOutcome::Refused(_) => CONFLICT.to_owned(),
        };
        self.expect(&format!("SELECT id::text FROM {call}"), params, &expected)
            .await;
    }

    /// Several workers and an operator act on one new order.
    pub(super) async fn pay_in_sql(&mut self) {
        let name = self.clock.now().get().to_string();
        let spellings = [
            format!("order {name}-{UUID}"),
            format!(" ORDER  {name}-{} ", UUID.to_uppercase()),
        ];
        for step in 0..16 {
            let token = FenceToken::new(1 + step / 8 + self.dice.below(2)).unwrap();
            let start = PaymentStart {
                order: OrderId::new(self.dice.pick(&spellings)).unwrap(),
                attempt: AttemptId::new(format!("{name}-{}", self.dice.pick(&[0, 0, 1]))).ok(),
                fence: Fence::new(LeaseName::new(name.clone()).unwrap(), token),
                currency: Item::new("EUR").unwrap(),
                amount: Amount::new(self.dice.pick(&[9, 9, 9, 9, 9, 9, 9, 8])).unwrap(),
                order_in_kind: None,
                gateway: None,
                data: None,
            };
            match self.dice.below(8) {
                0..=2 => self.start_in_sql(&start).await,
                3..=6 => self.report_in_sql(&start).await,
                _ => self.judge(start.attempt.as_ref().unwrap()).await,
            }
            let actual = self.postgres.store().payments(start.order.clone()).await.unwrap();
            assert_eq!(
                actual,
                self.sled.store().payments(start.order).await.unwrap(),
                "seed {}",
                self.seed
            );
        }
    }

    async fn start_in_sql(&mut self, start: &PaymentStart) {
        let outcome = self.sled.store().start_payment(start.clone(), self.clock.now());
        let (name, attempt) = match outcome.await.unwrap() {
            PaymentOutcome::Started(it) => ("started", Some(it)),
            PaymentOutcome::Existing(it) | PaymentOutcome::Expired(it) => ("existing", Some(it)),
            PaymentOutcome::Blocked(it) => ("blocked", Some(it)),
            PaymentOutcome::Contradicted(it) => ("contradicted", Some(it)),
            PaymentOutcome::TooMany { .. } => ("too_many", None),
            PaymentOutcome::Stale { .. } => (STALE, None),
            PaymentOutcome::Conflict(_) => (CONFLICT, None),
        };
        self.outcomes.extend(attempt.as_ref().map(|_| name.to_owned()));
        let expected = attempt.map_or(name.to_owned(), |it| {
            format!("{name} {} {}", it.attempt, it.status.name())
        });
        let (resource, token) = arguments(&start.fence);
        let select = "SELECT concat_ws(' ', outcome, attempt_id, status) FROM ledger_payment_start($1, $2, $3, 'EUR', $4, $5)";
        let params: Params<'_> = &[
            &resource,
            &token,
            &start.order.as_str(),
            &start.amount.get(),
            &start.attempt.as_ref().map(AttemptId::as_str),
        ];
        self.expect(select, params, &expected).await;
    }

    async fn report_in_sql(&mut self, PaymentStart { attempt, fence, .. }: &PaymentStart) {
        let attempt = attempt.as_ref().unwrap();
        let (result, text) = self.dice.pick(&[
            (PaymentResult::Approved, "approved"),
            (PaymentResult::Failed, "failed"),
            (PaymentResult::Unknown, "unknown"),
        ]);
        let note = "금\n\u{85}화"
            .repeat(self.dice.pick(&[0, 0, 90]))
            .replacen('금', "a", 1);
        let report = PaymentReport::of_worker(attempt.clone(), result, fence.token, Note::new(&note));
        let outcome = self.sled.store().report_payment(report, self.clock.now());
        let (name, stored) = match outcome.await.unwrap() {
            ReportOutcome::Recorded(it) | ReportOutcome::Mismatched(it) => ("recorded", Some(it)),
            ReportOutcome::Stale { attempt, .. } => ("stale", Some(attempt)),
            ReportOutcome::Final(it) => ("final", Some(it)),
            ReportOutcome::NotFound | ReportOutcome::Blocked(_) => (CONFLICT, None),
        };
        self.outcomes.extend(stored.as_ref().map(|_| name.to_owned()));
        let expected = stored.map_or(name.to_owned(), |it| {
            format!("{name} {} {}", it.status.name(), it.is_contradicted())
        });
        let (resource, token) = arguments(fence);
        let select = "SELECT concat_ws(' ', outcome, status, contradicted::text) FROM ledger_payment_report($1, $2, $3, $4, $5)";
        self.expect(
            select,
            &[&resource, &token, &attempt.as_str(), &text, &note],
            &expected,
        )
        .await;
    }

    async fn judge(&mut self, attempt: &AttemptId) {
        let judgement = self.dice.pick(&[Judgement::Approved, Judgement::Failed]);
        let report = PaymentReport::of_person(
            attempt.clone(),
            judgement,
            Reason::new(self.id("checked ", 2)).unwrap(),
        );
        for ledger in [&self.sled, &self.postgres] {
            let _outcome = ledger
                .store()
                .report_payment(report.clone(), self.clock.now())
                .await
                .unwrap();
        }
    }
}
