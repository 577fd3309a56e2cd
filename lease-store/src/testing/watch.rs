//! A watch channel that wakes its receivers in a fixed order. Tokio's own order is random.

use std::sync::Arc;

use openraft_rt::watch::{RecvError, SendError, Watch, WatchReceiver, WatchSender};
use openraft_rt::{OptionalSend, OptionalSync};
use tokio::sync::{Notify, watch};

/// Keeps the value in a Tokio channel, but parks all receivers on one [`Notify`].
#[derive(Debug)]
pub struct OrderedWatch;

#[derive(Debug)]
pub struct Sender<T> {
    value: watch::Sender<T>,
    wakeups: Arc<Notify>,
}

#[derive(Debug)]
pub struct Receiver<T> {
    value: watch::Receiver<T>,
    wakeups: Arc<Notify>,
}

impl Watch for OrderedWatch {
    type Sender<T: OptionalSend + OptionalSync> = Sender<T>;
    type Receiver<T: OptionalSend + OptionalSync> = Receiver<T>;
    type Ref<'a, T: OptionalSend + 'a> = watch::Ref<'a, T>;

    fn channel<T: OptionalSend + OptionalSync>(initial: T) -> (Sender<T>, Receiver<T>) {
        let sender = Sender {
            value: watch::Sender::new(initial),
            wakeups: Arc::default(),
        };
        let receiver = sender.subscribe();
        (sender, receiver)
    }
}

impl<T: Send + Sync> WatchSender<OrderedWatch, T> for Sender<T> {
    fn send(&self, value: T) -> Result<(), SendError<T>> {
        self.value.send(value).map_err(|unsent| SendError(unsent.0))?;
        self.wakeups.notify_waiters();
        Ok(())
    }

    fn send_if_modified<F: FnOnce(&mut T) -> bool>(&self, modify: F) -> bool {
        let is_modified = self.value.send_if_modified(modify);
        if is_modified {
            self.wakeups.notify_waiters();
        }
        is_modified
    }

    fn borrow_watched(&self) -> watch::Ref<'_, T> {
        self.value.borrow()
    }

    fn subscribe(&self) -> Receiver<T> {
        Receiver {
            value: self.value.subscribe(),
            wakeups: Arc::clone(&self.wakeups),
        }
    }
}

impl<T> Drop for Sender<T> {
    /// The receivers run on this thread, so they will find the channel closed if this was its last sender.
    fn drop(&mut self) {
        self.wakeups.notify_waiters();
    }
}

impl<T: Send + Sync> WatchReceiver<OrderedWatch, T> for Receiver<T> {
    async fn changed(&mut self) -> Result<(), RecvError> {
        while matches!(self.value.has_changed(), Ok(false)) {
            self.wakeups.notified().await;
        }
        // It has changed or is closed, so this does not wait.
        self.value.changed().await.map_err(|_| RecvError(()))
    }

    fn borrow_watched(&self) -> watch::Ref<'_, T> {
        self.value.borrow()
    }

    fn borrow_and_update(&mut self) -> watch::Ref<'_, T> {
        self.value.borrow_and_update()
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        Self {
            value: self.value.clone(),
            wakeups: Arc::clone(&self.wakeups),
        }
    }
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Self {
        Self {
            value: self.value.clone(),
            wakeups: Arc::clone(&self.wakeups),
        }
    }
}
