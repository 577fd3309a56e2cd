use lease_core::{FenceToken, LeaseName};
use thiserror::Error;

use crate::event_id::RewardEventId;
use crate::types::{Amount, AttemptId, ClaimId, Item, OrderId, PlayerId, WalletDifference, counted};

/// A problem found by an audit.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Violation {
    /// A row cannot be decoded.
    #[error("{problem}")]
    UnreadableRow {
        /// The subject and the cause.
        problem: String,
    },
    /// A claim is stored under the wrong key.
    #[error(
        "claim {claim_id} is stored under player {player} and event {event}, which differ from its receipt"
    )]
    ClaimMisplaced {
        /// The claim id.
        claim_id: ClaimId,
        /// The player in the key.
        player: PlayerId,
        /// The event id in the key.
        event: RewardEventId,
    },
    /// A player was granted an event more than once.
    #[error("player {player} was granted {event} twice, by claims {claim_id} and {other}")]
    GrantedTwice {
        /// The player.
        player: PlayerId,
        /// The event id.
        event: String,
        /// The duplicate grant.
        claim_id: ClaimId,
        /// The grant in the claim row.
        other: ClaimId,
    },
    /// A claim has no ledger row.
    #[error("claim {claim_id} has no ledger row")]
    LedgerRowMissing {
        /// The claim id.
        claim_id: ClaimId,
    },
    /// A ledger row differs from its claim.
    #[error("the ledger row of claim {claim_id} differs from the claim")]
    LedgerRowDiffers {
        /// The claim id.
        claim_id: ClaimId,
    },
    /// A ledger row has no claim.
    #[error("ledger row {claim_id} of player {player} has no claim")]
    LedgerRowWithoutClaim {
        /// The player.
        player: PlayerId,
        /// The claim id.
        claim_id: ClaimId,
    },
    /// A claim or reversal has no outbox row.
    #[error("claim {claim_id} has no outbox row, so its delivery state is unknown")]
    OutboxRowMissing {
        /// The claim id.
        claim_id: ClaimId,
    },
    /// An outbox row has a different player or event than its claim.
    #[error("the outbox row of claim {claim_id} differs from the claim")]
    OutboxRowDiffers {
        /// The claim id.
        claim_id: ClaimId,
    },
    /// An outbox row has no claim.
    #[error("outbox row {claim_id} (player {player}, {event}) has no matching claim or reversal")]
    OutboxRowWithoutClaim {
        /// The claim id.
        claim_id: ClaimId,
        /// The player.
        player: PlayerId,
        /// The event id.
        event: String,
    },
    /// A reversal has no ledger row for the negated amount.
    #[error("reversal {reversal} of claim {claim_id} has no ledger row for the negated amount")]
    ReversalUnpaired {
        /// The claim id.
        claim_id: ClaimId,
        /// The reversal id.
        reversal: ClaimId,
    },
    /// An open outbox row is invisible to publishers, or a dead letter to listings.
    #[error(
        "outbox row {id} is missing from the index for its state, so it is invisible to publishers or listings"
    )]
    OutboxRowUnlisted {
        /// The outbox row id.
        id: ClaimId,
    },
    /// An order has more than one active payment attempt.
    #[error("payment attempt {attempt} is one of {active} active attempts of order {order}")]
    PaidTwice {
        /// The order id.
        order: OrderId,
        /// The attempt id.
        attempt: AttemptId,
        /// The number of active attempts.
        active: usize,
    },
    /// The number of downstream effects does not fit a delivery's state.
    #[error("delivery {id} ({key}) is {state}, but the downstream service applied it {}", how_often(*times))]
    EffectsDiffer {
        /// The outbox row id.
        id: ClaimId,
        /// The idempotency key.
        key: String,
        /// The delivery state.
        state: &'static str,
        /// The number of external records.
        times: u32,
    },
    /// A downstream effect has no claim.
    #[error("the downstream service applied {key} {}, but it was never granted", how_often(*times))]
    EffectWithoutClaim {
        /// The idempotency key.
        key: String,
        /// The number of external records.
        times: u32,
    },
    /// The number of gateway charges does not fit a payment attempt's status.
    #[error("payment attempt {attempt} of order {order} is {status}, but was charged {}", how_often(*times))]
    ChargesDiffer {
        /// The order id.
        order: OrderId,
        /// The attempt id.
        attempt: AttemptId,
        /// The payment status.
        status: &'static str,
        /// The number of external records.
        times: u32,
    },
    /// A gateway charge has no payment attempt.
    #[error("payment attempt {attempt} was charged {}, but was never started", how_often(*times))]
    ChargeWithoutAttempt {
        /// The attempt id.
        attempt: String,
        /// The number of external records.
        times: u32,
    },
    /// The claim of a caller's receipt is missing.
    #[error("claim {claim_id} (player {player}, {event}) was acknowledged, but is missing")]
    ReceiptLost {
        /// The claim id.
        claim_id: ClaimId,
        /// The player.
        player: PlayerId,
        /// The event id.
        event: RewardEventId,
    },
    /// A caller's receipt differs from the stored one.
    #[error("the receipt of claim {claim_id} (player {player}, {event}) differs from the stored receipt")]
    ReceiptDiffers {
        /// The claim id.
        claim_id: ClaimId,
        /// The player.
        player: PlayerId,
        /// The event id.
        event: RewardEventId,
    },
    /// A negative ledger row has no reversal.
    #[error("ledger row {reversal} reverses claim {claim_id}, but no such reversal is recorded")]
    TakenBackWithoutReversal {
        /// The claim id.
        claim_id: ClaimId,
        /// The ledger row id.
        reversal: ClaimId,
    },
    /// A player's claims and ledger rows have different sums.
    #[error("the claims of player {player} sum to {granted}, but the ledger rows sum to {held}")]
    SumsDiffer {
        /// The player.
        player: PlayerId,
        /// The sum of the claims.
        granted: i128,
        /// The sum of the ledger rows.
        held: i128,
    },
    /// A claim's amount differs from the expected one.
    #[error("claim {claim_id} granted {granted} for {event}, but {expected} was expected")]
    UnexpectedAmount {
        /// The claim id.
        claim_id: ClaimId,
        /// The event id.
        event: RewardEventId,
        /// The granted amount.
        granted: Amount,
        /// The expected amount.
        expected: Amount,
    },
    /// A fence is below a claim's token and was not reset.
    #[error(
        "claim {claim_id} was granted with token {token}, but the fence of {resource} is lower or missing"
    )]
    FenceFell {
        /// The claim id.
        claim_id: ClaimId,
        /// The resource.
        resource: LeaseName,
        /// The token that was accepted.
        token: FenceToken,
    },
    /// An attempt received a receipt whose claim is missing.
    #[error(
        "attempt {attempt} received a receipt for player {player} and event {event}, but the claim is missing"
    )]
    AttemptWithoutClaim {
        /// The attempt id.
        attempt: AttemptId,
        /// The player.
        player: PlayerId,
        /// The event id.
        event: RewardEventId,
    },
    /// An accepted attempt differs from its claim.
    #[error(
        "attempt {attempt} was accepted for player {player} and event {event}, but differs from the claim"
    )]
    AttemptDiffers {
        /// The attempt id.
        attempt: AttemptId,
        /// The player.
        player: PlayerId,
        /// The event id.
        event: RewardEventId,
    },
    /// The stored response to the attempt that made a claim is missing, so a retry may be refused.
    #[error("claim {claim_id} has no matching stored response for its attempt {attempt}")]
    AttemptMissing {
        /// The claim id.
        claim_id: ClaimId,
        /// The attempt id.
        attempt: AttemptId,
    },
    /// A fence is below a payment attempt's token and was not reset.
    #[error(
        "payment attempt {attempt} was started with token {token}, but the fence of {resource} is lower or missing"
    )]
    PaymentFenceFell {
        /// The attempt id.
        attempt: AttemptId,
        /// The resource.
        resource: LeaseName,
        /// The token that was accepted.
        token: FenceToken,
    },
    /// A reversal was delivered, but its grant was not.
    #[error(
        "reversal {reversal} was delivered, but its grant {claim_id} is {state}; correct the wallet of player \
         {player}, then discard the grant"
    )]
    ReversalWithoutGrant {
        /// The claim id.
        claim_id: ClaimId,
        /// The reversal id.
        reversal: ClaimId,
        /// The player.
        player: PlayerId,
        /// The grant's delivery state.
        state: &'static str,
    },
    /// A value of a downstream effect differs from the ledger.
    #[error(
        "delivery {id} ({key}) has {field} {recorded:?}, but the downstream service recorded {reported:?}"
    )]
    EffectValueDiffers {
        /// The outbox row id.
        id: ClaimId,
        /// The idempotency key.
        key: String,
        /// The field's name.
        field: &'static str,
        /// The value in the external record.
        reported: String,
        /// The value in the ledger.
        recorded: String,
    },
    /// A value of a gateway charge differs from the ledger.
    #[error("payment attempt {attempt} has {field} {recorded:?}, but the gateway recorded {reported:?}")]
    ChargeValueDiffers {
        /// The attempt id.
        attempt: AttemptId,
        /// The field's name.
        field: &'static str,
        /// The value in the external record.
        reported: String,
        /// The value in the ledger.
        recorded: String,
    },
    /// An expected event has no claim.
    #[error("{expected} was expected for event {event}, but it has no claim")]
    EventUnmatched {
        /// The event id.
        event: RewardEventId,
        /// The expected amount.
        expected: Amount,
    },
    /// An expected kind has no claim.
    #[error("{expected} was expected for kind {kind:?}, but no claim has an event id of that kind")]
    KindUnmatched {
        /// The kind.
        kind: String,
        /// The expected amount.
        expected: Amount,
    },
    /// An input of the audit is empty or contradicts itself.
    #[error("{problem}")]
    UnusableInput {
        /// The subject and the cause.
        problem: String,
    },
    /// An import was started and not finished.
    #[error("an import is unfinished, so rows may be missing; run the import again")]
    ImportUnfinished,
    /// A player was granted an event under two spellings, and neither grant is reversed.
    #[error(
        "player {player} was granted {event} by claim {claim_id}, and under another spelling by claim {other}; \
         reverse one of them"
    )]
    SpelledTwice {
        /// The player.
        player: PlayerId,
        /// The event id of `claim_id`.
        event: RewardEventId,
        /// One of the grants.
        claim_id: ClaimId,
        /// The grant under the other spelling.
        other: ClaimId,
    },
    /// A payment attempt has an unsettled contradiction.
    #[error(
        "payment attempt {attempt} of order {order} was reported as both approved and failed, or charged twice; \
         check the gateway and settle it with a judgement"
    )]
    PaymentContradicted {
        /// The order id.
        order: OrderId,
        /// The attempt id.
        attempt: AttemptId,
    },
    /// A claim's source key is not bound to its player.
    #[error(
        "the source key of claim {claim_id} is not bound to player {player}, so another player can redeem it"
    )]
    SourceKeyUnbound {
        /// The claim id.
        claim_id: ClaimId,
        /// The player.
        player: PlayerId,
    },
    /// A version that does not know voids granted a voided event.
    #[error("claim {claim_id} was granted although its event was voided; void the event again to reverse it")]
    GrantedAfterVoid {
        /// The claim id.
        claim_id: ClaimId,
    },
    /// An expected grant has no claim.
    #[error("{expected} was expected for player {player} and event {event}, but it has no claim")]
    GrantUnmatched {
        /// The player.
        player: PlayerId,
        /// The event id.
        event: RewardEventId,
        /// The expected amount.
        expected: Amount,
    },
    /// A claim's item differs from the expected one.
    #[error("claim {claim_id} granted the item \"{granted}\", but \"{expected}\" was expected")]
    UnexpectedItem {
        /// The claim id.
        claim_id: ClaimId,
        /// The granted item.
        granted: Item,
        /// The expected item.
        expected: Item,
    },
    /// A claim has an item of which its player and event should have none.
    #[error("claim {claim_id} granted {granted} of \"{item}\" to player {player}, but none was expected")]
    UnexpectedGrant {
        /// The claim id.
        claim_id: ClaimId,
        /// The player.
        player: PlayerId,
        /// The granted item.
        item: Item,
        /// The granted amount.
        granted: Amount,
    },
    /// The gateway charged a payment attempt that is neither approved nor failed.
    #[error(
        "payment attempt {attempt} of order {order} is {status}, but the gateway charged it; report or judge it as \
         approved"
    )]
    ChargeUnrecorded {
        /// The order id.
        order: OrderId,
        /// The attempt id.
        attempt: AttemptId,
        /// The payment status.
        status: &'static str,
    },
    /// The sequence of claim ids needs repair.
    #[error("{problem}")]
    UnusableSequence {
        /// The problem, and the statement that repairs it.
        problem: String,
    },
    /// A balance in the wallet differs from the ledger.
    #[error("{0}")]
    WalletDiffers(WalletDifference),
    /// A partial refund does not match its purchase.
    #[error("claim {claim_id} is a partial refund, but {problem}")]
    PartialRefundUnpaired {
        /// The claim id of the partial refund.
        claim_id: ClaimId,
        /// What is wrong.
        problem: &'static str,
    },
    /// The journal or the directory of an open ledger on sled was deleted, replaced or damaged. The process still has every claim.
    #[error(
        "{problem}, so a restart may lose acknowledged claims; do not stop this process before you have stopped its \
         callers and exported the ledger through it"
    )]
    LostFile {
        /// The file, and what has happened to it.
        problem: String,
    },
}

impl Violation {
    /// Returns the code of the failed check: `C1` (one grant per player and event), `C2` (acknowledged claims exist),
    /// `C3` (retries get the same response), `C4` (claims, ledger and outbox match), `C5` and `C6` (downstream effects),
    /// `C7` (sums and reversals), `C8` (outbox indexes), `F1` (fences), `amount`, `payment`, `input`, `import`,
    /// `sequence`, `wallet` or `read`.
    #[must_use]
    pub const fn check(&self) -> &'static str {
        match self {
            Self::ClaimMisplaced { .. }
            | Self::GrantedTwice { .. }
            | Self::SpelledTwice { .. }
            | Self::SourceKeyUnbound { .. }
            | Self::GrantedAfterVoid { .. } => "C1",
            Self::ReceiptLost { .. } | Self::AttemptWithoutClaim { .. } => "C2",
            Self::ReceiptDiffers { .. } | Self::AttemptDiffers { .. } | Self::AttemptMissing { .. } => "C3",
            Self::LedgerRowMissing { .. }
            | Self::LedgerRowDiffers { .. }
            | Self::LedgerRowWithoutClaim { .. }
            | Self::OutboxRowMissing { .. }
            | Self::OutboxRowDiffers { .. }
            | Self::OutboxRowWithoutClaim { .. } => "C4",
            Self::EffectsDiffer { .. } | Self::EffectValueDiffers { .. } => "C5",
            Self::EffectWithoutClaim { .. } => "C6",
            Self::ReversalUnpaired { .. }
            | Self::TakenBackWithoutReversal { .. }
            | Self::SumsDiffer { .. }
            | Self::PartialRefundUnpaired { .. }
            | Self::ReversalWithoutGrant { .. } => "C7",
            Self::OutboxRowUnlisted { .. } => "C8",
            Self::FenceFell { .. } | Self::PaymentFenceFell { .. } => "F1",
            Self::UnexpectedAmount { .. }
            | Self::EventUnmatched { .. }
            | Self::KindUnmatched { .. }
            | Self::GrantUnmatched { .. }
            | Self::UnexpectedGrant { .. }
            | Self::UnexpectedItem { .. } => "amount",
            Self::ImportUnfinished => "import",
            Self::UnusableSequence { .. } => "sequence",
            Self::LostFile { .. } => "file",
            Self::UnusableInput { .. } => "input",
            Self::PaidTwice { .. }
            | Self::PaymentContradicted { .. }
            | Self::ChargesDiffer { .. }
            | Self::ChargeUnrecorded { .. }
            | Self::ChargeWithoutAttempt { .. }
            | Self::ChargeValueDiffers { .. } => "payment",
            Self::WalletDiffers(_) => "wallet",
            Self::UnreadableRow { .. } => "read",
        }
    }
}

fn how_often(times: u32) -> String {
    counted(&times.to_string(), "time", "times")
}
