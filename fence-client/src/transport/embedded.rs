//! The store in the same process: no socket, no connection, the same answers.

use std::future::Future;
use std::pin::Pin;

use lease_core::Database;
use lease_core::wire::Reservation;
use lease_store::LeaseStore;
use tokio::time::timeout;

use crate::runtime::clock::Clock;
use crate::transport::error::CallError;
use crate::transport::{Answered, Call, Command, Lane, Request, Transport};

/// A handle on the store.
#[derive(Debug)]
pub(crate) struct Embedded {
    store: LeaseStore,
    database: Database,
    clock: Clock,
}

impl Embedded {
    pub(crate) const fn new(store: LeaseStore, database: Database, clock: Clock) -> Self {
        Self {
            store,
            database,
            clock,
        }
    }
}

impl Transport for Embedded {
    fn call(&self, _: Lane, request: Request) -> Call<'_> {
        Box::pin(async move {
            let patience = request.patience;
            let sent = self.clock.now();
            let command = request.into_command().ok_or(CallError::Withdrawn)?;
            let replied = async {
                match command {
                    Command::Lease(command) => self.store.execute(self.database, command).await,
                    Command::Lock(command) => {
                        let reply = self.store.lock(self.database, command).await;
                        reply.map_or_else(|error| error.to_reply(), |reply| reply.to_reply())
                    }
                    Command::Holders(command) => {
                        let page = self.store.list_holders(self.database, command).await;
                        page.map_or_else(|error| error.to_reply(), |page| page.to_reply())
                    }
                    Command::Reserved(name) => match self.store.reserved(self.database, name).await {
                        Ok(found) => Reservation::to_reply(found.as_ref()),
                        Err(error) => error.to_reply(),
                    },
                }
            };
            match timeout(patience, Box::pin(replied)).await {
                Ok(reply) => Ok(Answered { reply, sent }),
                Err(_) => Err(CallError::NoAnswer { patience }),
            }
        })
    }

    fn reach(&self) -> Pin<Box<dyn Future<Output = Result<(), CallError>> + Send + '_>> {
        Box::pin(std::future::ready(Ok(())))
    }
}
