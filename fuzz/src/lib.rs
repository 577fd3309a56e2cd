//! Splits a fuzzer's input the way a network might.

/// Returns two splits of `input`: into single bytes, and into pieces of 1 to 64 bytes.
///
/// The lengths come from the input's last bytes, so the fuzzer controls them and any RESP stream is a valid seed.
pub fn splits(input: &[u8]) -> [Vec<&[u8]>; 2] {
    let mut rest = input;
    let uneven = input.iter().rev().map_while(|byte| {
        let length = (usize::from(byte % 64) + 1).min(rest.len());
        rest.split_off(..length).filter(|piece| !piece.is_empty())
    });
    [input.chunks(1).collect(), uneven.collect()]
}
