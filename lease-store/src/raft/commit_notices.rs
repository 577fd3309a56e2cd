//! Merges commit notices into the entries that follow them.
//!
//! After each commit, openraft sends every follower an AppendEntries request without entries. That doubles the messages
//! of a busy cluster, and the next entries have to wait for its reply. Only a follower that serves clients needs the
//! notice at once. For the others it is held briefly, and dropped if another request follows, since each one carries the
//! commit index.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::{FutureExt as _, Stream, StreamExt as _, stream};
use openraft_rt::Select2;
use tokio::sync::Semaphore;

use crate::runtime::Rt;

/// The longest delay of a notice, before the timer's own rounding.
const HOLD: Duration = Duration::from_millis(2);
/// Notices that a follower gets at once after each request from one of its clients. A waiter's grant comes with a later
/// commit than its request.
const PROMPT_NOTICES: usize = 16;

/// For each follower, the notices that it still gets at once. Clones share them.
#[derive(Debug, Clone, Default)]
pub(super) struct CommitNotices(Arc<Mutex<BTreeMap<u64, Arc<Semaphore>>>>);

impl CommitNotices {
    fn of(&self, peer: u64) -> Arc<Semaphore> {
        let mut peers = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(peers.entry(peer).or_insert_with(|| Arc::new(Semaphore::new(0))))
    }

    /// Releases a notice that is being held for `peer`, and does not hold the next few.
    pub(super) fn expedite(&self, peer: u64) {
        let prompt = self.of(peer);
        prompt.add_permits(PROMPT_NOTICES.saturating_sub(prompt.available_permits()));
    }

    /// Returns the requests for `peer`, without the notices that a later request replaces.
    pub(super) fn merge<R: Rt, S>(
        &self,
        peer: u64,
        requests: S,
        is_notice: fn(&S::Item) -> bool,
    ) -> impl Stream<Item = S::Item> + Send + use<R, S>
    where
        S: Stream<Item: Send> + Send + Unpin,
    {
        stream::unfold(
            (requests.fuse(), self.of(peer)),
            move |(mut requests, prompt)| async move {
                let mut request = requests.next().await?;
                if is_notice(&request) {
                    let mut due = pin!(R::timeout(HOLD, prompt.acquire()).map(|permit| {
                        if let Ok(Ok(permit)) = permit {
                            permit.forget();
                        }
                    }));
                    while is_notice(&request)
                        && let Select2::First(Some(later)) = R::select2(requests.next(), &mut due).await
                    {
                        request = later;
                    }
                }
                Some((request, (requests, prompt)))
            },
        )
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;

    use super::*;
    use crate::runtime::Tokio;

    #[tokio::test(start_paused = true)]
    async fn a_notice_waits_for_the_next_request_unless_the_follower_has_clients() {
        let (send, mut receive) = mpsc::channel(8);
        let notices = CommitNotices::default();
        let requests = stream::poll_fn(move |context| receive.poll_recv(context));
        let mut merged =
            pin!(notices.merge::<Tokio, _>(2, requests, |text: &&str| text.starts_with("notice")));
        let offer = |text| send.try_send(text).unwrap();

        for text in ["notice 1", "notice 2", "entries", "notice 3"] {
            offer(text);
        }
        assert_eq!(merged.next().now_or_never(), Some(Some("entries")));
        let began = Tokio::now();
        assert_eq!(merged.next().await, Some("notice 3"));
        assert_eq!(Tokio::now() - began, HOLD);

        offer("notice 4");
        notices.expedite(3);
        assert_eq!(merged.next().now_or_never(), None);
        notices.expedite(2);
        assert_eq!(merged.next().now_or_never(), Some(Some("notice 4")));
        for _ in 1..PROMPT_NOTICES {
            offer("notice");
            assert_eq!(merged.next().now_or_never(), Some(Some("notice")));
        }
        offer("notice 5");
        assert_eq!(merged.next().now_or_never(), None);
        drop(send);
        assert_eq!(merged.collect::<Vec<_>>().now_or_never(), Some(vec!["notice 5"]));
    }
}
