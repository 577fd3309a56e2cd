//! The settings of a client, checked against each other.

pub(crate) mod short_durations;
pub(crate) mod unavailable;
pub(crate) mod url;

use std::time::Duration;

#[cfg(any(test, feature = "embedded"))]
use lease_core::Database;
use lease_core::{OwnerId, Ttl};

use crate::config::unavailable::UnavailablePolicy;
use crate::error::{AcquireError, ConnectError};
use crate::runtime::backoff::Backoff;
use crate::transport::tcp::handshake::Handshake;
use crate::watchdog::Caution;

/// Highest clock rate error that may be assumed, in parts per million: a tenth. A clock that is worse is broken.
pub(crate) const RATE_ERROR_PPM_MAX: u32 = 100_000;
/// Shortest margin: the store's timestamps are whole milliseconds, so a lease may end up to one earlier than its ttl says.
const MARGIN_MIN: Duration = Duration::from_millis(1);
/// Longest time that any one setting may ask to wait.
const TIMEOUT_MAX: Duration = Duration::from_secs(3_600);
const CLUSTER_ID_DIGITS: usize = 16;

/// The default margin is a 50th of the ttl, within these bounds: a timer of tokio is a millisecond late, a busy
/// runtime some more, and stopping the work takes what it takes.
const MARGIN_PART: u32 = 50;
const MARGIN_AUTO_MIN: Duration = Duration::from_millis(10);
const MARGIN_AUTO_MAX: Duration = Duration::from_millis(500);

/// Settings that were not checked yet.
#[derive(Debug, Clone)]
pub(crate) struct Settings {
    pub(crate) handshake: Handshake,
    #[cfg(feature = "tls")]
    pub(crate) authority: Option<crate::transport::tcp::socket::Roots>,
    pub(crate) cluster_id: Option<String>,
    pub(crate) owner: Option<OwnerId>,
    pub(crate) default_ttl: Duration,
    pub(crate) rate_error_ppm: u32,
    pub(crate) margin: Option<Duration>,
    pub(crate) connect_timeout: Duration,
    pub(crate) request_timeout: Duration,
    pub(crate) operation_timeout: Duration,
    pub(crate) backoff: Backoff,
    pub(crate) waits_max: usize,
    /// Whether other requests may carry the releases of dropped leases.
    pub(crate) carries_releases: bool,
    pub(crate) unavailable: UnavailablePolicy,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            handshake: Handshake::default(),
            #[cfg(feature = "tls")]
            authority: None,
            cluster_id: None,
            owner: None,
            default_ttl: Duration::from_secs(10),
            rate_error_ppm: 1_000,
            margin: None,
            connect_timeout: Duration::from_secs(1),
            request_timeout: Duration::from_secs(2),
            operation_timeout: Duration::from_secs(5),
            backoff: Backoff {
                base: Duration::from_millis(50),
                cap: Duration::from_secs(1),
            },
            waits_max: 256,
            carries_releases: true,
            unavailable: UnavailablePolicy::closed(),
        }
    }
}

impl Settings {
    /// Checks each setting, and those that depend on each other.
    pub(crate) fn check(&self) -> Result<(), ConnectError> {
        if self.rate_error_ppm > RATE_ERROR_PPM_MAX {
            return Err(ConnectError::RateError {
                ppm: self.rate_error_ppm,
                max: RATE_ERROR_PPM_MAX,
            });
        }
        if let Some(id) = &self.cluster_id
            && (id.len() != CLUSTER_ID_DIGITS || !id.bytes().all(|byte| byte.is_ascii_hexdigit()))
        {
            return Err(ConnectError::InvalidClusterId);
        }
        let ms = Duration::from_millis(1);
        if let Some(margin) = self.margin {
            let rule = "between 1 ms and 1 h (the store has millisecond resolution)";
            between("margin", margin, MARGIN_MIN, rule)?;
        }
        let positive = |what, value| between(what, value, ms, "between 1 ms and 1 h");
        positive("connect_timeout", self.connect_timeout)?;
        positive("request_timeout", self.request_timeout)?;
        let (operation, request) = (self.operation_timeout, self.request_timeout);
        let rule = "at least request_timeout and at most 1 h";
        between("operation_timeout", operation, request, rule)?;
        positive("backoff", self.backoff.base)?;
        let rule = "at least backoff, and at most 1 h";
        between("backoff_max", self.backoff.cap, self.backoff.base, rule)?;
        self.caution(self.default_ttl)
            .map(drop)
            .map_err(|_| ConnectError::Config {
                what: "default_ttl",
                value: self.default_ttl,
                rule: "at least twice the time deducted for the margin and clock drift",
            })
    }

    /// What is taken off the deadlines of a lease of this ttl.
    ///
    /// At least half of the ttl must be left: then a renewal after a third of it, and one more attempt, still fit.
    pub(crate) fn caution(&self, ttl: Duration) -> Result<(Ttl, Caution), AcquireError> {
        let auto = ttl.checked_div(MARGIN_PART).unwrap_or_default();
        let margin = self
            .margin
            .unwrap_or(auto.clamp(MARGIN_AUTO_MIN, MARGIN_AUTO_MAX));
        let caution = Caution {
            rate_error_ppm: self.rate_error_ppm,
            margin,
        };
        // Every margin fits into this time, whereas the client's clock cannot count the longest TTLs.
        let counted = ttl.min(TIMEOUT_MAX * 24);
        if caution.sure(counted).saturating_sub(margin) < counted / 2 || ttl < MARGIN_MIN {
            let least = self.least_ttl();
            return Err(AcquireError::TtlTooShort { ttl, margin, least });
        }
        let ttl = Ttl::from_duration(ttl).map_err(|invalid| AcquireError::Invalid { invalid })?;
        Ok((ttl, caution))
    }

    /// The shortest ttl of which half is left, in whole milliseconds: margin / (1/2 - rate error).
    fn least_ttl(&self) -> Duration {
        let margin = self.margin.unwrap_or(MARGIN_AUTO_MIN).as_micros();
        let half_kept = u128::from(500_000_u32.saturating_sub(self.rate_error_ppm)).max(1);
        let micros = margin.saturating_mul(1_000_000).div_ceil(half_kept);
        Duration::from_millis(u64::try_from(micros.div_ceil(1_000)).unwrap_or(u64::MAX))
    }

    /// The database that all names are in.
    #[cfg(any(test, feature = "embedded"))]
    pub(crate) fn database(&self) -> Database {
        self.handshake.database.unwrap_or(Database::ZERO)
    }
}

fn between(
    what: &'static str,
    value: Duration,
    least: Duration,
    rule: &'static str,
) -> Result<(), ConnectError> {
    if (least..=TIMEOUT_MAX).contains(&value) {
        Ok(())
    } else {
        Err(ConnectError::Config { what, value, rule })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_default_margin_is_a_fiftieth_within_bounds() {
        let settings = Settings::default();
        for (ttl_ms, margin_ms) in [
            (100, 10),
            (500, 10),
            (5_000, 100),
            (25_000, 500),
            (3_600_000, 500),
        ] {
            let (_, caution) = settings.caution(Duration::from_millis(ttl_ms)).unwrap();
            assert_eq!(caution.margin, Duration::from_millis(margin_ms), "{ttl_ms}");
        }
    }

    #[test]
    fn a_ttl_that_leaves_no_room_is_refused_and_the_least_one_is_taken() {
        for margin in [None, Some(1), Some(250)] {
            let margin = margin.map(Duration::from_millis);
            let settings = Settings {
                margin,
                ..Settings::default()
            };
            let error = settings.caution(Duration::from_millis(1)).unwrap_err();
            let AcquireError::TtlTooShort { least, .. } = error else {
                panic!("{error:?}");
            };
            settings.caution(least).unwrap();
            let shorter = least.saturating_sub(Duration::from_millis(1));
            assert!(settings.caution(shorter).is_err(), "{least:?} is not the least");
        }
    }

    #[test]
    fn settings_that_contradict_each_other_are_refused_by_name() {
        let default = Settings::default();
        default.check().unwrap();
        let second = Duration::from_secs(1);
        for (what, settings) in [
            (
                "margin",
                Settings {
                    margin: Some(Duration::from_micros(999)),
                    ..default.clone()
                },
            ),
            (
                "operation_timeout",
                Settings {
                    operation_timeout: second,
                    ..default.clone()
                },
            ),
            (
                "connect_timeout",
                Settings {
                    connect_timeout: Duration::ZERO,
                    ..default.clone()
                },
            ),
            (
                "default_ttl",
                Settings {
                    margin: Some(6 * second),
                    ..default.clone()
                },
            ),
            (
                "backoff_max",
                Settings {
                    backoff: Backoff {
                        base: 2 * second,
                        cap: second,
                    },
                    ..default.clone()
                },
            ),
        ] {
            let error = settings.check().unwrap_err();
            assert!(
                matches!(error, ConnectError::Config { what: found, .. } if found == what),
                "{what}: {error}"
            );
        }
        let drift = Settings {
            rate_error_ppm: RATE_ERROR_PPM_MAX + 1,
            ..default
        };
        assert!(matches!(drift.check(), Err(ConnectError::RateError { .. })));
    }

    proptest! {
        #[test]
        fn whatever_is_accepted_leaves_half_of_the_ttl(ttl_ms in 1_u64..100_000, margin_ms in 1_u64..60_000) {
            let margin = Some(Duration::from_millis(margin_ms));
            let settings = Settings { margin, ..Settings::default() };
            if let Ok((ttl, caution)) = settings.caution(Duration::from_millis(ttl_ms)) {
                let left = caution.sure(ttl.as_duration()).checked_sub(caution.margin).unwrap();
                prop_assert!(left * 2 >= ttl.as_duration());
            }
        }
    }
}
