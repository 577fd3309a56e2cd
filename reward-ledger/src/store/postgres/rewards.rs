//! The calls of [`Rewards`](crate::Rewards), through the SQL functions that the other clients use.

use std::collections::BTreeMap;
use std::error::Error as _;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::de::value::{Error as NameError, StrDeserializer};
use tokio_postgres::Row;
use tokio_postgres::types::FromSql;

use super::PostgresStore;
use super::decode::{Decoded, Fields};
use super::link::{Link, Params};
use super::pool::Mode;
use super::trouble::{Trouble, failed};
use crate::clock::monotonic_now;
use crate::core::ConflictSubject;
use crate::error::{StorageFailure, StoreError};
use crate::event_id::RewardEventId;
use crate::reward_error::RewardError;
use crate::store::rewards::{Decided, RewardStore};
use crate::store::{BatchRequest, StoreFuture};
use crate::types::{
    Amounts, Claim, ClaimId, Item, PlayerId, RewardDelivery, RewardRecord, RewardResult, SourceVoid, Void,
    VoidResult,
};

/// How long a grant or spend is retried while another transaction holds its locks. Each try waits 100 ms in the server.
const BLOCKED_MAX: Duration = Duration::from_secs(5);
const ACTION: &str = "call a ledger function";

/// Returns the ledger's schema and the store's search path. The wallet function then gets the session's defaults.
const ENTER: &str = "SAVEPOINT reward_call; \
     SELECT relnamespace::regnamespace, current_setting('search_path') FROM pg_class WHERE oid = 'reward_claim'::regclass; \
     SET LOCAL enable_seqscan TO DEFAULT; SET LOCAL enable_bitmapscan TO DEFAULT; SET LOCAL enable_hashjoin TO DEFAULT; \
     SET LOCAL enable_mergejoin TO DEFAULT; SET LOCAL plan_cache_mode TO DEFAULT; SET LOCAL search_path TO DEFAULT";
const LEAVE: &str = "SELECT set_config('search_path', $1, true)";
/// The request's builder has checked whether the event id looks random.
const APPLY: &str = "ledger_grant_many(jsonb_build_array(jsonb_strip_nulls(jsonb_build_object( \
     'player', $1::text, 'event', $2::text, 'allow_random_look', true, \
     'cost', nullif(jsonb_object($3::text[]), '{}'), 'items', jsonb_object($4::text[]), \
     'metadata', nullif(jsonb_object($5::text[]), '{}'), 'source_key', $6::text, 'source_once', $7::boolean, \
     'resource', $8::text, 'token', $9::text, 'unfenced', $9::text IS NULL, 'blocked_ms', $10::text))))";
/// The pool retries a void after its lock timeout.
const VOID_EVENT: &str = "ledger_void_event($1::text, $2, $3, current_setting('lock_timeout')::interval)";
const VOID_SOURCE: &str = "ledger_void_source_key($1, $2, current_setting('lock_timeout')::interval)";
const OWED: &str =
    "SELECT item, -sum(amount)::bigint FROM ledger_owed($1, $2, $3) WHERE amount < 0 GROUP BY item";

/// The arguments of `ledger_owed`: a player and an event, or a source key.
type Subject<'a> = [Option<&'a str>; 3];
type Answer<T> = Result<Decided<T>, Trouble>;

impl RewardStore for PostgresStore {
    fn apply_reward(&self, request: BatchRequest) -> StoreFuture<'_, Decided<RewardResult>> {
        Box::pin(async move {
            let send = |blocked: Duration| {
                let request = (request.claims.clone(), blocked);
                self.run(Mode::Write, request, |link, it| {
                    Box::pin(apply(link, &it.0, it.1))
                })
            };
            let mut answer = send(Duration::ZERO).await?;
            let (since, mut last_tries) = (monotonic_now(), 0);
            // A try can end an earlier holder, so another one follows even if the time has run out.
            while matches!(answer, Ok(None)) && last_tries < 2 {
                let _turn = self.blocked_reward.acquire().await;
                let blocked = monotonic_now() - since;
                last_tries += u8::from(blocked >= BLOCKED_MAX);
                answer = send(blocked).await?;
            }
            Ok(answer.transpose().unwrap_or_else(|| {
                let problem = "another transaction has blocked the call; nothing was stored".to_owned();
                Err(RewardError::Blocked { problem })
            }))
        })
    }

    fn refund_event(&self, void: Void) -> StoreFuture<'_, Decided<VoidResult>> {
        self.run(Mode::Write, void, |link, void| {
            Box::pin(async move {
                let (player, event) = (void.player.to_string(), void.event.as_str());
                let params: Params<'_> = &[&player, &event, &void.reason.as_str()];
                refund(link, VOID_EVENT, params, [Some(&player), Some(event), None]).await
            })
        })
    }

    fn refund_source(&self, void: SourceVoid) -> StoreFuture<'_, Decided<VoidResult>> {
        self.run(Mode::Write, void, |link, void| {
            Box::pin(async move {
                let params: Params<'_> = &[&void.source_key, &void.reason.as_str()];
                refund(link, VOID_SOURCE, params, [None, None, Some(&void.source_key)]).await
            })
        })
    }

    fn reward(
        &self,
        player: PlayerId,
        event: RewardEventId,
    ) -> StoreFuture<'_, Decided<Option<RewardRecord>>> {
        self.run(Mode::Read, (player.to_string(), event), |link, it| {
            Box::pin(get(link, &it.0, it.1.as_str()))
        })
    }

    fn balance(&self, _: PlayerId, _: Item) -> StoreFuture<'_, Decided<i64>> {
        let problem =
            "on PostgreSQL, balances are in your wallet function's table; read them there".to_owned();
        Box::pin(async { Ok(Err(RewardError::NoBalances { problem })) })
    }

    fn keep_balances(&self) -> StoreFuture<'_, ()> {
        let problem =
            "on PostgreSQL, a wallet function keeps the balances; register it with ledger_set_wallet"
                .to_owned();
        Box::pin(async {
            Err(StoreError::of_one_request(StorageFailure::SettingRefused {
                problem,
            }))
        })
    }
}

/// Returns `None` if the request was blocked.
async fn apply(link: &Link, claims: &[Claim], blocked: Duration) -> Answer<Option<RewardResult>> {
    let first = claims
        .first()
        .ok_or_else(|| failed(ACTION, "the request has no entry"))?;
    let (cost, items): (Vec<_>, Vec<_>) = claims.iter().partition(|claim| claim.is_cost());
    let pairs = |claims: Vec<&Claim>| {
        Vec::from_iter(
            claims
                .iter()
                .flat_map(|it| [it.item.to_string(), it.amount.to_string()]),
        )
    };
    let params: Params<'_> = &[
        &first.player.to_string(),
        &first.event.as_str(),
        &pairs(cost),
        &pairs(items),
        &Vec::from_iter(first.extras.metadata.iter().flat_map(|(key, value)| [key, value])),
        &first.extras.source_key,
        &first.extras.source_once,
        &first
            .resource()
            .map(|name| String::from_utf8_lossy(name.as_bytes())),
        &first.token().map(|token| token.get().to_string()),
        &blocked.as_millis().to_string(),
    ];
    let balances = map_columns("balances", "bigint");
    let columns = format!(
        "outcome, error_code, error_constraint, error_message, claim_id::bigint, delivery, {balances}"
    );
    let row = match call(link, &columns, APPLY, params).await? {
        Ok(row) => row.ok_or_else(no_row)?,
        Err(refusal) => return Ok(Err(refusal)),
    };

    let mut fields = Fields::of(&row);
    let outcome: &str = fields.get()?;
    if let (Some(code), constraint, Some(message)) = (fields.get()?, fields.get()?, fields.get()?) {
        return Ok(Err(
            refusal(code, constraint, message).ok_or_else(|| failed(ACTION, message))?
        ));
    }
    if outcome == "blocked" {
        return Ok(Ok(None));
    }
    Ok(Ok(Some(RewardResult {
        outcome: variant(outcome)?,
        claim_id: fields.number()?.map(ClaimId::new),
        delivery: read_delivery(&mut fields)?,
        balances: read_map(&mut fields)?,
        fenced: first.token().is_some(),
    })))
}

async fn refund(link: &Link, function: &str, params: Params<'_>, subject: Subject<'_>) -> Answer<VoidResult> {
    let columns = format!(
        "delivery, reversals::bigint, problem, {}",
        map_columns("balances", "bigint")
    );
    let row = match call(link, &columns, function, params).await? {
        Ok(row) => row.ok_or_else(no_row)?,
        Err(refusal) => return Ok(Err(refusal)),
    };
    let mut fields = Fields::of(&row);
    let delivery = read_delivery(&mut fields)?;
    Ok(Ok(VoidResult {
        delivery,
        was_granted: delivery.is_some(),
        reversals: fields.count()?,
        problem: fields.get()?,
        balances: read_map(&mut fields)?,
        owed: owed(link, delivery, subject).await?,
    }))
}

async fn get(link: &Link, player: &str, event: &str) -> Answer<Option<RewardRecord>> {
    let columns = format!(
        "delivery, status = 'voided', claim_id::bigint, source_key, granted_at_ms, reason, {}, {}",
        map_columns("metadata", "text"),
        map_columns("items", "bigint")
    );
    let row = match call(link, &columns, "ledger_get($1::text, $2)", &[&player, &event]).await? {
        Ok(Some(row)) => row,
        Ok(None) => return Ok(Ok(None)),
        Err(refusal) => return Ok(Err(refusal)),
    };
    let mut fields = Fields::of(&row);
    let delivery = read_delivery(&mut fields)?;
    let mut record = RewardRecord {
        delivery,
        voided: fields.get()?,
        claim_id: fields.number()?.map(ClaimId::new),
        source_key: fields.get()?,
        granted_at: fields.time()?,
        reason: fields.get()?,
        metadata: read_map(&mut fields)?,
        owed: owed(link, delivery, [Some(player), Some(event), None]).await?,
        ..RewardRecord::default()
    };
    for (item, amount) in read_map(&mut fields)? {
        record.add_entry(item, amount);
    }
    Ok(Ok(Some(record)))
}

async fn owed(
    link: &Link,
    delivery: Option<RewardDelivery>,
    [player, event, key]: Subject<'_>,
) -> Result<Amounts, Trouble> {
    if delivery != Some(RewardDelivery::DeadLetter) {
        return Ok(Amounts::new());
    }
    let sums = link
        .select(OWED, &[&player, &event, &key], |row| Ok((row.get()?, row.get()?)))
        .await?;
    Ok(Amounts::from_iter(sums))
}

/// Calls a public function as an application would. A refusal leaves the transaction usable.
async fn call(link: &Link, columns: &str, function: &str, params: Params<'_>) -> Answer<Option<Row>> {
    let entered = link.last_row(ACTION, ENTER).await?;
    let (schema, path) = entered.get(0).zip(entered.get(1)).ok_or_else(no_row)?;
    let text = format!("SELECT {columns} FROM {schema}.{function}");
    match link.rows(ACTION, &text, params).await {
        Ok(mut rows) => {
            link.rows(ACTION, LEAVE, &[&path]).await?;
            Ok(Ok(rows.pop()))
        }
        Err(trouble) => {
            let refusal = raised_refusal(&trouble).ok_or(trouble)?;
            link.run(ACTION, "ROLLBACK TO reward_call").await?;
            Ok(Err(refusal))
        }
    }
}

fn raised_refusal(trouble: &Trouble) -> Option<RewardError> {
    let source = trouble.failure().source()?;
    let error = source.downcast_ref::<tokio_postgres::Error>()?.as_db_error()?;
    refusal(error.code().code(), error.constraint(), error.message())
}

/// The refusal that an SQLSTATE stands for, or `None` for a failure.
fn refusal(code: &str, constraint: Option<&str>, message: &str) -> Option<RewardError> {
    let problem = message.to_owned();
    Some(match (code, constraint) {
        ("FN001", _) => RewardError::StaleToken { problem },
        ("FN003", Some("void")) => RewardError::Voided { problem },
        ("FN003", Some("source_key")) => RewardError::Conflict {
            subject: ConflictSubject::SourceKey,
            problem,
        },
        ("FN003", _) => RewardError::Conflict {
            subject: ConflictSubject::Event,
            problem,
        },
        ("FN007", _) => RewardError::Blocked { problem },
        ("FN008", _) => RewardError::Rejected { problem },
        ("FN010", item) => RewardError::InsufficientBalance {
            item: item.unwrap_or_default().to_owned(),
        },
        ("55000", Some("spends")) => RewardError::NoBalances { problem },
        _ if code == "23514" || code.starts_with("22") => RewardError::Invalid { problem },
        _ => return None,
    })
}

/// Selects a JSON object as an array of keys and one of values, for [`read_map`].
fn map_columns(object: &str, value_type: &str) -> String {
    let entries = format!("FROM jsonb_each_text({object}) ORDER BY key");
    format!("ARRAY(SELECT key {entries}), ARRAY(SELECT value::{value_type} {entries})")
}

fn read_map<'a, T: FromSql<'a>>(fields: &mut Fields<'a>) -> Decoded<BTreeMap<String, T>> {
    let (keys, values): (Vec<String>, Vec<T>) = (fields.get()?, fields.get()?);
    Ok(keys.into_iter().zip(values).collect())
}

fn read_delivery(fields: &mut Fields<'_>) -> Decoded<Option<RewardDelivery>> {
    fields.get::<Option<&str>>()?.map(variant).transpose()
}

fn variant<T: DeserializeOwned>(name: &str) -> Decoded<T> {
    T::deserialize(StrDeserializer::<NameError>::new(name)).map_err(|error| failed(ACTION, error))
}

fn no_row() -> StorageFailure {
    failed(ACTION, "the server returned no row")
}
