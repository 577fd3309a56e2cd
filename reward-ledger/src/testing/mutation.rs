//! Mutates valid bytes, to fuzz the decoders of stored rows, exports and requests.

use proptest::prelude::*;
use proptest::sample::{Index, select};
use test_servers::sweep::is_whole;

/// Lengths that lie, as rows and their keys write them.
pub(crate) const LENGTHS: &[&[u8]] = &[
    b"\0",
    b"\xff",
    b"\xff\xff\xff\xff\xff\xff\xff\xff",
    b"\xfb\xff\xff",
    b"\xfc\xff\xff\xff\xff",
    b"\xfd\xff\xff\xff\xff\xff\xff\xff\xff",
];

/// What means something in JSON, or would elsewhere.
pub(crate) const JSON: &[&[u8]] = &[
    b"\"",
    b"null",
    b"[[[[",
    b"{\"a\":",
    b"}",
    b",",
    b"\\u0000",
    b"\\ud800",
    b"-1",
    b"1e999",
    b"18446744073709551616",
    b"\xff",
];

/// So many cases, and as many again for each second in `LEASE_FUZZ_SECONDS`: they take about one. Without that variable, a
/// fifth of them run unless sweeps run whole.
pub(crate) fn cases(usual: u32) -> ProptestConfig {
    let seconds = std::env::var("LEASE_FUZZ_SECONDS").ok();
    let cases = match seconds {
        Some(seconds) => usual.saturating_mul(seconds.parse::<u32>().unwrap().max(1)),
        None if is_whole() => usual,
        None => usual / 5,
    };
    ProptestConfig {
        cases,
        ..ProptestConfig::default()
    }
}

/// Does it at once, outside of any runtime.
pub(crate) fn carry_out<T>(work: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.unwrap().block_on(work)
}

/// One of `corpus`, with pieces replaced: by nothing, by other bytes, by one of `words`, by a piece of another one.
pub(crate) fn bent(corpus: Vec<Vec<u8>>, words: &'static [&'static [u8]]) -> impl Strategy<Value = Vec<u8>> {
    let piece = (select(corpus.clone()), any::<Index>(), 0_usize..40);
    let piece = piece.prop_map(|(other, at, len)| {
        let at = at.index(other.len());
        other[at..other.len().min(at + len)].to_vec()
    });
    let new = prop_oneof![
        Just(Vec::new()),
        prop::collection::vec(any::<u8>(), 1..9),
        select(words).prop_map(<[u8]>::to_vec),
        piece,
    ];
    let bends = prop::collection::vec((any::<Index>(), 0_usize..9, new), 0..4);
    let cut = prop::option::weighted(0.1, any::<Index>());
    (select(corpus), bends, cut).prop_map(|(mut bytes, bends, cut)| {
        for (at, old, new) in bends {
            let at = at.index(bytes.len() + 1);
            let end = bytes.len().min(at + old);
            bytes.splice(at..end, new);
        }
        if let Some(cut) = cut {
            bytes.truncate(cut.index(bytes.len() + 1));
        }
        bytes
    })
}
