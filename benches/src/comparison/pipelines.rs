//! RESP workloads that send commands in batches, on numbered 24-byte names and owners.

use std::net::SocketAddr;
use std::ops::Range;

use lease_core::wire::Reply;

use super::generator::Load;
use super::resp::{Connection, unexpected};
use super::results::Cell;
use super::work::Work;
use crate::Error;
use crate::samples::Samples;
use crate::stopwatch::Stopwatch;

/// Longer than any measurement that must not meet an expiry.
pub(super) const LONG_TTL_MS: &[u8] = b"600000";
/// Names per round trip when loading or deleting.
const BULK: u16 = 1_024;

fn numbered(mut text: [u8; 24], mut number: u64) -> [u8; 24] {
    for digit in text.iter_mut().rev() {
        if number == 0 {
            break;
        }
        *digit = b'0' + (number % 10) as u8;
        number /= 10;
    }
    text
}

fn name(number: u64) -> [u8; 24] {
    numbered(*b"lock:0000000000000000000", number)
}

fn owner(number: u64) -> [u8; 24] {
    numbered(*b"owner:000000000000000000", number)
}

fn chunks(numbers: Range<u64>) -> impl Iterator<Item = Range<u64>> {
    let end = numbers.end;
    let starts = numbers.step_by(BULK.into());
    starts.map(move |start| start..end.min(start + u64::from(BULK)))
}

impl Connection {
    /// Adds `SET NX PX` for the name and owner with this number.
    pub(super) fn add_set(&mut self, number: u64, ttl_ms: &[u8]) {
        self.add::<&[u8]>(&[b"SET", &name(number), &owner(number), b"NX", b"PX", ttl_ms]);
    }

    /// Acquires the names with these numbers.
    pub(super) async fn fill(&mut self, numbers: Range<u64>) -> Result<(), Error> {
        for chunk in chunks(numbers) {
            chunk.clone().for_each(|number| self.add_set(number, LONG_TTL_MS));
            self.send().await?;
            for _ in chunk {
                self.expect("SET", &Reply::OK).await?;
            }
        }
        Ok(())
    }

    /// Deletes the names with these numbers, all of which must exist.
    pub(super) async fn delete(&mut self, numbers: Range<u64>) -> Result<(), Error> {
        for chunk in chunks(numbers) {
            let names: Vec<_> = chunk.map(name).collect();
            let mut command: Vec<&[u8]> = vec![b"DEL"];
            command.extend(names.iter().map(<[u8; 24]>::as_slice));
            self.add(&command);
            self.send().await?;
            self.expect("DEL", &Reply::count(names.len() as u64)).await?;
        }
        Ok(())
    }

    async fn expect(&mut self, command: &str, expected: &Reply) -> Result<(), Error> {
        match self.receive().await? {
            reply if reply == *expected => Ok(()),
            other => Err(unexpected(command, &other)),
        }
    }
}

/// One connection of a batched workload.
pub(super) struct Pipeline {
    connection: Connection,
    cell: Cell,
    /// The numbers of the names that this connection holds.
    held: Range<u64>,
}

impl Pipeline {
    /// Connects, and acquires the names that the workload reads. Client 0 holds the polled name, number 0.
    pub(super) async fn open(address: SocketAddr, cell: Cell, client: usize) -> Result<Self, Error> {
        let mut connection = Connection::open(address).await?;
        let first = client as u64 * 1_000_000_000;
        let held = first..first + u64::from(cell.work.depth());
        connection.fill(held.clone()).await?;
        Ok(Self {
            connection,
            cell,
            held,
        })
    }

    fn add(&mut self, number: u64) {
        let connection = &mut self.connection;
        match self.cell.work {
            Work::Poll => {
                let rival = owner(self.held.end);
                connection.add::<&[u8]>(&[b"SET", &name(0), &rival, b"NX", b"PX", LONG_TTL_MS]);
            }
            Work::PipelinedGet => connection.add::<&[u8]>(&[b"GET", &name(number)]),
            _ => connection.add_set(number, LONG_TTL_MS),
        }
        if self.cell.work == Work::PipelinedToken {
            if self.cell.system.is_ours() {
                connection.add::<&[u8]>(&[b"LEASE.TOKEN", &name(number), &owner(number)]);
            } else {
                // Redis has no token, so it gets another read of the same key.
                connection.add::<&[u8]>(&[b"PTTL", &name(number)]);
            }
        }
    }
}

impl Load for Pipeline {
    async fn step(&mut self, seen: &mut Samples) -> Result<(), Error> {
        let (work, asked) = (self.cell.work, Stopwatch::start());
        let mut batch = self.held.clone();
        if matches!(work, Work::PipelinedSet | Work::PipelinedToken) {
            batch = batch.end..batch.end + u64::from(work.depth());
            self.held.end = batch.end;
        }
        batch.clone().for_each(|number| self.add(number));
        self.connection.send().await?;
        for number in batch {
            let mut reply = self.connection.receive().await?;
            if work == Work::PipelinedToken && reply == Reply::OK {
                reply = self.connection.receive().await?;
            }
            match (work, reply) {
                (Work::Poll, Reply::Nil) | (Work::PipelinedToken, Reply::Integer(1..)) => {}
                (Work::PipelinedGet, Reply::Bulk(value)) if *value == owner(number) => {}
                (Work::PipelinedSet, reply) if reply == Reply::OK => {}
                (_, other) => return Err(unexpected(work.key(), &other)),
            }
        }
        seen.push(asked.elapsed());
        Ok(())
    }

    async fn clean_up(mut self) -> Result<(), Error> {
        self.connection.delete(self.held).await
    }
}
