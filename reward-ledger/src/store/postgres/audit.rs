//! The rows that an audit checks, joined by the server in one snapshot.

use std::sync::Arc;

use super::decode::{Decoded, Fields, part_of};
use super::lookup::Found;
use super::pool::Pool;
use super::scan::{Pages, Scan, Source, logged};
use super::transaction_error::describe;
use super::{origin, payments, sequence, settings};
use crate::error::StoreError;
use crate::event_id::RewardEventId;
use crate::store::records::LedgerRow;
use crate::store::{
    ClaimEntry, Entry, Inspection, LedgerEntry, OutboxEntry, PaymentEntry, ReversalEntry, StoreFuture, Table,
    TablePages, WalletDifferences, corrupt,
};
use crate::types::{ClaimId, Debt, PlayerId, WalletDifference};

/// A cursor's query has no parameters, so the user's text is passed in a setting.
const SET_BALANCES: &str = "SELECT set_config('reward.balances', $1, true)";
const WALLET_DIFFERENCES: &str = "SELECT player, item, wallet::text, ledger::text, wallet_rows::bigint, equals_debt, \
     (SELECT reward_forgives_debts()) FROM reward_wallet_gaps(current_setting('reward.balances'), NULL)";
const KEPT_DIFFERENCES: &str =
    "SELECT player, item, wallet::text, ledger::text, 1::bigint, false, false FROM reward_kept_differences()";

pub(super) async fn inspect(reads: Arc<Pool>) -> Result<Inspection<'static>, StoreError> {
    let mut scan = Scan::begin(reads).await?;
    let session = &scan.session;
    let has_keys = session.watch(payments::check_order_keys(&session.link));
    has_keys.await.map_err(logged)?;
    let fault = session
        .watch(sequence::fault(&session.link))
        .await
        .map_err(logged)?;
    let warning = session
        .watch(origin::warning(&session.link))
        .await
        .map_err(logged)?;
    let keeps_balances = session.watch(settings::has_kept_wallet(&session.link));
    let keeps_balances = keeps_balances.await.map_err(logged)?;
    let payments = format!(
        "SELECT {}, count(*) FILTER (WHERE status <> 'failed') OVER (PARTITION BY order_key), \
           token, reset_from, reset_at_ms, reset_reason \
         FROM payment_attempt p LEFT JOIN resource_fence USING (resource) ORDER BY attempt_id",
        payments::COLUMNS
    );
    let sources: [Source<Entry>; 5] = [
        (include_str!("sql/audit_claims.sql").into(), |row| {
            Table::Claims.entry(claim(row))
        }),
        (include_str!("sql/audit_ledger.sql").into(), |row| {
            Table::Ledger.entry(ledger(row))
        }),
        (Found::query(include_str!("sql/audit_outbox.sql")), |row| {
            Table::Outbox.entry(outbox(row))
        }),
        (super::export::answers("c.receipt"), |row| {
            Table::Attempts.entry(row.answer().and_then(|it| Ok(Entry::Attempt(it, row.receipt()?))))
        }),
        (payments, |row| Table::Payments.entry(payment(row))),
    ];
    Ok(Inspection {
        balances: keeps_balances.then(|| {
            Box::new(scan.pages(vec![(KEPT_DIFFERENCES.into(), kept_difference)])) as Box<dyn TablePages<_>>
        }),
        // A snapshot has all rows of a claim or none.
        upto: ClaimId::new(u64::MAX),
        sequence_fault: fault.as_ref().map(describe),
        lost_file: None,
        warning,
        derived_attempts: 0,
        tables: sources.map(|source| Box::new(scan.pages(vec![source])) as Box<dyn TablePages>),
    })
}

pub(super) async fn wallet_differences(
    reads: Arc<Pool>,
    balances: String,
) -> Result<WalletDifferences, StoreError> {
    let mut scan = Scan::begin(reads).await?;
    let link = &scan.session.link;
    scan.session
        .watch(link.rows("read the wallet", SET_BALANCES, &[&balances]))
        .await
        .map_err(logged)?;
    let pages = scan.pages(vec![(WALLET_DIFFERENCES.into(), difference)]);
    Ok(WalletDifferences(Box::new(pages)))
}

fn kept_difference(row: &mut Fields<'_>) -> Decoded<WalletDifference> {
    Ok(WalletDifference {
        can_be_rebuilt: true,
        ..difference(row)?
    })
}

fn difference(row: &mut Fields<'_>) -> Decoded<WalletDifference> {
    let mut text = || {
        row.get::<Option<&str>>()
            .map(|it| it.unwrap_or("NULL").to_owned())
    };
    Ok(WalletDifference {
        player: text()?,
        item: text()?,
        wallet: text()?,
        ledger: text()?,
        wallet_rows: row.count()?,
        can_be_rebuilt: false,
        debt: match (row.get()?, row.get()?) {
            (true, true) => Some(Debt::Forgiven),
            (true, false) => Some(Debt::Undeclared),
            (false, _) => None,
        },
    })
}

impl<T: std::fmt::Debug + Send> TablePages<T> for Pages<T> {
    fn next(&mut self) -> StoreFuture<'_, (Vec<T>, bool)> {
        Box::pin(async {
            Ok(self
                .next_page()
                .await?
                .map_or((Vec::new(), true), |page| (page, false)))
        })
    }
}

fn claim(row: &mut Fields<'_>) -> Decoded<Entry> {
    let (player, event): (i64, &str) = (row.get()?, row.get()?);
    let (receipt, columns) = (row.receipt()?, (row.get()?, row.get()?));
    // Repeated claims are compared with these columns.
    let receipt = receipt.filter(|it| (it.stored_item().as_str(), it.amount().get()) == columns);
    let receipt =
        receipt.ok_or_else(|| corrupt("claim", event, "its item or amount is not that of its receipt"))?;
    let event = match receipt.event() {
        own if own.as_str() == event => own.clone(),
        _ => RewardEventId::stored(event).map_err(|error| corrupt("claim", receipt.claim_id(), error))?,
    };
    // The answer and the fence were joined by these columns.
    let (attempt, resource): (&str, Option<&[u8]>) = (row.get()?, row.get()?);
    let is_own_answer = row.token()? == receipt.token()
        && attempt == receipt.attempt().as_str()
        && resource == receipt.fence().map(|fence| fence.resource.as_bytes());
    let ledger = line(row)?;
    let outbox = row.get::<Option<i64>>()?.map(PlayerId::new).zip(row.get()?);
    let fence = row.fence()?;
    let (reversal, undone, about) = (row.reversal(Some(&receipt))?, line(row)?, row.number()?);
    Ok(Entry::Claim(ClaimEntry {
        player: PlayerId::new(player),
        event,
        receipt,
        ledger,
        outbox,
        fence,
        reversal: reversal.map(|reversal| ReversalEntry {
            reversal,
            ledger: undone,
            outbox: about.map(ClaimId::new),
        }),
        has_answer: row.get::<bool>()? && is_own_answer,
        redeemer: row.parsed(|text| PlayerId::stored_under(player, text))?,
        voided_at: row.time()?,
    }))
}

fn line(row: &mut Fields<'_>) -> Decoded<Option<LedgerRow>> {
    let Some(event) = row.skip_missing(3)? else {
        return Ok(None);
    };
    let (item, amount) = (row.get()?, row.get()?);
    Ok(Some(LedgerRow { event, item, amount }))
}

fn ledger(row: &mut Fields<'_>) -> Decoded<Entry> {
    let (player, claim_id) = (PlayerId::new(row.get()?), row.id()?);
    let (event, item, amount) = (row.get()?, row.get()?, row.get()?);
    Ok(Entry::Ledger(LedgerEntry {
        player,
        claim_id,
        line: LedgerRow { event, item, amount },
        claim: row.receipt()?,
        reversed_by: row.number()?.map(ClaimId::new),
    }))
}

fn outbox(row: &mut Fields<'_>) -> Decoded<Entry> {
    let mut found = Found::read(row)?;
    found.reversal = found.current_reversal();
    let (id, (delivery, other)) = (found.id, found.deliveries());
    let (player, event, about) = (PlayerId::new(row.get()?), row.get()?, row.id()?);
    let is_in_partition = row
        .get::<Option<i16>>()?
        .is_none_or(|part| part == part_of(player));
    Ok(Entry::Outbox(OutboxEntry {
        id,
        player,
        event,
        about,
        grant: other.filter(|_| about != id).map(Box::new),
        delivery,
        is_listed: is_in_partition && row.get()?,
    }))
}

fn payment(row: &mut Fields<'_>) -> Decoded<Entry> {
    Ok(Entry::Payment(Box::new(PaymentEntry {
        attempt: payments::read(row)?,
        active: usize::try_from(row.count()?).unwrap_or(usize::MAX),
        fence: row.fence()?,
    })))
}
