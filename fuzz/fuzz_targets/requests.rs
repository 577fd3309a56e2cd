//! The request decoder gives the same requests and the same error however its input is split.
#![no_main]

use bytes::{BufMut as _, Bytes};
use lease_core::wire::{Access, ProtocolError, RequestDecoder, RequestLimits};

/// The arguments of each request, then the error or whether the stream ended between requests.
type Decoded = (Vec<Vec<Bytes>>, Result<bool, ProtocolError>);

fn decode(mut decoder: RequestDecoder, pieces: &[&[u8]]) -> Decoded {
    let mut requests = Vec::new();
    for piece in pieces {
        if piece.len() <= decoder.space().remaining_mut() {
            decoder.space().put_slice(piece);
        } else {
            decoder.feed(piece);
        }
        loop {
            match decoder.next_request() {
                Ok(Some(request)) => requests.push(request.args().map(Bytes::copy_from_slice).collect()),
                Ok(None) => break,
                Err(error) => return (requests, Err(error)),
            }
        }
    }
    (requests, Ok(decoder.is_idle()))
}

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let usual = RequestLimits::default();
    // Short inputs can reach these.
    let small = usual
        .arguments_max(4)
        .bulk_bytes_max(24)
        .inline_bytes_max(32)
        .request_bytes_max(64);
    let splits = fuzz::splits(input);
    for (limits, access) in [
        (usual, Access::Authenticated),
        (usual, Access::Unauthenticated),
        (small, Access::Authenticated),
    ] {
        let whole = decode(RequestDecoder::new(limits, access), &[input]);
        for pieces in &splits {
            assert_eq!(
                decode(RequestDecoder::new(limits, access), pieces),
                whole,
                "{limits:?}, {access:?}"
            );
        }
    }
});
