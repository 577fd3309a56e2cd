//! Lists leases. One request scans a bounded part of the store, so a page can take several.

use lease_core::SharedBytes;
use lease_core::limits::LIST_COUNT_MAX;
use lease_core::wire::{HoldersReply, LeaseCommand, ListCommand, ListCursor, ListReply};

use crate::client::{FenceClient, request_error};
use crate::error::RequestError;
use crate::transport::Command;
use crate::transport::caller::{Failure, Read, Repeat};

const PAGE_DEFAULT: u64 = 100;
/// How often a first page starts again after its node has changed.
const RESTARTS_MAX: u32 = 3;

impl FenceClient {
    /// Returns one page of the leases whose names start with `prefix`, from the beginning or from the previous page's
    /// cursor. A page has `count` leases, by default 100. Only the last one has fewer, and it may be empty.
    ///
    /// A lease that begins or ends during the listing may be missing.
    ///
    /// A cursor belongs to the node that made it, so a client sends all its lists to one node.
    ///
    /// # Errors
    /// [`RequestError`]. The call is read-only. A cursor is [refused](RequestError::Refused) if the node that made it has
    /// failed, restarted or installed a snapshot; list again from the beginning.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub async fn list(
        &self,
        prefix: impl AsRef<[u8]>,
        cursor: Option<ListCursor>,
        count: Option<u64>,
    ) -> Result<ListReply, RequestError> {
        let listing = Listing {
            client: self,
            prefix: prefix.as_ref().into(),
            command: |options| LeaseCommand::List(options).into(),
            read: |reply| {
                let (page, shares) = (ListReply::from_reply(reply)?, Vec::new());
                Ok(HoldersReply { page, shares })
            },
        };
        Ok(listing.page(cursor, count).await?.page)
    }

    /// Like [`FenceClient::list`], with the mode and fencing token of each co-holder.
    ///
    /// # Errors
    /// As [`FenceClient::list`].
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub async fn list_holders(
        &self,
        prefix: impl AsRef<[u8]>,
        cursor: Option<ListCursor>,
        count: Option<u64>,
    ) -> Result<HoldersReply, RequestError> {
        let listing = Listing {
            client: self,
            prefix: prefix.as_ref().into(),
            command: Command::Holders,
            read: HoldersReply::from_reply,
        };
        listing.page(cursor, count).await
    }
}

/// The requests of one call.
struct Listing<'a> {
    client: &'a FenceClient,
    prefix: SharedBytes,
    command: fn(ListCommand) -> Command,
    read: Read<HoldersReply>,
}

impl Listing<'_> {
    async fn page(
        &self,
        cursor: Option<ListCursor>,
        count: Option<u64>,
    ) -> Result<HoldersReply, RequestError> {
        let count = count.unwrap_or(PAGE_DEFAULT);
        let mut restarts_left = if cursor.is_none() { RESTARTS_MAX } else { 0 };
        let mut found = self.scan(cursor, count).await?;
        loop {
            let missing = count.saturating_sub(found.page.leases.len() as u64);
            if missing == 0 || found.page.next.is_none() {
                return Ok(found);
            }
            match self.scan(found.page.next.take(), missing).await {
                Ok(HoldersReply { page, shares }) => {
                    found.page.next = page.next;
                    found.page.leases.extend(page.leases);
                    found.shares.extend(shares);
                }
                Err(RequestError::Refused { .. }) if restarts_left > 0 => {
                    restarts_left -= 1;
                    found = self.scan(None, count).await?;
                }
                Err(error) => return Err(error),
            }
        }
    }

    async fn scan(&self, cursor: Option<ListCursor>, count: u64) -> Result<HoldersReply, RequestError> {
        let command = (self.command)(ListCommand {
            prefix: self.prefix.clone(),
            cursor,
            count: Some(count.min(LIST_COUNT_MAX)),
        });
        let asked = self.client.core.caller.ask(&command, Repeat::Safely, self.read);
        // A list changes nothing, so a refusal stays one after an attempt that got no reply.
        let failed = |failure| {
            request_error(Failure {
                may_have_applied: false,
                ..failure
            })
        };
        Ok(asked.await.map_err(failed)?.answer)
    }
}
