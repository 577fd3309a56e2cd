//! Lets the store read an audit's next page while the caller checks the previous one.

use std::future::{poll_fn, ready};
use std::task::Poll;

use crate::store::{StoreFuture, TablePages};

/// A page, whether it is the last, and the reader of the following ones.
type Read<'a, P, T> = StoreFuture<'a, (Vec<T>, bool, P)>;

#[derive(derive_more::Debug)]
#[debug("ReadAhead")]
struct ReadAhead<'a, P, T> {
    /// `None` after the last page or an error.
    next: Option<Read<'a, P, T>>,
}

pub(super) fn read_ahead<'a, T: Send + 'a>(pages: impl TablePages<T> + 'a) -> Box<dyn TablePages<T> + 'a> {
    Box::new(ReadAhead {
        next: Some(read(pages)),
    })
}

fn read<'a, P: TablePages<T> + 'a, T: Send + 'a>(mut pages: P) -> Read<'a, P, T> {
    Box::pin(async move {
        let (page, is_last) = pages.next().await?;
        Ok((page, is_last, pages))
    })
}

impl<'a, P: TablePages<T> + 'a, T: Send + 'a> TablePages<T> for ReadAhead<'a, P, T> {
    fn next(&mut self) -> StoreFuture<'_, (Vec<T>, bool)> {
        Box::pin(async move {
            let Some(next) = self.next.take() else {
                return Ok((Vec::new(), true));
            };
            let (page, is_last, pages) = next.await?;
            if !is_last {
                // The first poll sends the request.
                let next = self.next.insert(read(pages));
                if let Poll::Ready(result) = poll_fn(|context| Poll::Ready(next.as_mut().poll(context))).await
                {
                    *next = Box::pin(ready(result));
                }
            }
            Ok((page, is_last))
        })
    }
}
