//! Faults that must not affect a node at all: it has to pass a health check while they last.

use std::io::Write as _;
use std::net::TcpStream;
use std::time::Duration;

use super::Fault;
use crate::http::Request;
use crate::nemesis::failure::Result;
use crate::nemesis::system::{Member, Subject};

/// More than the admin and peer listeners keep open.
const CROWD: usize = 80;

impl Fault<'_> {
    pub(super) fn break_log(&mut self) -> Result<bool> {
        let (member, _taken) = self.take_member()?;
        if !is_healthy(&member) {
            return Ok(false);
        }
        let order = *self.random.choose(&["log hangs", "log EPIPE", "log ENOSPC"]);
        self.note(order);
        let mark = member.process.mark();
        member.process.order(Subject::Log, Some(order))?;
        // A refused handshake is logged.
        let mut stranger = TcpStream::connect(member.seat.peers.listen)?;
        stranger.write_all(&[0; 128])?;
        self.last(1_000..4_000)?;
        let healthy = is_healthy(&member);
        member.process.order(Subject::Log, None)?;
        if !healthy {
            return Err(member
                .process
                .blame("failed a health check while its log was broken"));
        }
        Ok(member.process.said_since(mark).contains("faults: the log meets"))
    }

    pub(super) fn crowd_ports(&mut self) -> Result<bool> {
        let (member, _taken) = self.take_member()?;
        if !is_healthy(&member) {
            return Ok(false);
        }
        let ledgers = self
            .system
            .sled
            .services
            .iter()
            .map(|service| service.endpoint.listen);
        let ports = ledgers.chain([
            member.seat.clients.listen,
            member.seat.peers.listen,
            member.seat.admin,
        ]);
        let connect = |port| TcpStream::connect_timeout(&port, Duration::from_secs(1)).ok();
        let crowd: Vec<_> = ports
            .flat_map(|port| std::iter::repeat_n(port, CROWD).map_while(connect))
            .collect();
        self.note(format!("{} connections", crowd.len()));
        if !is_healthy(&member) {
            return Err(member
                .process
                .blame("failed a health check behind silent connections"));
        }
        self.last(1_000..4_000)?;
        Ok(crowd.len() >= 3 * CROWD)
    }
}

/// A starting node also answers, but may not listen on its other ports yet.
fn is_healthy(member: &Member) -> bool {
    if !member.process.is_ready() {
        return false;
    }
    let answer = Request::new("GET", "/healthz").send(member.seat.admin);
    answer.is_ok_and(|answer| answer.status == 200)
}
