//! A relay in front of a PostgreSQL server's socket that delays all bytes, as a network does.

use std::io::{self, Read as _, Write as _};
use std::net::Shutdown;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use crate::stopwatch::Stopwatch;

const SOCKET: &str = ".s.PGSQL.5432";
/// Reads that can be in flight in one direction.
const READS_MAX: usize = 1_024;

/// Listens in the directory `near`, and forwards to the server in `far`, with at least `delay` each way. The relay runs until
/// the process exits.
pub(crate) fn relay(near: &Path, far: &Path, delay: Duration) -> io::Result<()> {
    let (listener, server) = (UnixListener::bind(near.join(SOCKET))?, far.join(SOCKET));
    thread::spawn(move || -> io::Result<()> {
        loop {
            let (client, server) = (listener.accept()?.0, UnixStream::connect(&server)?);
            forward(client.try_clone()?, server.try_clone()?, delay);
            forward(server, client, delay);
        }
    });
    Ok(())
}

/// One thread reads and another writes, so that pipelined messages do not delay each other.
fn forward(mut from: UnixStream, mut to: UnixStream, delay: Duration) {
    let (sender, in_flight) = mpsc::sync_channel::<(Stopwatch, Vec<u8>)>(READS_MAX);
    thread::spawn(move || {
        let mut buffer = vec![0; 1 << 16];
        while let Ok(count @ 1..) = from.read(&mut buffer) {
            let bytes = Vec::from_iter(buffer.iter().copied().take(count));
            let _closed = sender.send((Stopwatch::start(), bytes));
        }
    });
    thread::spawn(move || -> io::Result<()> {
        for (sent, bytes) in in_flight {
            while let Some(left) = delay.checked_sub(sent.elapsed()) {
                thread::park_timeout(left);
            }
            to.write_all(&bytes)?;
        }
        to.shutdown(Shutdown::Write)
    });
}
