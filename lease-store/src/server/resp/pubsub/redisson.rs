//! Wakes the waiters of a Redisson lock that was forced.
//!
//! Redisson waits in the client, until the holder's TTL has passed or an unlock script publishes on the lock's channel.
//! A force runs no such script, so each node sends those messages to its own subscribers. They are only hints: a woken
//! thread tries to acquire, and waits again if it fails.
//!
//! Source: `forceUnlockAsync` of Redisson's locks, and its `LockPubSub`.

use lease_core::{LeaseName, SharedBytes};

use super::topics::Pubsub;

/// The channel prefixes of read-write locks, and of all others.
const PREFIXES: [&[u8]; 2] = [b"redisson_rwlock:", b"redisson_lock__channel:"];

/// The first wakes all of a client's parked threads. The second wakes one, even if it has yet to park.
const MESSAGES: [&str; 2] = ["1", "0"];

/// Publishes only on channels that have a subscriber by name, so a force of any other lease sends nothing.
pub(super) fn wake_waiters(pubsub: &Pubsub, name: &LeaseName) {
    let name = name.as_bytes();
    let tagged = match name.contains(&b'{') {
        true => name.to_vec(),
        false => [b"{", name, b"}"].concat(),
    };
    for prefix in PREFIXES {
        // Each waiter of a fair lock has its own channel below the lock's. Its script admits only the first of them.
        for channel in pubsub.channels_from(&[prefix, &tagged].concat()) {
            for message in MESSAGES {
                pubsub.publish(&channel, &SharedBytes::from(message));
            }
        }
    }
}
