//! The signals that a command handles.

use std::future::poll_fn;
use std::io;
use std::process::Command;
use std::task::Poll;

use rustix::process::Signal;
use tokio::signal::unix::{Signal as Stream, SignalKind, signal};

const STOPPING: [(Signal, &str); 4] = [
    (Signal::INT, "SIGINT"),
    (Signal::TERM, "SIGTERM"),
    (Signal::HUP, "SIGHUP"),
    (Signal::QUIT, "SIGQUIT"),
];

/// Receives signals; by default SIGINT, SIGTERM, SIGHUP and SIGQUIT.
#[derive(Debug)]
pub struct Signals(Vec<(Signal, Stream)>);

impl Signals {
    /// Installs handlers, except for signals that are ignored, as under `nohup`. A child inherits those as ignored.
    ///
    /// The handlers stay until the process exits, so only a binary should call this.
    ///
    /// # Errors
    /// A handler cannot be installed.
    pub fn listen() -> io::Result<Self> {
        Self::listen_to(&STOPPING.map(|(kind, _)| kind))
    }

    /// Like [`Signals::listen`], for other signals.
    ///
    /// # Errors
    /// A handler cannot be installed.
    pub fn listen_to(kinds: &[Signal]) -> io::Result<Self> {
        Self::install(kinds, |kind| !is_ignored(kind.as_raw()))
    }

    /// Like [`Signals::listen`], but also receives an ignored SIGINT or SIGTERM, as in a script's background job.
    ///
    /// # Errors
    /// A handler cannot be installed.
    pub fn listen_always_to_interrupts() -> io::Result<Self> {
        Self::install(&STOPPING.map(|(kind, _)| kind), |kind| {
            [Signal::INT, Signal::TERM].contains(kind) || !is_ignored(kind.as_raw())
        })
    }

    fn install(kinds: &[Signal], is_wanted: impl Fn(&Signal) -> bool) -> io::Result<Self> {
        kinds
            .iter()
            .copied()
            .filter(is_wanted)
            .map(|kind| Ok((kind, signal(SignalKind::from_raw(kind.as_raw()))?)))
            .collect::<io::Result<_>>()
            .map(Self)
    }

    /// Waits for the next signal.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub async fn next(&mut self) -> Signal {
        poll_fn(|context| {
            let mut streams = self.0.iter_mut();
            let received =
                streams.find_map(|(kind, stream)| stream.poll_recv(context).is_ready().then_some(*kind));
            received.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }

    /// Awaits `work`, or drops it at the first signal.
    ///
    /// # Errors
    /// A signal came first. The error names it.
    pub async fn unless_stopped<T>(mut self, work: impl Future<Output = T>) -> io::Result<T> {
        let signal = tokio::select! {
            biased;
            signal = self.next() => signal,
            done = work => return Ok(done),
        };
        let known = STOPPING.into_iter().find(|(kind, _)| *kind == signal);
        let name = known.map_or("a signal", |(_, name)| name);
        Err(io::Error::other(format!("stopped by {name}")))
    }
}

/// Whether this process ignores a signal. Avoids `sigaction`, which has no safe wrapper.
#[must_use]
pub fn is_ignored(signal: i32) -> bool {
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
