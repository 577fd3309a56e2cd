//! Shows each request of a client and its answer, the watchdog's and each retry too: what a history is made of.

use std::fmt;
use std::sync::{Arc, OnceLock};

use lease_core::wire::{LeaseCommand, Reply};

use crate::transport::{Call, Command, Lane, Request, Transport};

/// A callback that receives a reply before the client does. It is dropped without being called if the request times
/// out.
pub type OnAnswer = Box<dyn Fn(&Reply) + Send + Sync>;

/// Observes a client's lease requests, other than `LEASE.LOCK`, without changing them. It is called synchronously on the client's tasks.
pub trait Observer: fmt::Debug + Send + Sync {
    /// Called just before the first byte of `command` is sent.
    fn sending(&self, command: &LeaseCommand) -> OnAnswer;
}

/// Any transport, with an observer.
#[derive(Debug)]
pub(crate) struct Observed {
    pub(crate) inner: Arc<dyn Transport>,
    pub(crate) observer: Arc<dyn Observer>,
}

impl Transport for Observed {
    fn call(&self, lane: Lane, request: Request) -> Call<'_> {
        let on_answer = Arc::new(OnceLock::new());
        let (observer, slot) = (Arc::clone(&self.observer), Arc::clone(&on_answer));
        let observed = Request::prepared(request.verb, request.patience, move || {
            let command = request.into_command()?;
            if let Command::Lease(command) = &command {
                slot.get_or_init(|| observer.sending(command));
            }
            Some(command)
        });
        let call = self.inner.call(lane, observed);
        Box::pin(async move {
            let answered = call.await?;
            if let Some(on_answer) = on_answer.get() {
                on_answer(&answered.reply);
            }
            Ok(answered)
        })
    }

    fn takes_copies(&self) -> bool {
        self.inner.takes_copies()
    }
}
