//! Tries all addresses of a host name, with overlapping attempts so that a silent address costs little time.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{StreamExt as _, TryFutureExt as _};
use tokio::time::sleep;

use crate::transport::tcp::handshake::HandshakeFailed;

/// How long an attempt runs before the next address is tried as well.
const HEAD_START: Duration = Duration::from_millis(100);

/// Remembers which address of one host to try first. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct AddressOrder(Arc<Mutex<Option<SocketAddr>>>);

impl AddressOrder {
    /// Returns the first connection that `connect` completes. If the future is dropped, the next call resumes at the
    /// address that this one had reached.
    pub(super) async fn race<T, F: Future<Output = Result<T, HandshakeFailed>>>(
        &self,
        mut addresses: Vec<SocketAddr>,
        connect: impl Fn(SocketAddr) -> F,
    ) -> Result<T, HandshakeFailed> {
        let first = *self.first();
        let start = addresses.iter().position(|address| Some(*address) == first);
        addresses.rotate_left(start.unwrap_or(0));
        let mut untried = addresses.into_iter();
        let mut attempts = FuturesUnordered::new();
        let mut failure = HandshakeFailed::Io(io::ErrorKind::AddrNotAvailable.into());
        loop {
            if let Some(address) = untried.next() {
                *self.first() = Some(address);
                attempts.push(connect(address).map_ok(move |connection| (address, connection)));
            }
            let finished = tokio::select! {
                biased;
                finished = attempts.next() => finished,
                () = sleep(HEAD_START), if untried.len() > 0 => continue,
            };
            match finished {
                Some(Ok((address, connection))) => {
                    *self.first() = Some(address);
                    return Ok(connection);
                }
                Some(Err(error)) if is_unreachable(&failure) => failure = error,
                // A wrong password or certificate explains more than another address that is down.
                Some(Err(_)) => {}
                None => return Err(failure),
            }
        }
    }

    fn first(&self) -> MutexGuard<'_, Option<SocketAddr>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn is_unreachable(failure: &HandshakeFailed) -> bool {
    matches!(failure, HandshakeFailed::Io(error) if error.kind() != io::ErrorKind::InvalidData)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::clock::timer_now;

    const SILENT: u16 = 1;
    const REFUSING: u16 = 2;
    const UNTRUSTED: u16 = 3;
    const ALIVE: u16 = 4;

    async fn race(order: &AddressOrder, ports: &[u16]) -> Result<u16, HandshakeFailed> {
        let addresses = ports.iter().map(|port| SocketAddr::from(([127, 0, 0, 1], *port)));
        let connect = |address: SocketAddr| async move {
            match address.port() {
                SILENT => std::future::pending().await,
                REFUSING => Err(HandshakeFailed::Io(io::ErrorKind::ConnectionRefused.into())),
                UNTRUSTED => Err(HandshakeFailed::Io(io::ErrorKind::InvalidData.into())),
                port => Ok(port),
            }
        };
        order.race(addresses.collect(), connect).await
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_address_delays_only_the_first_connection() {
        let (order, start) = (AddressOrder::default(), timer_now());
        for _ in 0..3 {
            assert_eq!(race(&order, &[SILENT, REFUSING, ALIVE]).await.unwrap(), ALIVE);
            assert_eq!(start.elapsed(), HEAD_START);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_dead_address_does_not_hide_a_certificate_error() {
        for ports in [[UNTRUSTED, REFUSING], [REFUSING, UNTRUSTED]] {
            let error = race(&AddressOrder::default(), &ports).await.unwrap_err();
            assert!(!is_unreachable(&error), "{error}");
        }
    }
}
