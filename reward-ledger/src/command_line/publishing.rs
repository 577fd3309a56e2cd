//! The publisher that `serve` runs beside the service, if it is given an outside server.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::Failure;
use super::serve::read_token;
use crate::ledger::Ledger;
use crate::outbox::{HttpTarget, PublishPolicy, Publisher, Territory};

/// How long a stop waits until the leases of partitions are given back.
#[cfg(feature = "lease-guard")]
const GIVE_BACK_WITHIN: Duration = Duration::from_secs(2);

#[derive(Debug, Args)]
pub(super) struct PublishArgs {
    /// Publish the outbox to the outside server at this URL
    #[arg(
        long,
        env = "REWARD_LEDGER_TARGET",
        hide_env_values = true,
        value_name = "URL"
    )]
    target: Option<String>,
    /// A file with the bearer token that is shown to the outside server
    #[arg(long, value_name = "FILE", requires = "target")]
    target_token_file: Option<PathBuf>,
    /// A file with certificates (PEM) of authorities that are trusted to vouch for the outside server, besides the system's
    #[arg(long, value_name = "FILE", requires = "target")]
    target_ca: Option<PathBuf>,
    /// Seconds that one request to it may take; deliveries of a service that died are taken over after six times as long
    #[arg(long, value_name = "SECONDS", default_value_t = 5, requires = "target")]
    target_timeout: u64,
    /// Seconds for which the outside server remembers an idempotency key after it did the work
    #[arg(long, value_name = "SECONDS", default_value_t = 86_400, requires = "target")]
    target_remembers: u64,
    /// Seconds for which it can tell that it did the work [default: as long as it remembers the key]
    #[arg(long, value_name = "SECONDS", requires = "target")]
    target_tells: Option<u64>,
    /// Seconds for which a delivery is sent again, from when the outside first heard of it [default: half of --target-remembers]
    #[arg(long, value_name = "SECONDS", requires = "target")]
    target_give_up: Option<u64>,
    /// Tries before a delivery is given up [default: as many as there is time for]
    #[arg(long, requires = "target")]
    target_tries: Option<u32>,
    /// Share deliveries with other ledger services through these lease-store servers: comma-separated HOST:PORT, or
    /// redis:// or rediss:// URLs
    #[arg(
        long,
        env = "REWARD_LEDGER_PUBLISH_GUARD",
        hide_env_values = true,
        value_name = "ADDRESSES",
        requires = "target"
    )]
    publish_guard: Option<String>,
    /// A file with the password of that lease-store
    #[arg(long, value_name = "FILE", requires = "publish_guard")]
    publish_guard_password_file: Option<PathBuf>,
    /// A file with the certificates (PEM) of the authorities that vouch for that lease-store; encrypts (TLS), too
    #[arg(long, value_name = "FILE", requires = "publish_guard")]
    publish_guard_ca: Option<PathBuf>,
    /// What the ledger is called there: alike for all its services, and different for each ledger
    #[arg(
        long,
        value_name = "NAME",
        default_value = "rewards",
        requires = "publish_guard"
    )]
    publish_guard_name: String,
}

/// A publisher that runs.
pub(super) struct Publishing {
    publisher: Publisher,
    #[cfg(feature = "lease-guard")]
    guard: Option<fence_client::FenceClient>,
}

impl PublishArgs {
    /// Starts the publisher, if there is somebody to tell.
    pub(super) fn start(&self, ledger: &Ledger) -> Result<Option<Publishing>, Failure> {
        let Some(url) = &self.target else {
            return Ok(None);
        };
        let mut target = HttpTarget::builder(url);
        if let Some(file) = &self.target_token_file {
            target = target.bearer_token(read_token(file)?);
        }
        if let Some(file) = &self.target_ca {
            let pem = fs::read(file).map_err(|error| format!("{}: {error}", file.display()))?;
            target = target.root_certificates(pem);
        }
        let (target, policy) = (target.build()?, self.policy()?);
        let start = |territory| Publisher::start(ledger.clone(), target, policy, territory);
        #[cfg(feature = "lease-guard")]
        {
            let guard = self.guard()?;
            let territory = match &guard {
                None => Territory::everything(),
                Some(client) => Territory::Guarded(crate::outbox::LeaseGuard::start(
                    client.clone(),
                    &self.publish_guard_name,
                )),
            };
            let publisher = start(territory);
            Ok(Some(Publishing { publisher, guard }))
        }
        #[cfg(not(feature = "lease-guard"))]
        {
            if self.publish_guard.is_some() {
                return Err("this build shares no deliveries by leases".into());
            }
            let publisher = start(Territory::everything());
            Ok(Some(Publishing { publisher }))
        }
    }

    fn policy(&self) -> Result<PublishPolicy, Failure> {
        let timeout = Duration::from_secs(self.target_timeout);
        let mut policy = PublishPolicy::builder(Duration::from_secs(self.target_remembers))
            .request_timeout(timeout)
            .lease_for(timeout.saturating_mul(6));
        if let Some(seconds) = self.target_tells {
            policy = policy.status_window(Duration::from_secs(seconds));
        }
        if let Some(seconds) = self.target_give_up {
            policy = policy.give_up_after(Duration::from_secs(seconds));
        }
        if let Some(tries) = self.target_tries {
            policy = policy.tries_max(tries);
        }
        Ok(policy.build()?)
    }

    /// A client of the store that guards the partitions. That may be away: then nothing is published until it is back.
    #[cfg(feature = "lease-guard")]
    fn guard(&self) -> Result<Option<fence_client::FenceClient>, Failure> {
        let Some(addresses) = &self.publish_guard else {
            return Ok(None);
        };
        let mut client = fence_client::FenceClient::builder();
        if let Some(file) = &self.publish_guard_password_file {
            client = client.password_file(file)?;
        }
        if let Some(file) = &self.publish_guard_ca {
            client = client.tls(fence_client::Roots::File(file.clone()));
        }
        Ok(Some(client.connect_lazily(addresses)?))
    }
}

impl Publishing {
    /// Stops it, settles what is under way, and gives its share back.
    pub(super) async fn stop(self) {
        let _published = self.publisher.stop().await;
        #[cfg(feature = "lease-guard")]
        if let Some(client) = self.guard {
            client.settle(GIVE_BACK_WITHIN).await;
        }
    }
}
