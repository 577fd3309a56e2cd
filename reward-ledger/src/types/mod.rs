//! The types of claims: validated values, the claim, and its receipt.

mod amount;
mod bundle;
mod claim;
mod claim_builder;
mod claim_id;
mod claim_summary;
mod counted;
mod delivery;
mod extras;
mod fence_state;
mod history;
mod invalid;
pub(crate) mod missing_value;
mod order_id;
mod ordered_cost;
mod partial_refund;
mod partition;
mod payment;
pub(crate) mod payment_details;
mod period;
mod player_id;
mod player_id_type;
mod receipt;
mod receipt_bytes;
mod reversal;
mod reward;
mod serialization;
mod settings;
pub(crate) mod spelling;
#[cfg(test)]
mod tests;
mod text;
mod unix_millis;
mod void;
mod wallet_difference;
#[cfg(feature = "service")]
mod zone;

pub use amount::Amount;
pub(crate) use bundle::Bundle;
pub(crate) use claim::ClaimBody;
pub use claim::{Authority, Claim, ClaimField};
pub use claim_builder::ClaimBuilder;
pub use claim_id::ClaimId;
pub(crate) use claim_summary::{ADOPTED, ClaimKind, ClaimSummary};
pub(crate) use counted::counted;
pub use delivery::{Delivery, DeliveryProgress, DeliveryState, Doubt, Settled, Verdict};
pub(crate) use delivery::{Settlement, Unconfirmed};
pub(crate) use extras::{Extras, SpendPart, check_source_key};
pub use fence_state::{FenceReset, FenceState};
pub use history::{EntryKind, HistoryEntry, HistoryPage};
pub use invalid::{InvalidClaim, InvalidField};
pub(crate) use invalid::{check_length, check_text};
pub(crate) use ordered_cost::OrderedCost;
pub(crate) use partial_refund::PartialRefund;
pub use partition::Partition;
pub use payment::{
    Contradiction, Finding, FoundBy, PaymentAttempt, PaymentResult, PaymentStart, PaymentStatus,
};
pub use payment_details::{PaymentDetails, PaymentGateway, Recording};
pub(crate) use period::Period;
pub use player_id::PlayerId;
pub(crate) use player_id::is_hex_id;
pub use player_id_type::PlayerIdType;
pub use receipt::Receipt;
pub(crate) use receipt_bytes::InvalidReceipt;
pub use reversal::{Owed, Reversal};
pub use reward::{
    Amounts, PartialRefundResult, RefundOutcome, RewardDelivery, RewardOutcome, RewardRecord, RewardResult,
    VoidResult,
};
pub(crate) use settings::Seal;
pub use settings::Settings;
pub use text::{AttemptId, Item, Note, OrderId, PublisherId, Reason};
pub use unix_millis::UnixMillis;
pub(crate) use void::VoidSubject;
pub use void::{SourceVoid, Void};
pub(crate) use wallet_difference::Debt;
pub use wallet_difference::WalletDifference;
#[cfg(feature = "service")]
pub(crate) use zone::{Day, InvalidTime, Zone};
