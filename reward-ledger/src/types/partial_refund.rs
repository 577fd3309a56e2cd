//! A partial refund, and how it is stored.
//!
//! What a refund takes of one claim is a *part*: a cost with the event id `refund CLAIM_ID N`, where N counts that claim's
//! parts from 1. No caller's event id has a space. The part's metadata has the purchase's event id and the seller's notice.

use std::collections::BTreeMap;

use super::{
    Amount, AttemptId, Authority, Bundle, Claim, ClaimId, Extras, InvalidField, Reason, Receipt, SpendPart,
    check_source_key,
};
use crate::event_id::RewardEventId;

const EVENT_PREFIX: &str = "refund ";
const PURCHASE: &str = "event";
const REASON: &str = "reason";

/// A seller's notice of how much of a purchase's price it has refunded so far.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartialRefund {
    pub(crate) source_key: String,
    /// From 0 to the price.
    pub(crate) refunded: i64,
    /// At least 1.
    pub(crate) price: i64,
    pub(crate) reason: Reason,
}

impl PartialRefund {
    pub(crate) fn new(
        source_key: &str,
        refunded: i64,
        price: i64,
        reason: Reason,
    ) -> Result<Self, InvalidField> {
        check_source_key(source_key)?;
        if price < 1 {
            return Err(InvalidField::NotPositive {
                what: "price",
                value: price,
            });
        }
        if !(0..=price).contains(&refunded) {
            return Err(InvalidField::Format {
                what: "refunded",
                problem: "must be from 0 to the price; pass the total that has been refunded so far",
            });
        }
        Ok(Self {
            source_key: source_key.to_owned(),
            refunded,
            price,
            reason,
        })
    }

    pub(crate) const fn is_whole(&self) -> bool {
        self.refunded == self.price
    }

    /// The claim of a purchase's part with this number.
    pub(crate) fn part(
        &self,
        purchase: &Receipt,
        number: usize,
        amount: Amount,
        attempt: AttemptId,
    ) -> Result<Claim, InvalidField> {
        let metadata = [
            (
                PURCHASE,
                Bundle::event_of(purchase.event(), purchase.extras()).to_owned(),
            ),
            (REASON, self.reason.to_string()),
            ("price", self.price.to_string()),
            ("refunded", self.refunded.to_string()),
        ];
        Ok(Claim {
            authority: Authority::Unfenced,
            player: purchase.player(),
            event: Self::part_event(purchase, number)?,
            item: purchase.item().clone(),
            amount,
            attempt,
            extras: Extras {
                source_key: Some(self.source_key.clone()),
                metadata: BTreeMap::from(metadata.map(|(key, value)| (key.to_owned(), value))),
                spend: Some(SpendPart::Refund),
                ..Extras::default()
            },
        })
    }

    pub(crate) fn part_event(purchase: &Receipt, number: usize) -> Result<RewardEventId, InvalidField> {
        let event = RewardEventId::stored(&format!("{EVENT_PREFIX}{} {number}", purchase.claim_id()))?;
        Ok(event.of(purchase.player()))
    }

    /// The claim that a part with this event id belongs to; `None` for any other event id.
    pub(crate) fn claim_of(event: &RewardEventId) -> Option<ClaimId> {
        let (claim_id, _) = event.as_str().strip_prefix(EVENT_PREFIX)?.split_once(' ')?;
        claim_id.parse().ok()
    }

    /// A claim's metadata, without the event id that a part stores there.
    #[cfg(feature = "service")]
    pub(crate) fn without_event(claim: &Receipt) -> BTreeMap<String, String> {
        let mut metadata = claim.metadata().clone();
        metadata.retain(|key, _| key != PURCHASE || !claim.is_partial_refund());
        metadata
    }

    /// The event id of a part's purchase and the part's reason; `None` for any other claim.
    pub(crate) fn event_and_reason(part: &Receipt) -> Option<(&String, &String)> {
        let metadata = Some(part.metadata()).filter(|_| part.is_partial_refund())?;
        metadata.get(PURCHASE).zip(metadata.get(REASON))
    }
}
