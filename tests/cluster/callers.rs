//! Clients that keep sending requests during a fault, until they are stopped.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};

use tests::Client;
use tests::cluster::Trio;
use tests::resp::Gone;
use tests::show::show;

/// Makes one attempt, and returns its reply. A closed connection counts as `UNKNOWN`, and is replaced.
pub(crate) fn attempt(client: &mut Client, args: &[&str]) -> String {
    match client.try_call(args) {
        Ok(reply) => show(&reply),
        Err(Gone(why)) => {
            client.reconnect();
            format!("-UNKNOWN {why}")
        }
    }
}

/// Running clients.
pub(crate) struct Callers<T> {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<T>>,
}

/// Tells a client whether to continue.
pub(crate) struct GoesOn(Arc<AtomicBool>);

impl GoesOn {
    pub(crate) fn yet(&self) -> bool {
        !self.0.load(Ordering::Relaxed)
    }
}

impl<T: Send + 'static> Callers<T> {
    /// Starts clients on each of these nodes, which repeat no call. Each gets a name that is unique within the round.
    pub(crate) fn of(
        trio: &Trio,
        (nodes, each): (&[u64], usize),
        round: usize,
        work: fn(&GoesOn, Client, &str) -> T,
    ) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let clients = nodes
            .iter()
            .flat_map(|node| (0..each).map(move |number| (*node, number)));
        let threads = clients.map(|(node, number)| {
            let (client, goes_on) = (trio.client(node).without_repeats(), GoesOn(Arc::clone(&stop)));
            thread::spawn(move || work(&goes_on, client, &format!("{round}-{node}-{number}")))
        });
        let threads = threads.collect();
        Self { stop, threads }
    }

    /// Lets each client finish its current call, and returns their results.
    pub(crate) fn stop(self) -> Vec<T> {
        self.stop.store(true, Ordering::Relaxed);
        self.threads
            .into_iter()
            .map(|thread| thread.join().unwrap())
            .collect()
    }
}
