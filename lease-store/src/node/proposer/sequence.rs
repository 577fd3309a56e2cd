//! Sequence numbers, which ensure that a forwarded command is applied at most once.
//!
//! A command that is not idempotent carries its own number and the sender's lowest open number. The state machine
//! caches outcomes from that lowest number up, and answers a duplicate from the cache. It refuses any lower number.

use std::collections::BTreeSet;

use lease_core::machine::Once;

/// One start of one node, as the state machine identifies it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct NodeIncarnation {
    pub(crate) node: u64,
    pub(crate) incarnation: u64,
}

/// Issues the numbers of one incarnation, in the order in which commands are first forwarded.
#[derive(Debug)]
pub(super) struct Numbers {
    sender: NodeIncarnation,
    next: u64,
    /// The numbers whose outcome or withdrawal is still pending. Every other number below `next` is settled.
    open: BTreeSet<u64>,
}

impl Numbers {
    pub(super) const fn new(sender: NodeIncarnation) -> Self {
        Self {
            sender,
            next: 1,
            open: BTreeSet::new(),
        }
    }

    /// Returns a new number, which stays open until it is settled.
    pub(super) fn issue(&mut self) -> u64 {
        let number = self.next;
        self.next = number.saturating_add(1);
        self.open.insert(number);
        number
    }

    /// The header that is sent with the command that has this open number.
    pub(super) fn once(&self, number: u64) -> Once {
        Once {
            node: self.sender.node,
            incarnation: self.sender.incarnation,
            number,
            settled_below: self.open.first().copied().unwrap_or(self.next),
        }
    }

    /// Closes a number whose command will never be sent again.
    pub(super) fn settle(&mut self, number: u64) {
        self.open.remove(&number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whatever_is_below_the_lowest_open_number_is_done_with() {
        let mut numbers = Numbers::new(NodeIncarnation {
            node: 3,
            incarnation: 7,
        });
        let issued = [numbers.issue(), numbers.issue(), numbers.issue()];
        assert_eq!(issued, [1, 2, 3]);
        assert_eq!(numbers.once(3).settled_below, 1);
        numbers.settle(2);
        assert_eq!(numbers.once(3).settled_below, 1);
        numbers.settle(1);
        assert_eq!(numbers.once(3).settled_below, 3);
        numbers.settle(3);
        let fourth = numbers.issue();
        let expected = Once {
            node: 3,
            incarnation: 7,
            number: 4,
            settled_below: 4,
        };
        assert_eq!(numbers.once(fourth), expected);
    }
}
