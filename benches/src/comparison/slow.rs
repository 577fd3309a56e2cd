//! Emulates cloud disks and networks for the servers that the benchmark starts, without any host-wide setting.
//!
//! `strace` delays the return of each sync, which works for static binaries too. Relays delay the traffic between nodes.

use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use crate::stopwatch::Stopwatch;

/// Added to each `fsync` and `fdatasync`.
pub(super) const SYNC_DELAY: Duration = Duration::from_millis(2);
/// Added to each message between nodes, in each direction.
pub(super) const LINK_DELAY: Duration = Duration::from_millis(1);

/// Whether the delays apply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Speed {
    Native,
    Slow,
}

impl Speed {
    /// The command under which a server runs. With `strace -D`, the server is still the direct child.
    pub(super) fn wrapper(self) -> Vec<String> {
        if self == Self::Native {
            return Vec::new();
        }
        // strace stops a new thread at every system call until the thread makes a traced one. Threads of glibc begin
        // with set_robust_list, and those of Go with sigaltstack.
        let command = format!(
            "strace -D -f --seccomp-bpf -qq -o /dev/null --trace=fsync,fdatasync,set_robust_list,sigaltstack \
             --inject=fsync,fdatasync:delay_exit={}",
            SYNC_DELAY.as_micros()
        );
        command.split(' ').map(str::to_owned).collect()
    }

    /// The address at which other nodes reach `node`.
    pub(super) fn link(self, node: SocketAddr, relays: &mut Vec<Relay>) -> io::Result<SocketAddr> {
        if self == Self::Native {
            return Ok(node);
        }
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let (address, messages) = (listener.local_addr()?, Arc::default());
        let (counter, (open, closed)) = (Arc::clone(&messages), mpsc::sync_channel(0));
        thread::spawn(move || {
            for caller in listener.incoming().flatten() {
                if closed.try_recv() == Err(mpsc::TryRecvError::Disconnected) {
                    return;
                }
                // If the node is not listening yet, the caller sees a closed connection and retries.
                let _ = TcpStream::connect(node).and_then(|node| {
                    forward(caller.try_clone()?, node.try_clone()?, Arc::clone(&counter))?;
                    forward(node, caller, Arc::clone(&counter))
                });
            }
        });
        relays.push(Relay {
            address,
            messages,
            open: Some(open),
        });
        Ok(address)
    }
}

/// A loopback port that forwards to one node. It uses threads because Tokio's timers round up to a millisecond.
#[derive(Debug)]
pub(super) struct Relay {
    address: SocketAddr,
    messages: Arc<AtomicUsize>,
    open: Option<mpsc::SyncSender<()>>,
}

impl Relay {
    /// The number of reads forwarded so far, in both directions.
    pub(super) fn messages(&self) -> usize {
        self.messages.load(Ordering::Relaxed)
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.open = None;
        // Wakes the accepting thread, which then ends.
        let _ = TcpStream::connect(self.address);
    }
}

fn forward(mut from: TcpStream, mut to: TcpStream, messages: Arc<AtomicUsize>) -> io::Result<()> {
    to.set_nodelay(true)?;
    let (sender, in_flight) = mpsc::sync_channel(1_024);
    thread::spawn(move || {
        let mut buffer = vec![0; 64 * 1_024];
        while let Ok(length @ 1..) = from.read(&mut buffer) {
            messages.fetch_add(1, Ordering::Relaxed);
            let bytes = buffer.get(..length).unwrap_or_default().to_vec();
            if sender.send((Stopwatch::start(), bytes)).is_err() {
                return;
            }
        }
    });
    thread::spawn(move || {
        for (received, bytes) in in_flight {
            while let Some(rest) = LINK_DELAY.checked_sub(received.elapsed()) {
                thread::park_timeout(rest);
            }
            if to.write_all(&bytes).is_err() {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Both);
    });
    Ok(())
}
