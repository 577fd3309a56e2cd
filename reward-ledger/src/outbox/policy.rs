//! A publisher's policy for retrying and giving up.

use std::time::Duration;

use crate::error::InvalidConfig;
use crate::limits::{CLOCK_RATE_ERROR_PART, LEASED_ROWS_MAX};
use crate::types::{DeliveryProgress, Doubt, UnixMillis};

/// The default give-up time if the target retains no keys. It then limits only the retries of rows that were not applied.
const GIVE_UP_WITHOUT_KEYS: Duration = Duration::from_hours(12);

/// Timeouts, retries and give-up rules of a publisher.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PublishPolicy {
    pub(super) tries_max: u32,
    pub(super) dedup_window: Duration,
    pub(super) status_window: Duration,
    pub(super) give_up_after: Duration,
    pub(super) clocks_within: Duration,
    pub(super) request_timeout: Duration,
    pub(super) lease_for: Duration,
    pub(super) backoff_base: Duration,
    pub(super) backoff_cap: Duration,
    pub(super) poll_every: Duration,
    pub(super) rows_in_flight_max: usize,
    pub(super) concurrency: Option<usize>,
    pub(super) has_status: bool,
}

impl PublishPolicy {
    /// Starts a policy for a target that retains each idempotency key for `dedup_window`. A delivery is never resent after
    /// that, because it could be applied twice; only its status is queried.
    ///
    /// Pass zero for a target that retains no keys. A delivery that it may have applied is then never resent.
    pub const fn builder(dedup_window: Duration) -> PublishPolicyBuilder {
        PublishPolicyBuilder {
            policy: Self {
                tries_max: u32::MAX,
                dedup_window,
                status_window: Duration::ZERO,
                give_up_after: Duration::ZERO,
                clocks_within: Duration::from_secs(1),
                request_timeout: Duration::from_secs(5),
                lease_for: Duration::from_secs(30),
                backoff_base: Duration::from_millis(200),
                backoff_cap: Duration::from_secs(60),
                poll_every: Duration::from_millis(100),
                rows_in_flight_max: 256,
                concurrency: None,
                has_status: true,
            },
        }
    }

    /// Whether a row may be sent: it was not applied, or its key is surely remembered until that request has ended.
    pub(super) fn may_send(&self, row: &DeliveryProgress, at: UnixMillis) -> bool {
        let could_apply_twice = self.dedup_window.is_zero() && row.doubt() == Doubt::Unknown;
        let horizon = row.first_sent().map(|first| first.after(self.give_up_after));
        horizon.is_none_or(|horizon| at < horizon && !could_apply_twice)
    }

    /// Whether a "not done" status at `at` is proof: every request sent before the horizon has arrived or
    /// never will, and the target still remembers what it applied.
    pub(super) fn proves_not_done(&self, row: &DeliveryProgress, at: UnixMillis) -> bool {
        let horizon = row.first_sent().map(|first| first.after(self.give_up_after));
        let quiet = horizon.map(|horizon| horizon.after(self.lease_for));
        quiet.is_some_and(|quiet| at >= quiet) && self.is_remembered(row, at)
    }

    /// Whether the target is certain to still remember whether it applied the row.
    pub(super) fn is_remembered(&self, row: &DeliveryProgress, at: UnixMillis) -> bool {
        let forgotten = row.first_sent().map(|first| first.after(self.status_window));
        forgotten.is_none_or(|forgotten| at.after(self.clock_error(self.status_window)) < forgotten)
    }

    /// How wrong a span of time may be that was measured between wall clocks of different machines.
    fn clock_error(&self, span: Duration) -> Duration {
        self.clocks_within.saturating_add(span / CLOCK_RATE_ERROR_PART)
    }
}

/// Builds a [`PublishPolicy`].
#[derive(Debug, Clone, Copy)]
#[must_use = "a builder makes nothing until `build`"]
pub struct PublishPolicyBuilder {
    policy: PublishPolicy,
}

impl PublishPolicyBuilder {
    /// Sets the maximum tries per row, at least 1. Default: unlimited.
    ///
    /// With a low limit, a short outage creates dead letters. With a high one, a failing row blocks its player until the
    /// give-up time.
    pub const fn tries_max(mut self, tries: u32) -> Self {
        self.policy.tries_max = tries;
        self
    }

    /// Sets how long a row is resent after the target may first have received it. Default: half the deduplication window,
    /// or 12 h if that is zero.
    ///
    /// This time, one request timeout and the clock error must fit into the window. A longer outage creates dead letters.
    pub const fn give_up_after(mut self, time: Duration) -> Self {
        self.policy.give_up_after = time;
        self
    }

    /// Sets how long the target's status reports an applied key. Later, "not applied" is not proof. Default: the
    /// deduplication window.
    pub const fn status_window(mut self, time: Duration) -> Self {
        self.policy.status_window = time;
        self
    }

    /// Never queries the status, for a target without a status route. A row whose outcome is unknown at the give-up time
    /// becomes a dead letter.
    pub const fn without_status(mut self) -> Self {
        self.policy.has_status = false;
        self
    }

    /// Sets the maximum skew between the publishers' wall clocks, including any step. Default: 1 s.
    pub const fn clocks_within(mut self, time: Duration) -> Self {
        self.policy.clocks_within = time;
        self
    }

    /// Sets the request timeout, after which the outcome is unknown. Default: 5 s.
    pub const fn request_timeout(mut self, time: Duration) -> Self {
        self.policy.request_timeout = time;
        self
    }

    /// Sets how long rows are leased, at least three request timeouts. A crashed publisher's rows wait this long.
    /// Default: 30 s.
    pub const fn lease_for(mut self, time: Duration) -> Self {
        self.policy.lease_for = time;
        self
    }

    /// Sets the first and the maximum retry delay. The delay doubles with each failure and has full jitter. Default: 0.2 s
    /// and 60 s.
    pub const fn backoff(mut self, base: Duration, cap: Duration) -> Self {
        self.policy.backoff_base = base;
        self.policy.backoff_cap = cap;
        self
    }

    /// Sets how often an idle publisher polls for new rows. Default: 0.1 s.
    pub const fn poll_every(mut self, time: Duration) -> Self {
        self.policy.poll_every = time;
        self
    }

    /// Sets the maximum number of rows in flight, from 1 to 1,024. Default: 256.
    pub const fn rows_in_flight_max(mut self, rows: usize) -> Self {
        self.policy.rows_in_flight_max = rows;
        self
    }

    /// Sets how many deliveries are sent at once, from 1 to 1,024, within [`Self::rows_in_flight_max`].
    /// Default: as many as keep the target busy.
    pub const fn concurrency(mut self, deliveries: usize) -> Self {
        self.policy.concurrency = Some(deliveries);
        self
    }

    /// Builds the policy.
    ///
    /// # Errors
    /// [`InvalidConfig::Publish`] if the times are inconsistent or a value is out of range.
    pub fn build(self) -> Result<PublishPolicy, InvalidConfig> {
        let mut policy = self.policy;
        if policy.give_up_after.is_zero() {
            policy.give_up_after = match policy.dedup_window {
                Duration::ZERO => GIVE_UP_WITHOUT_KEYS,
                window => window / 2,
            };
        }
        if policy.status_window.is_zero() {
            policy.status_window = policy.dedup_window;
        }
        let says = |problem: String| Err(InvalidConfig::Publish { problem });
        let last_request = policy
            .give_up_after
            .saturating_add(policy.request_timeout)
            .saturating_add(policy.clock_error(policy.dedup_window));
        if last_request > policy.dedup_window && !policy.dedup_window.is_zero() {
            return says(format!(
                "the last request may end {last_request:?} after the first, but the target retains keys for only {:?}; shorten the give-up time or the request timeout",
                policy.dedup_window
            ));
        }
        if policy.request_timeout.is_zero() || policy.lease_for < policy.request_timeout.saturating_mul(3) {
            return says(format!(
                "invalid row lease {:?} or request timeout {:?}: the timeout must be positive and the lease at least three times as long",
                policy.lease_for, policy.request_timeout
            ));
        }
        if policy.backoff_base > policy.backoff_cap {
            return says(format!(
                "the first retry delay {:?} must not exceed the maximum {:?}",
                policy.backoff_base, policy.backoff_cap
            ));
        }
        if policy.poll_every.is_zero() {
            return says("the poll interval must be positive".to_owned());
        }
        if policy.tries_max == 0 {
            return says("the maximum number of tries must be at least 1".to_owned());
        }
        for (name, count) in [
            ("concurrency", policy.concurrency.unwrap_or(1)),
            ("number of rows in flight", policy.rows_in_flight_max),
        ] {
            if !(1..=LEASED_ROWS_MAX).contains(&count) {
                return says(format!(
                    "the {name} must be from 1 to {LEASED_ROWS_MAX}, not {count}"
                ));
            }
        }
        Ok(policy)
    }
}
