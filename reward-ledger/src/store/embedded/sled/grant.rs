//! A packed grant: one stored row from which all rows of a claim are derived.
//!
//! Its value is a version (1 byte), flags (1 byte), the length of the receipt (2 bytes, big-endian), the receipt, a balance
//! if it is flagged (8 bytes, big-endian), and the outbox row without its player and event.

use crate::error::{Cause, StorageFailure};
use crate::store::embedded::rows::{Write, Writes};
use crate::store::outbox_records::OutboxRow;
use crate::store::records::{AttemptRow, FenceRow, LedgerRow, SourceRow};
use crate::store::schema::{Index, Key, Row};
use crate::store::{codec, corrupt};
use crate::types::{ClaimId, ClaimSummary, Receipt};

pub(super) const GRANTS: &[u8] = b"g";
const UPDATED: &[u8] = b"G";
const VERSION: u8 = 1;
/// The grant stands for the answer to its attempt.
const HAS_ANSWER: u8 = 1;
/// The grant raised its resource's fence.
const HAS_FENCE: u8 = 2;
/// A balance follows the receipt.
const HAS_BALANCE: u8 = 4;
/// The grant redeemed its source key. Since format 9.
const HAS_SOURCE: u8 = 8;

#[derive(Debug, Clone)]
pub(super) struct Grant {
    pub(super) receipt: Receipt,
    pub(super) outbox: OutboxRow,
    flags: u8,
    /// The balance of its player and item at the end of its commit.
    balance: Option<i64>,
}

pub(super) fn key(id: ClaimId) -> Vec<u8> {
    [GRANTS, &id.get().to_be_bytes()].concat()
}

/// In the journal, the key of a grant whose delivery has changed.
pub(super) fn update_key(id: ClaimId) -> Vec<u8> {
    [UPDATED, &id.get().to_be_bytes()].concat()
}

/// The key of the grant that an entry of the journal adds or updates, if it does.
pub(super) fn stored_key(key: &[u8]) -> Option<Vec<u8>> {
    let id = key.strip_prefix(GRANTS).or_else(|| key.strip_prefix(UPDATED))?;
    Some([GRANTS, id].concat())
}

pub(super) fn ledger(receipt: Receipt) -> Row {
    Row::Ledger(
        receipt.player().key(),
        receipt.claim_id(),
        LedgerRow::of(&receipt),
    )
}

pub(super) fn answer(receipt: Receipt) -> Row {
    Row::Attempt(
        receipt.attempt().clone(),
        receipt.token(),
        AttemptRow::of_grant(&receipt),
    )
}

pub(super) fn source(receipt: &Receipt) -> Option<Row> {
    let source_key = receipt.source_key()?.to_owned();
    let row = SourceRow {
        claim_id: receipt.claim_id().get(),
        player: receipt.player().to_string(),
    };
    Some(Row::Source(source_key, row))
}

/// Reads a stored grant for a report.
pub(super) fn summary<'a>(stored_key: &[u8], value: &'a [u8]) -> Result<ClaimSummary<'a>, StorageFailure> {
    let summary = split(value).and_then(|(_, receipt, _)| Ok(ClaimSummary::read(receipt)?));
    summary.map_err(|source| corrupt("grant", stored_key.escape_ascii(), source))
}

/// A stored grant's flags, its receipt, and what follows.
fn split(value: &[u8]) -> Result<(u8, &[u8], &[u8]), Cause> {
    let Some((&[VERSION, flags, high, low], rest)) = value.split_first_chunk() else {
        return Err("its version is unknown".into());
    };
    let parts = rest.split_at_checked(u16::from_be_bytes([high, low]).into());
    let (receipt, rest) = parts.ok_or("it is truncated")?;
    Ok((flags, receipt, rest))
}

impl Grant {
    /// Takes the rows that `receipt` implies out of `writes`, unless one is missing or would be hidden by a stored row.
    pub(super) fn pack(
        receipt: Receipt,
        writes: &mut Writes,
        is_stored: impl Fn(&[u8]) -> Result<bool, StorageFailure>,
    ) -> Result<Option<Self>, StorageFailure> {
        let outbox_key = Key::Outbox(receipt.claim_id()).encode();
        let Some(Write::Put(Row::Outbox(_, outbox))) = writes.get(&outbox_key) else {
            return Ok(None);
        };
        if *outbox != OutboxRow::of_grant(&receipt, &outbox.progress()) {
            return Ok(None);
        }
        let mut grant = Self {
            outbox: outbox.clone(),
            receipt,
            flags: 0,
            balance: None,
        };
        let mut taken = vec![outbox_key];
        let rows = [
            (0, Some(Row::claim(grant.receipt.clone()))),
            (0, Some(ledger(grant.receipt.clone()))),
            (HAS_ANSWER, Some(answer(grant.receipt.clone()))),
            (HAS_FENCE, grant.fence()),
            (HAS_SOURCE, source(&grant.receipt)),
        ];
        for (flag, row) in rows.into_iter().filter_map(|(flag, row)| Some((flag, row?))) {
            let key = row.key().encode();
            if writes.get(&key).and_then(Write::row) == Some(&row) && !is_stored(&key)? {
                grant.flags |= flag;
                taken.push(key);
            } else if flag == 0 {
                return Ok(None);
            }
        }
        let entries = Index::of_claim(&grant.receipt)
            .chain([Index::Open(grant.outbox.player, grant.receipt.claim_id())]);
        for key in taken
            .into_iter()
            .chain(entries.map(|entry| Key::Index(entry).encode()))
        {
            writes.remove(&key);
        }
        Ok(Some(grant))
    }

    /// Takes the grant's balance and fence out of `writes`, and removes the stored rows that would hide them.
    ///
    /// A rebuild takes each from the grant with the highest id, so this grant must be newer than all earlier commits' grants.
    pub(super) fn pack_as_newest(&mut self, writes: &mut Writes) {
        let key = self.balance_key();
        if let Some(write) = writes.get_mut(&key.encode())
            && let Write::Put(Row::Balance(.., row)) = write
        {
            self.flags |= HAS_BALANCE;
            self.balance = Some(row.amount);
            *write = Write::Remove(key);
        }
        if self.flags & HAS_FENCE == 0
            && let Some(fence) = self.fence()
            && let Some(write) = writes.get_mut(&fence.key().encode())
            && write.row() == Some(&fence)
        {
            self.flags |= HAS_FENCE;
            *write = Write::Remove(fence.key());
        }
    }

    fn balance_key(&self) -> Key {
        let (player, item) = (self.receipt.player(), self.receipt.item());
        Key::Balance(player.key(), player.canonical().to_string(), item.to_string())
    }

    /// The grant's derived entries. Their number is the claim id if the key lacks it, the token for a fence, the amount for a
    /// balance, and the due time for an open outbox row.
    pub(super) fn entries(&self) -> impl Iterator<Item = (Key, u64)> {
        let (receipt, player) = (&self.receipt, self.outbox.player);
        let id = receipt.claim_id();
        let answer = self
            .has_answer()
            .then(|| (Key::Attempt(receipt.attempt().clone(), receipt.token()), id.get()));
        let fence = receipt.fence().filter(|_| self.flags & HAS_FENCE != 0);
        let source_key = receipt.source_key().filter(|_| self.flags & HAS_SOURCE != 0);
        let open = self
            .outbox
            .due()
            .map(|due| (Key::Index(Index::Open(player, id)), due.get()));
        [
            (Key::claim(receipt.player(), receipt.event()), id.get()),
            (Key::Ledger(player, id), 0),
        ]
        .into_iter()
        .chain(answer)
        .chain(fence.map(|fence| (Key::Fence(fence.resource.clone()), fence.token.get())))
        .chain(source_key.map(|key| (Key::Source(key.to_owned()), id.get())))
        .chain(Index::of_claim(receipt).map(|entry| (Key::Index(entry), 0)))
        .chain(open)
        .chain(
            self.balance
                .map(|amount| (self.balance_key(), amount.cast_unsigned())),
        )
    }

    pub(super) const fn has_answer(&self) -> bool {
        self.flags & HAS_ANSWER != 0
    }

    pub(super) fn outbox(&self) -> Row {
        Row::Outbox(self.receipt.claim_id(), self.outbox.clone())
    }

    fn fence(&self) -> Option<Row> {
        let fence = self.receipt.fence()?;
        Some(Row::Fence(
            fence.resource.clone(),
            FenceRow::at(fence.token.get()),
        ))
    }

    pub(super) fn encode(&self) -> Result<Vec<u8>, StorageFailure> {
        let receipt = self.receipt.as_bytes();
        let len = u16::try_from(receipt.len()).unwrap_or(u16::MAX).to_be_bytes();
        let outbox = OutboxRow {
            player: 0,
            event: String::new(),
            ..self.outbox.clone()
        };
        let outbox = Row::Outbox(self.receipt.claim_id(), outbox).encode()?;
        let balance = self.balance.map(i64::to_be_bytes);
        let balance = balance.as_slice().as_flattened();
        Ok([&[VERSION, self.flags], &len, receipt, balance, &outbox].concat())
    }

    pub(super) fn decode(stored_key: &[u8], value: &[u8]) -> Result<Self, StorageFailure> {
        let decode = || -> Result<Self, Cause> {
            let (flags, receipt, rest) = split(value)?;
            let (balance, outbox) = if flags & HAS_BALANCE == 0 {
                (None, rest)
            } else {
                let (amount, rest) = rest.split_first_chunk().ok_or("it is truncated")?;
                (Some(i64::from_be_bytes(*amount)), rest)
            };
            let receipt = Receipt::from_bytes(receipt)?;
            if key(receipt.claim_id()) != stored_key {
                return Err("it has another claim's receipt".into());
            }
            let outbox = OutboxRow {
                player: receipt.player().key(),
                event: receipt.event().as_str().to_owned(),
                ..codec::decode(outbox)?
            };
            Ok(Self {
                receipt,
                outbox,
                flags,
                balance,
            })
        };
        decode().map_err(|source| corrupt("grant", stored_key.escape_ascii(), source))
    }
}
