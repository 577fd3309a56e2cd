//! The publisher that `serve` runs beside the service, if it is given a target.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use clap::builder::BoolishValueParser;

use super::watched::{self, Watched};
use super::{BadArguments, Failure};
use crate::ledger::Ledger;
use crate::limits::LEASED_ROWS_MAX;
use crate::outbox::{HttpTarget, HttpTargetBuilder, PublishPolicy, Publisher, Territory};

/// How long a stop waits until the leases of partitions are given back.
#[cfg(feature = "lease-guard")]
const GIVE_BACK_WITHIN: Duration = Duration::from_secs(2);

#[derive(Args)]
pub(super) struct PublishArgs {
    /// Deliver outbox rows to the downstream service at this URL; requires --target-remembers, and a ledger that uses the outbox
    #[arg(
        long,
        env = "REWARD_LEDGER_TARGET",
        hide_env_values = true,
        value_name = "URL"
    )]
    target: Option<String>,
    #[command(flatten)]
    options: TargetArgs,
    /// Share deliveries with other ledger services through these lease-store servers: comma-separated HOST:PORT, or
    /// redis:// or rediss:// URLs
    #[arg(
        long,
        env = "REWARD_LEDGER_PUBLISH_GUARD",
        hide_env_values = true,
        value_name = "ADDRESSES",
        requires_all = ["target", "publish_guard_name"]
    )]
    publish_guard: Option<String>,
    #[command(flatten)]
    guard: GuardArgs,
}

#[derive(Args)]
#[group(requires = "target")]
struct TargetArgs {
    /// File with the bearer token for the target; reloaded when it changes
    #[arg(long, env = "REWARD_LEDGER_TARGET_TOKEN_FILE", value_name = "FILE")]
    target_token_file: Option<PathBuf>,
    /// File with extra headers for the target, as `Name: value` lines; reloaded when it changes
    #[arg(long, env = "REWARD_LEDGER_TARGET_HEADER_FILE", value_name = "FILE")]
    target_header_file: Option<PathBuf>,
    /// Query a delivery's status with GET URL?NAME=KEY instead of GET URL/KEY
    #[arg(long, env = "REWARD_LEDGER_TARGET_STATUS_QUERY", value_name = "NAME")]
    target_status_query: Option<String>,
    /// The target has no status route; a delivery still unknown at the give-up time becomes a dead letter
    #[arg(long, env = "REWARD_LEDGER_TARGET_NO_STATUS", value_parser = BoolishValueParser::new())]
    target_no_status: bool,
    /// CA bundle (PEM) for the target, in addition to the system's; reloaded when it changes
    #[arg(long, env = "REWARD_LEDGER_TARGET_CA", value_name = "FILE")]
    target_ca: Option<PathBuf>,
    /// Request timeout; a crashed service's in-flight deliveries are taken over after six times this
    #[arg(
        long,
        env = "REWARD_LEDGER_TARGET_TIMEOUT",
        value_name = "SECONDS",
        default_value_t = 5
    )]
    target_timeout: u64,
    /// Deliveries that this service sends at once, up to 1024 [default: as many as keep the target busy, up to 256]
    #[arg(long, env = "REWARD_LEDGER_TARGET_CONCURRENCY", value_name = "N")]
    target_concurrency: Option<usize>,
    /// How long the target retains an idempotency key, or 0 if it retains none; too high a value can cause duplicates
    #[arg(long, env = "REWARD_LEDGER_TARGET_REMEMBERS", value_name = "SECONDS")]
    target_remembers: Option<u64>,
    /// How long the target's status route reports an applied key [default: --target-remembers]
    #[arg(long, env = "REWARD_LEDGER_TARGET_TELLS", value_name = "SECONDS")]
    target_tells: Option<u64>,
    /// How long a delivery is resent after the target may first have received it [default: half of --target-remembers, or
    /// 43200 if that is 0]
    #[arg(long, env = "REWARD_LEDGER_TARGET_GIVE_UP", value_name = "SECONDS")]
    target_give_up: Option<u64>,
    /// Maximum tries per delivery [default: unlimited]
    #[arg(long, env = "REWARD_LEDGER_TARGET_TRIES")]
    target_tries: Option<u32>,
}

#[derive(Args)]
#[group(requires = "publish_guard")]
struct GuardArgs {
    /// File with the password for --publish-guard
    #[arg(long, env = "REWARD_LEDGER_PUBLISH_GUARD_PASSWORD_FILE", value_name = "FILE")]
    publish_guard_password_file: Option<PathBuf>,
    /// CA bundle (PEM) for --publish-guard; enables TLS
    #[arg(long, env = "REWARD_LEDGER_PUBLISH_GUARD_CA", value_name = "FILE")]
    publish_guard_ca: Option<PathBuf>,
    /// Name of this ledger in lease-store; the same for all its services, and different for each ledger
    #[arg(long, env = "REWARD_LEDGER_PUBLISH_GUARD_NAME", value_name = "NAME")]
    publish_guard_name: Option<String>,
}

/// A publisher that runs.
pub(super) struct Publishing {
    publisher: Publisher,
    #[cfg(feature = "lease-guard")]
    guard: Option<fence_client::FenceClient>,
}

/// The target's settings, with the files that they are reloaded from.
struct TargetSettings {
    url: String,
    status_query: Option<String>,
    token: Option<Watched<String>>,
    headers: Option<Watched<Vec<(String, String)>>>,
    ca: Option<Watched<Vec<u8>>>,
}

impl TargetSettings {
    fn builder(&self) -> HttpTargetBuilder {
        let mut target = HttpTarget::builder(&self.url);
        if let Some(name) = &self.status_query {
            target = target.status_query(name);
        }
        if let Some(file) = &self.token {
            target = target.bearer_token(&file.value);
        }
        for (name, value) in self.headers.iter().flat_map(|file| &file.value) {
            target = target.header(name, value);
        }
        if let Some(file) = &self.ca {
            target = target.root_certificates(file.value.clone());
        }
        target
    }
}

/// Applies changes of the target's files to the running publisher.
pub(super) struct TargetReloader(HttpTarget, TargetSettings);

impl TargetReloader {
    pub(super) fn reload(&mut self) {
        let Self(target, settings) = self;
        let changed = [
            settings.token.as_mut().map(Watched::reload),
            settings.headers.as_mut().map(Watched::reload),
            settings.ca.as_mut().map(Watched::reload),
        ];
        if changed.contains(&Some(true))
            && let Err(error) = target.reconfigure(settings.builder())
        {
            tracing::error!(%error, "reload failed; keeping the previous target settings");
        }
    }
}

impl PublishArgs {
    pub(super) const fn has_target(&self) -> bool {
        self.target.is_some()
    }

    /// Checks the target's timing, so that a mistake is reported before the ledger is opened and upgraded.
    pub(super) fn check(&self) -> Result<(), Failure> {
        match self.target {
            Some(_) => self.options.policy().map(drop),
            None => Ok(()),
        }
    }

    /// Starts the publisher, if there is a target.
    pub(super) fn start(&self, ledger: &Ledger) -> Result<Option<(Publishing, TargetReloader)>, Failure> {
        let Some(url) = &self.target else {
            return Ok(None);
        };
        let options = &self.options;
        let settings = TargetSettings {
            url: url.clone(),
            status_query: options.target_status_query.clone(),
            token: Watched::open(options.target_token_file.as_deref(), watched::token)?,
            headers: Watched::open(options.target_header_file.as_deref(), watched::headers)?,
            ca: Watched::open(options.target_ca.as_deref(), watched::ca_bundle)?,
        };
        let (target, policy) = (settings.builder().build()?, options.policy()?);
        let reloader = TargetReloader(target.clone(), settings);
        let start = |territory| Publisher::start(ledger.clone(), target, policy, territory);
        #[cfg(feature = "lease-guard")]
        {
            let guard = self.guard()?;
            let territory = match guard.clone().zip(self.guard.publish_guard_name.as_deref()) {
                None => Territory::everything(),
                Some((client, name)) => Territory::Guarded(crate::outbox::LeaseGuard::start(client, name)),
            };
            let publisher = start(territory);
            Ok(Some((Publishing { publisher, guard }, reloader)))
        }
        #[cfg(not(feature = "lease-guard"))]
        {
            if self.publish_guard.is_some() {
                return Err("--publish-guard needs a build with the lease-guard feature".into());
            }
            let publisher = start(Territory::everything());
            Ok(Some((Publishing { publisher }, reloader)))
        }
    }

    /// A client of the store that guards the partitions. That may be away: then nothing is published until it is back.
    #[cfg(feature = "lease-guard")]
    fn guard(&self) -> Result<Option<fence_client::FenceClient>, Failure> {
        let Some(addresses) = &self.publish_guard else {
            return Ok(None);
        };
        let mut client = fence_client::FenceClient::builder();
        if let Some(file) = &self.guard.publish_guard_password_file {
            client = client.password_file(file)?;
        }
        if let Some(file) = &self.guard.publish_guard_ca {
            client = client.tls(fence_client::Roots::File(file.clone()));
        }
        Ok(Some(client.connect_lazily(addresses)?))
    }
}

impl TargetArgs {
    fn policy(&self) -> Result<PublishPolicy, Failure> {
        let timeout = Duration::from_secs(self.target_timeout);
        let remembers = self.target_remembers.ok_or(BadArguments(
            "--target requires --target-remembers SECONDS (REWARD_LEDGER_TARGET_REMEMBERS), because a target that has \
             forgotten an idempotency key applies a resent delivery twice; pass how long it retains a key, or 0 if it retains none",
        ))?;
        let mut policy = PublishPolicy::builder(Duration::from_secs(remembers))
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
        if let Some(deliveries) = self.target_concurrency {
            policy = policy.concurrency(deliveries).rows_in_flight_max(LEASED_ROWS_MAX);
        }
        if self.target_no_status {
            // Not left to clap, which would also see a conflict with a variable that is set to false.
            if self.target_status_query.is_some() || self.target_tells.is_some() {
                return Err(BadArguments(
                    "--target-no-status excludes --target-status-query and --target-tells",
                )
                .into());
            }
            policy = policy.without_status();
        }
        Ok(policy.build()?)
    }
}

impl Publishing {
    /// Stops the publisher, settles the deliveries in flight, and releases its partitions.
    pub(super) async fn stop(self) {
        let _published = self.publisher.stop().await;
        #[cfg(feature = "lease-guard")]
        if let Some(client) = self.guard {
            client.settle(GIVE_BACK_WITHIN).await;
        }
    }
}
