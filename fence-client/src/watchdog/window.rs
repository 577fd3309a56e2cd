//! Computes a lease's deadline and renewal times from one reply of the store, in integer nanoseconds.
//!
//! The store starts the TTL at some point between the sending of the request and the arrival of the reply.
//! The client counts from the sending, and subtracts the most that the two clocks may drift apart. Its
//! deadline therefore comes before the store's.

use std::time::Duration;

use crate::runtime::clock::Moment;

const MILLION: u128 = 1_000_000;

/// A lease is renewed after its remaining time divided by this number, which leaves time for two more
/// attempts.
const RENEW_AFTER: u32 = 3;
/// A lease may join another lease's renewal after its remaining time divided by this number.
const JOIN_AFTER: u32 = 6;

/// The allowances by which the client's deadline precedes the store's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Caution {
    /// The assumed maximum difference between the rates of the store's clock and the client's, in parts per
    /// million.
    pub(crate) rate_error_ppm: u32,
    /// Subtracted from each deadline, to give the holder time to stop its work.
    pub(crate) margin: Duration,
}

/// The times that follow from one acquire or renewal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Window {
    /// When the lease is lost.
    pub(crate) deadline: Moment,
    /// When the next renewal is due.
    pub(crate) renew_at: Moment,
    /// The earliest time at which the lease may join another lease's renewal.
    pub(crate) join_at: Moment,
}

impl Caution {
    /// The window of an acquire that was sent at `sent`, spent `waited` in the queue, and had `remaining` TTL
    /// at the log entry that produced the reply.
    pub(crate) fn granted(self, sent: Moment, waited: Duration, remaining: Duration) -> Window {
        let deadline = sent
            .after(self.sure(waited.saturating_add(remaining)))
            .before(self.margin);
        Self::window(sent.after(self.sure(waited)), remaining, deadline)
    }

    /// The window of a renewal that was sent at `sent`, and had `remaining` TTL at its log entry.
    pub(crate) fn renewed(self, sent: Moment, remaining: Duration) -> Window {
        self.granted(sent, Duration::ZERO, remaining)
    }

    /// The least time that passes on the client's clock while `time` passes on the store's, rounded down.
    pub(crate) fn sure(self, time: Duration) -> Duration {
        let nanos = time.as_nanos();
        let kept = MILLION.saturating_sub(u128::from(self.rate_error_ppm));
        let sure = nanos.saturating_mul(kept).checked_div(MILLION).unwrap_or(0);
        Duration::from_nanos(u64::try_from(sure).unwrap_or(u64::MAX))
    }

    fn window(start: Moment, remaining: Duration, deadline: Moment) -> Window {
        let after = |part| start.after(remaining.checked_div(part).unwrap_or_default());
        Window {
            deadline,
            renew_at: after(RENEW_AFTER).min(deadline),
            join_at: after(JOIN_AFTER).min(deadline),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const CAUTION: Caution = Caution {
        rate_error_ppm: 1_000,
        margin: Duration::from_millis(100),
    };

    fn at(millis: u64) -> Moment {
        Moment::from_nanos(millis * 1_000_000)
    }

    fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn a_grant_counts_from_its_send_with_wait_drift_and_margin() {
        for (sent, waited, remaining, deadline, renew) in [
            (0, 0, 5_000, 4_895, 1_666),
            (1_000, 0, 5_000, 5_895, 2_666),
            // After 2 s in the queue, the lease began at 1,998 ms at the earliest.
            (0, 2_000, 5_000, 6_893, 3_664),
            // The reply to a retry has only the remaining TTL.
            (9_000, 0, 1_000, 9_899, 9_333),
        ] {
            let window = CAUTION.granted(at(sent), ms(waited), ms(remaining));
            assert_eq!(window.deadline, at(deadline), "{sent} {waited} {remaining}");
            assert_eq!(
                window.renew_at.as_nanos() / 1_000_000,
                renew,
                "{sent} {waited} {remaining}"
            );
            assert!(window.join_at < window.renew_at);
        }
    }

    #[test]
    fn c11_the_deadline_does_not_know_when_the_answer_came() {
        // The TTL is 25 s. Even if the reply takes 20 s, the deadline counts from the sending.
        let window = CAUTION.granted(at(0), ms(0), ms(25_000));
        assert_eq!(window.deadline, at(24_875));
    }

    #[test]
    fn a_lease_shorter_than_the_margin_is_over_at_once() {
        let window = CAUTION.renewed(at(1_000), ms(50));
        assert!(window.deadline < at(1_000));
        assert_eq!(window.renew_at, window.deadline);
    }

    #[test]
    fn the_longest_ttl_does_not_overflow() {
        let window = CAUTION.granted(at(1), ms(i64::MAX as u64), ms(i64::MAX as u64));
        assert!(window.deadline > at(1 << 40));
    }

    proptest! {
        // The safety rule, on a common time scale: for any clock rates within the assumed error, the client's
        // deadline comes before the store's.
        #[test]
        fn k2_the_client_gives_up_before_the_store(
            sent in 0_u64..1 << 40,
            waited in 0_u64..1 << 30,
            remaining in 1_u64..1 << 30,
            applied_after in 0_u64..1 << 20,
        ) {
            let window = CAUTION.granted(at(sent), ms(waited), ms(remaining));
            // The store's clock is fast by the whole assumed error, so `waited + remaining` is shorter on the
            // client's.
            let store_time = u128::from(waited + remaining) * 1_000_000;
            let fast = store_time * 1_000_000 / (1_000_000 + 1_000);
            let store_ends = u128::from(at(sent + applied_after).as_nanos()) + fast;
            prop_assert!(u128::from(window.deadline.as_nanos()) + 1_000_000 <= store_ends);
        }

        #[test]
        fn a_later_send_or_a_longer_time_never_ends_earlier(sent: u32, more: u32, remaining: u32, longer: u32) {
            let one = CAUTION.renewed(at(sent.into()), ms(remaining.into()));
            let later = CAUTION.renewed(at(u64::from(sent) + u64::from(more)), ms(remaining.into()));
            let long = CAUTION.renewed(at(sent.into()), ms(u64::from(remaining) + u64::from(longer)));
            prop_assert!(one.deadline <= later.deadline && one.deadline <= long.deadline);
        }
    }
}
