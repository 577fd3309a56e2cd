//! What goes wrong around a reward or a payment.

/// One course of events.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Scenario {
    S1,
    S2,
    S3,
    S4,
    S5,
    S6,
    S7,
    S8,
    S9,
    S10,
    S11,
    S14,
}

impl Scenario {
    pub(crate) const ALL: [Self; 12] = [
        Self::S1,
        Self::S2,
        Self::S3,
        Self::S4,
        Self::S5,
        Self::S6,
        Self::S7,
        Self::S8,
        Self::S9,
        Self::S10,
        Self::S11,
        Self::S14,
    ];

    /// The name shown to people.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::S1 => "paused-holder",
            Self::S2 => "failed-renewal",
            Self::S3 => "late-renewal",
            Self::S4 => "partition",
            Self::S5 => "worker-crash",
            Self::S6 => "duplicate-message",
            Self::S7 => "lost-commit-reply",
            Self::S8 => "lost-delivery-reply",
            Self::S9 => "crash-after-commit",
            Self::S10 => "late-release",
            Self::S11 => "lock-bypass",
            Self::S14 => "paused-payment",
        }
    }

    /// The stable identifier in JSON output and page anchors.
    pub(crate) const fn id(self) -> &'static str {
        match self {
            Self::S1 => "S1",
            Self::S2 => "S2",
            Self::S3 => "S3",
            Self::S4 => "S4",
            Self::S5 => "S5",
            Self::S6 => "S6",
            Self::S7 => "S7",
            Self::S8 => "S8",
            Self::S9 => "S9",
            Self::S10 => "S10",
            Self::S11 => "S11",
            Self::S14 => "S14",
        }
    }

    pub(crate) const fn title(self) -> &'static str {
        match self {
            Self::S1 => "The holder pauses for longer than the TTL",
            Self::S2 => "Renewals fail during the work",
            Self::S3 => "A renewal arrives late",
            Self::S4 => "The network is partitioned, then heals",
            Self::S5 => "The worker crashes before it pays",
            Self::S6 => "Eight copies of one message arrive at once",
            Self::S7 => "The commit succeeds but its reply is lost",
            Self::S8 => "The downstream call succeeds but its reply is lost",
            Self::S9 => "The worker crashes between the commit and the downstream call",
            Self::S10 => "A former holder releases late",
            Self::S11 => "Eight claims bypass the lock",
            Self::S14 => "The holder pauses during a payment",
        }
    }

    pub(crate) const fn story(self) -> &'static str {
        match self {
            Self::S1 => {
                "A acquires the lock, finds the reward unpaid and pauses, as in a garbage collection. \
                 The lock expires. B acquires it and pays. A resumes and pays."
            }
            Self::S2 => {
                "A works for twice the normal TTL. Its link to the lock service fails just after the \
                 grant, so no renewal arrives. B takes over and pays. A finishes and pays."
            }
            Self::S3 => {
                "A sends a renewal in time, but it arrives after the lock has expired and passed to B. \
                 A pays before it receives the reply."
            }
            Self::S4 => {
                "A and B each receive the same two rewards to pay under one lock. A is partitioned from \
                 the lock service. B takes over and pays the first. The partition heals and A pays \
                 both. B pays the second."
            }
            Self::S5 => {
                "A acquires the lock, checks the reward and crashes. B waits for the lock, checks and pays."
            }
            Self::S6 => {
                "The queue delivers one request eight times, and the lock holder handles the copies \
                 concurrently. All check, then all pay. Each is a valid caller and should get a receipt."
            }
            Self::S7 => {
                "The database commits A's payment, but the reply is lost. A still holds the lock and \
                 retries."
            }
            Self::S8 => {
                "A pays and calls the item server, which grants the item. The reply is lost and the \
                 call is retried. Effects are counted at the item server."
            }
            Self::S9 => {
                "A pays and crashes before it calls the item server. The message is redelivered to B. \
                 Effects are counted at the item server."
            }
            Self::S10 => {
                "A pauses past the TTL and B acquires the lock. A resumes and releases. C requests the \
                 lock while B is still working."
            }
            Self::S11 => {
                "Eight claims bypass the lock, as a script or a second service might. Where tokens are \
                 used, all carry the same one. They also bypass the queue, which creates the claim row \
                 on rung 6."
            }
            Self::S14 => {
                "A locks an order, finds no payment attempt and pauses. B takes over, starts an attempt \
                 and charges the card. A resumes. Effects are counted at the gateway."
            }
        }
    }
}
