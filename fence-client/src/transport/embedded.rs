//! The transport to a store in the same process. It returns the same replies as TCP, without a socket.

use lease_core::Database;
use lease_core::wire::{Reply, Reservation};
use lease_store::LeaseStore;
use tokio::time::timeout;

use crate::runtime::clock::Clock;
use crate::transport::error::CallError;
use crate::transport::{Answered, Call, Command, Lane, Request, Transport};

#[derive(Debug)]
pub(crate) struct Embedded {
    pub(crate) store: LeaseStore,
    pub(crate) database: Database,
    pub(crate) clock: Clock,
}

impl Transport for Embedded {
    fn call(&self, _: Lane, request: Request) -> Call<'_> {
        Box::pin(async move {
            if self.store.has_stopped() {
                return Err(CallError::StoreStopped);
            }
            let patience = request.patience;
            let sent = self.clock.now();
            let command = request.into_command().ok_or(CallError::Withdrawn)?;
            let (store, database) = (&self.store, self.database);
            let replied = async {
                Ok::<_, lease_store::CallError>(match command {
                    Command::Lease(command) => store.execute(database, command).await,
                    Command::Lock(command) => store.lock(database, command).await?.to_reply(),
                    Command::Holders(command) => store.list_holders(database, command).await?.to_reply(),
                    Command::Ping => Reply::OK,
                    Command::Reserved(name) => {
                        Reservation::to_reply(store.reserved(database, name).await?.as_ref())
                    }
                })
            };
            let replied = timeout(patience, Box::pin(replied)).await;
            let replied = replied.map_err(|_| CallError::NoAnswer { patience })?;
            let reply = replied.unwrap_or_else(|error| error.to_reply());
            Ok(Answered { reply, sent })
        })
    }
}
