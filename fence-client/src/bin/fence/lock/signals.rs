//! Termination signals, which are forwarded to the command.

use std::future::poll_fn;
use std::io;
use std::process::Command;
use std::task::Poll;

use rustix::process::Signal;
use tokio::signal::unix::{Signal as Stream, SignalKind, signal};

#[derive(Debug)]
pub(super) struct Signals(Vec<(Signal, Stream)>);

impl Signals {
    /// Installs handlers, except for signals that are ignored, as under `nohup`. The command inherits those as ignored.
    pub(super) fn listen() -> io::Result<Self> {
        [Signal::INT, Signal::TERM, Signal::HUP, Signal::QUIT]
            .into_iter()
            .filter(|kind| !is_ignored(kind.as_raw()))
            .map(|kind| Ok((kind, signal(SignalKind::from_raw(kind.as_raw()))?)))
            .collect::<io::Result<_>>()
            .map(Self)
    }

    /// Waits for the next signal.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub(super) async fn next(&mut self) -> Signal {
        poll_fn(|context| {
            let mut streams = self.0.iter_mut();
            let received =
                streams.find_map(|(kind, stream)| stream.poll_recv(context).is_ready().then_some(*kind));
            received.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }
}

/// Avoids `sigaction`, which has no safe wrapper.
fn is_ignored(signal: i32) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    if let Some(mask) = mask.and_then(|mask| u128::from_str_radix(mask.trim(), 16).ok()) {
        return (mask >> (signal - 1)) & 1 == 1;
    }
    // Without procfs: a POSIX shell cannot trap a signal that was ignored on entry.
    let script = format!("trap 'exit 1' {signal}; kill -{signal} $$ && :");
    let probe = Command::new("/bin/sh").args(["-c", &script]).output();
    probe.is_ok_and(|probe| probe.status.success())
}

/// The exit code that a shell reports for a command killed by `signal`.
pub(super) fn exit_code(signal: i32) -> u8 {
    u8::try_from(signal).map_or(u8::MAX, |signal| signal.saturating_add(128))
}
