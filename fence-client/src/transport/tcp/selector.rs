//! Chooses the endpoint that a client uses next. It does no I/O, and takes the time as an argument.
//!
//! Each of these rules has a test:
//! - When an endpoint fails or cannot serve, the client moves to the next one. It moves once, however many
//!   requests saw the failure.
//! - An endpoint that claims to lead is preferred, and the highest term wins. The claim is only a hint: any
//!   node serves any command, so a wrong claim costs one extra hop.
//! - An endpoint that has left a request unanswered is not preferred for a while, unless it wins an election.

use std::time::Duration;

use lease_core::wire::LeaderReply;
use tokio::time::Instant;

/// How long an endpoint is not preferred after it has left a request unanswered. A node with a hung disk can
/// still claim to lead, and must not attract a holder repeatedly within one TTL.
const DISTRUST: Duration = Duration::from_secs(10);

/// What the client knows about one endpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct Place {
    /// The term in which the endpoint claims to lead.
    leads_in: Option<u64>,
    distrusted_until: Option<Instant>,
    /// How many times the endpoint was found silent.
    silences: u64,
    /// The number of acquires that wait at the endpoint.
    waiting: usize,
}

/// The endpoints of a client by index, and the one in use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Selector {
    places: Vec<Place>,
    current: usize,
    /// Counts the moves from one endpoint to another.
    moves: u64,
    term: u64,
    /// The endpoint that claimed to lead in `term`.
    leader: Option<usize>,
}

impl Selector {
    /// Starts at the first endpoint.
    pub(crate) fn new(endpoints: usize) -> Self {
        Self {
            places: vec![Place::default(); endpoints],
            current: 0,
            moves: 0,
            term: 0,
            leader: None,
        }
    }

    /// The endpoint in use.
    pub(crate) const fn current(&self) -> usize {
        self.current
    }

    /// The number of moves so far.
    pub(crate) const fn moves(&self) -> u64 {
        self.moves
    }

    /// The highest term in which an endpoint has claimed to lead.
    pub(crate) const fn term(&self) -> u64 {
        self.term
    }

    /// The last known leader, even if it has failed since, or else the endpoint in use.
    pub(crate) fn leader(&self) -> usize {
        self.leader.unwrap_or(self.current)
    }

    /// Discards all claims to lead, because the terms of different clusters cannot be compared.
    pub(crate) fn forget_leaders(&mut self) {
        self.term = 0;
        self.leader = None;
        for place in &mut self.places {
            place.leads_in = None;
        }
    }

    /// Moves to the next endpoint, unless the client has moved since the count was `moves`.
    pub(crate) fn leave(&mut self, moves: u64) {
        if moves == self.moves {
            let next = self.current.saturating_add(1);
            self.move_to(next.checked_rem(self.places.len()).unwrap_or(0));
        }
    }

    /// Records that an endpoint does not answer requests, and leaves it if it is in use.
    pub(crate) fn found_silent(&mut self, index: usize, now: Instant) {
        if let Some(place) = self.places.get_mut(index) {
            place.silences = place.silences.saturating_add(1);
            place.leads_in = None;
            place.distrusted_until = now.checked_add(DISTRUST);
        }
        if index == self.current {
            self.leave(self.moves);
        }
    }

    /// Records an unanswered probe. One lost SYN can cause that, so the endpoint normally loses only its claim to lead.
    /// If acquires are waiting there, it counts as silent, because a waiting acquire cannot detect silence itself.
    pub(crate) fn missed_probe(&mut self, index: usize, now: Instant) {
        match self.places.get_mut(index) {
            Some(place) if place.waiting == 0 => place.leads_in = None,
            Some(_) | None => self.found_silent(index, now),
        }
    }

    /// Returns to an endpoint that has just committed a write.
    pub(crate) fn served(&mut self, index: usize) {
        if let Some(place) = self.places.get_mut(index) {
            place.distrusted_until = None;
            self.move_to(index);
        }
    }

    /// Records an endpoint's reply to `LEASE.LEADER`, and moves to the trusted leader with the highest term.
    pub(crate) fn record_reply(&mut self, index: usize, reply: LeaderReply, now: Instant) {
        let Some(place) = self.places.get_mut(index) else {
            return;
        };
        place.leads_in = (reply.leader == Some(reply.node)).then_some(reply.term);
        if place.leads_in > Some(self.term) {
            self.term = reply.term;
            self.leader = Some(index);
            place.distrusted_until = None;
        }
        let trusted = self.places.iter().enumerate().filter(|(_, place)| {
            let distrusted = place.distrusted_until.is_some_and(|until| now < until);
            place.leads_in.is_some() && !distrusted
        });
        if let Some((leader, _)) = trusted.max_by_key(|(_, place)| place.leads_in)
            && leader != self.current
        {
            self.move_to(leader);
        }
    }

    /// How many times an endpoint was found silent.
    pub(crate) fn silences(&self, index: usize) -> u64 {
        self.places.get(index).map_or(0, |place| place.silences)
    }

    pub(crate) fn wait_begins(&mut self, index: usize) {
        if let Some(place) = self.places.get_mut(index) {
            place.waiting = place.waiting.saturating_add(1);
        }
    }

    pub(crate) fn wait_ends(&mut self, index: usize) {
        if let Some(place) = self.places.get_mut(index) {
            place.waiting = place.waiting.saturating_sub(1);
        }
    }

    /// Whether acquires wait at any endpoint.
    pub(crate) fn has_waits(&self) -> bool {
        self.places.iter().any(|place| place.waiting > 0)
    }

    const fn move_to(&mut self, index: usize) {
        self.current = index;
        self.moves = self.moves.wrapping_add(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::clock::timer_now;

    fn leads(term: u64) -> LeaderReply {
        LeaderReply {
            node: 7,
            leader: Some(7),
            term,
        }
    }

    fn follows(leader: Option<u64>) -> LeaderReply {
        LeaderReply {
            node: 8,
            leader,
            term: 9,
        }
    }

    #[test]
    fn a_failure_moves_on_once_however_many_saw_it() {
        let mut selector = Selector::new(2);
        let seen = selector.moves();
        selector.leave(seen);
        selector.leave(seen);
        assert_eq!(selector.current(), 1);
        selector.leave(selector.moves());
        assert_eq!(selector.current(), 0);
    }

    #[test]
    fn the_leader_with_the_highest_term_is_preferred() {
        let (mut selector, now) = (Selector::new(3), timer_now());
        selector.record_reply(0, follows(Some(7)), now);
        assert_eq!(
            (selector.current(), selector.moves()),
            (0, 0),
            "others are not known by their numbers"
        );
        selector.record_reply(2, leads(5), now);
        assert_eq!(selector.current(), 2);
        // A partitioned node still believes that it leads.
        selector.record_reply(1, leads(4), now);
        assert_eq!((selector.current(), selector.moves()), (2, 1));
        selector.record_reply(0, leads(6), now);
        assert_eq!(selector.current(), 0);
        selector.record_reply(0, follows(None), now);
        assert_eq!(selector.current(), 2, "the next best that says so");
    }

    #[test]
    fn a_hint_that_changes_nothing_moves_nothing() {
        let (mut selector, now) = (Selector::new(2), timer_now());
        selector.record_reply(0, leads(1), now);
        selector.record_reply(0, leads(2), now);
        selector.record_reply(7, leads(9), now);
        assert_eq!((selector.current(), selector.moves()), (0, 0));
    }

    #[test]
    fn a_leader_that_leaves_requests_unanswered_is_not_preferred_for_a_while() {
        let (mut selector, now) = (Selector::new(2), timer_now());
        selector.record_reply(0, leads(3), now);
        selector.found_silent(0, now);
        assert_eq!((selector.current(), selector.silences(0)), (1, 1));
        selector.record_reply(0, leads(3), now);
        assert_eq!(selector.current(), 1);
        selector.record_reply(0, leads(3), now + DISTRUST);
        assert_eq!(selector.current(), 0);
    }

    #[test]
    fn a_silent_endpoint_is_preferred_once_it_wins_an_election_also_in_a_new_cluster() {
        let (mut selector, now) = (Selector::new(3), timer_now());
        selector.record_reply(0, leads(3), now);
        selector.found_silent(1, now);
        selector.found_silent(2, now);
        selector.record_reply(1, leads(4), now);
        assert_eq!(selector.current(), 1);
        selector.forget_leaders();
        selector.record_reply(2, leads(1), now);
        assert_eq!(selector.current(), 2);
    }

    #[test]
    fn an_endpoint_that_is_not_in_use_falls_silent_without_a_move() {
        let mut selector = Selector::new(2);
        selector.found_silent(1, timer_now());
        assert_eq!(
            (selector.current(), selector.moves(), selector.silences(1)),
            (0, 0, 1)
        );
    }

    #[test]
    fn waits_are_counted_for_each_endpoint() {
        let mut selector = Selector::new(2);
        selector.wait_begins(1);
        selector.wait_begins(1);
        selector.wait_ends(1);
        assert!(selector.has_waits());
        selector.wait_ends(1);
        selector.wait_ends(0);
        assert!(!selector.has_waits());
    }

    #[test]
    fn without_endpoints_nothing_happens() {
        let mut selector = Selector::new(0);
        selector.leave(0);
        selector.record_reply(0, leads(1), timer_now());
        selector.found_silent(3, timer_now());
        assert_eq!(selector.current(), 0);
    }

    #[test]
    fn a_missed_probe_moves_the_client_only_if_it_waits_there() {
        let (mut selector, now) = (Selector::new(3), timer_now());
        selector.missed_probe(0, now);
        assert_eq!((selector.current(), selector.silences(0)), (0, 0));
        selector.wait_begins(0);
        selector.missed_probe(0, now);
        assert_eq!((selector.current(), selector.silences(0)), (1, 1));
    }
}
