//! Mutation fuzzing for this crate's decoders.
//!
//! The corpus is `tests/data/`, so any file that is added there is fuzzed too.

use std::path::PathBuf;
use std::time::Duration;
use std::{env, fs, thread};

use crate::runtime::{Rt as _, Tokio};

/// A seeded pseudorandom generator (splitmix64).
pub(crate) struct Random(u64);

impl Random {
    pub(crate) fn bits(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// Returns a number of any magnitude. Small numbers are as likely as large ones.
    pub(crate) fn number(&mut self) -> u64 {
        self.bits() >> self.below(64)
    }

    /// Returns a number below `bound`, which must not be 0.
    pub(crate) fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.bits() % bound as u64).unwrap()
    }

    pub(crate) fn choose<'a, T>(&mut self, choices: &'a [T]) -> &'a T {
        &choices[self.below(choices.len())]
    }

    pub(crate) fn maybe<T>(&mut self, value: impl FnOnce(&mut Self) -> T) -> Option<T> {
        (self.below(2) == 0).then(|| value(self))
    }

    pub(crate) fn bytes(&mut self, len_max: usize) -> Vec<u8> {
        let len = self.below(len_max + 1);
        (0..len).map(|_| self.bits().to_le_bytes()[0]).collect()
    }

    pub(crate) fn text(&mut self) -> String {
        String::from_utf8_lossy(&self.bytes(20)).into_owned()
    }

    /// Returns an item of `corpus` with parts deleted, or replaced by other bytes, a false length or part of
    /// another item.
    pub(crate) fn bent(&mut self, corpus: &[Vec<u8>]) -> Vec<u8> {
        let mut bytes = self.choose(corpus).clone();
        for _ in 0..self.below(4) {
            let at = self.below(bytes.len() + 1);
            let end = bytes.len().min(at + self.below(9));
            let new = match self.below(5) {
                0 => Vec::new(),
                1 => self.bytes(8),
                2 => self.length(),
                3 => {
                    let bit = 1_u8 << self.below(8);
                    bytes[at..end].iter().map(|byte| byte ^ bit).collect()
                }
                _ => {
                    let other = self.choose(corpus);
                    let from = self.below(other.len() + 1);
                    other[from..].iter().copied().take(self.below(40)).collect()
                }
            };
            bytes.splice(at..end, new);
        }
        if self.below(10) == 0 {
            let end = self.below(bytes.len() + 1);
            bytes.truncate(end);
        }
        bytes
    }

    /// Returns a length, encoded either with a fixed width or in the codec's format.
    fn length(&mut self) -> Vec<u8> {
        let forms = [
            (None, 2),
            (None, 4),
            (Some(251), 2),
            (Some(252), 4),
            (Some(253), 8),
        ];
        let (mark, width) = *self.choose(&forms);
        let number = self.number().to_le_bytes();
        mark.into_iter().chain(number.into_iter().take(width)).collect()
    }
}

/// Runs `usual` cases, or runs for `LEASE_FUZZ_SECONDS`, and returns the number of cases. A failing case
/// prints its seed. `LEASE_TEST_SEED` sets the first seed.
pub(crate) fn cases(usual: u64, mut case: impl FnMut(&mut Random)) -> u64 {
    let asked = |name: &str| {
        let text = env::var(name).ok()?;
        Some(
            text.parse::<u64>()
                .unwrap_or_else(|_| panic!("{name} is {text}, no number")),
        )
    };
    let until = asked("LEASE_FUZZ_SECONDS").map(|seconds| Tokio::now() + Duration::from_secs(seconds));
    let first = asked("LEASE_TEST_SEED").unwrap_or(1);
    let mut tried = 0;
    while until.map_or(tried < usual, |until| Tokio::now() < until) {
        let seed = Seed(first.wrapping_add(tried));
        case(&mut Random(seed.0));
        tried += 1;
    }
    tried
}

/// Prints the seed if its case fails.
struct Seed(u64);

impl Drop for Seed {
    fn drop(&mut self) {
        if thread::panicking() {
            eprintln!("LEASE_TEST_SEED={} begins with this case", self.0);
        }
    }
}

/// Returns whether `bytes` decode. If so, the value must round-trip through an encoding that is no longer
/// than they are.
#[track_caller]
pub(crate) fn settles<T>(
    bytes: &[u8],
    read: impl Fn(&[u8]) -> Option<T>,
    write: impl Fn(&T) -> Vec<u8>,
) -> bool {
    let Some(value) = read(bytes) else {
        return false;
    };
    let written = write(&value);
    assert!(written.len() <= bytes.len(), "it grows: {}", bytes.escape_ascii());
    let again = read(&written).map(|value| write(&value));
    assert_eq!(again, Some(written), "{}", bytes.escape_ascii());
    true
}

/// Passes mutations of `corpus` to all `readers`, each of which returns whether it accepts them. The run
/// fails as inconclusive if a reader accepted no input, or if no input was rejected by all of them.
#[track_caller]
pub(crate) fn try_readers<const N: usize>(corpus: &[Vec<u8>], readers: [fn(&[u8]) -> bool; N]) {
    let (mut read, mut refused) = ([0_u64; N], 0_u64);
    let tried = cases(20_000, |random| {
        let bytes = random.bent(corpus);
        let takes = readers.map(|reader| reader(&bytes));
        for (count, takes) in read.iter_mut().zip(takes) {
            *count += u64::from(takes);
        }
        refused += u64::from(!takes.contains(&true));
    });
    let is_telling = read.iter().all(|count| *count > 0) && refused > 0;
    assert!(is_telling, "{tried} cases: {read:?} read, {refused} refused");
}

/// The bytes of the files `tests/data/FOLDER/NAME*.hex`.
pub(crate) fn recorded(folder: &str, name: &str) -> Vec<Vec<u8>> {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR"))
        .join("tests/data")
        .join(folder);
    let mut files: Vec<PathBuf> = fs::read_dir(folder)
        .unwrap()
        .map(|file| file.unwrap().path())
        .collect();
    files.retain(|file| file.file_name().unwrap().to_str().unwrap().starts_with(name));
    // Sort, so that a seed gives the same case on every host.
    files.sort();
    files
        .iter()
        .map(|file| from_hex(&fs::read_to_string(file).unwrap()))
        .collect()
}

pub(crate) fn from_hex(text: &str) -> Vec<u8> {
    let digits: Vec<u8> = text.bytes().filter(u8::is_ascii_hexdigit).collect();
    hex::decode(digits).unwrap()
}
