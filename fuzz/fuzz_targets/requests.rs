//! The request decoder gives the same requests and the same error however its input is split.
#![no_main]

use bytes::{BufMut as _, Bytes};
use lease_core::wire::{Access, ProtocolError, RequestDecoder, RequestLimits};

/// Each request's arguments or skipped length, then the error or whether the stream ended between requests.
type Decoded = (Vec<Result<Vec<Bytes>, usize>>, Result<bool, ProtocolError>);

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
                Ok(Some(request)) => requests.push(Ok(request.args().map(Bytes::copy_from_slice).collect())),
                Ok(None) => break,
                Err(ProtocolError::Skipped { longest }) => requests.push(Err(longest)),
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
    let decoders: [&dyn Fn() -> RequestDecoder; 4] = [
        &|| RequestDecoder::new(usual, Access::Authenticated).skipping_oversized(),
        &|| RequestDecoder::new(usual, Access::Unauthenticated).skipping_oversized(),
        &|| RequestDecoder::new(small, Access::Authenticated).skipping_oversized(),
        &|| RequestDecoder::new(small, Access::Authenticated),
    ];
    for (index, decoder) in decoders.iter().enumerate() {
        let whole = decode(decoder(), &[input]);
        for pieces in &splits {
            assert_eq!(decode(decoder(), pieces), whole, "decoder {index}");
        }
    }
});
