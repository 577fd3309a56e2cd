//! The reply decoder gives the same replies and the same error however its input is split.
#![no_main]

use bytes::BufMut as _;
use lease_core::limits::REPLY_BYTES_MAX;
use lease_core::wire::{Reply, ReplyDecodeError, ReplyDecoder};

/// The replies, then the error or whether the stream ended between replies.
type Decoded = (Vec<Reply>, Result<bool, ReplyDecodeError>);

fn decode(limit: usize, pieces: &[&[u8]]) -> Decoded {
    let mut decoder = ReplyDecoder::with_reply_bytes_max(limit);
    let mut replies = Vec::new();
    for piece in pieces {
        if piece.len() <= decoder.space().remaining_mut() {
            decoder.space().put_slice(piece);
        } else {
            decoder.feed(piece);
        }
        loop {
            match decoder.next_reply() {
                Ok(Some(reply)) => replies.push(reply),
                Ok(None) => break,
                Err(error) => return (replies, Err(error)),
            }
        }
    }
    (replies, Ok(decoder.is_idle()))
}

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let splits = fuzz::splits(input);
    // Short inputs can reach the second limit.
    for limit in [REPLY_BYTES_MAX, 48] {
        let whole = decode(limit, &[input]);
        for pieces in &splits {
            let split = decode(limit, pieces);
            // A reply that contains NaN is unequal to itself.
            if split != whole {
                assert_eq!(format!("{split:?}"), format!("{whole:?}"), "limit {limit}");
            }
        }
    }
});
