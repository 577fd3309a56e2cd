//! Removes credentials from text that a target sent. Error pages often quote the request, escaped or shortened.

use std::collections::BTreeSet;

use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use reqwest::Url;

/// Any run of this many characters of a secret is removed. Shorter secrets are removed where they are a whole word.
const RUN: usize = 6;
/// A path segment of this length may be a secret, as in a webhook URL.
const SECRET_SEGMENT_BYTES: usize = 12;
/// Only the start of a response fits into a note.
const TEXT_CHARS_MAX: usize = 1_024;

/// What must not appear in a note. Matching ignores ASCII case.
#[derive(Default)]
pub(super) struct Secrets {
    runs: BTreeSet<Vec<char>>,
    words: BTreeSet<Vec<char>>,
}

impl Secrets {
    /// Adds a secret, as it is and with percent-encoding removed and applied.
    pub(super) fn add(&mut self, secret: &str) {
        let decoded = percent_decode_str(secret).decode_utf8_lossy();
        let encoded = utf8_percent_encode(&decoded, NON_ALPHANUMERIC).to_string();
        for form in [secret, &decoded, &decoded.replace('+', " "), &encoded] {
            let form = folded(form.chars());
            self.runs.extend(form.windows(RUN).map(<[char]>::to_vec));
            if (1..RUN).contains(&form.len()) {
                self.words.insert(form);
            }
        }
    }

    /// Adds the user, password, query values and path of a URL.
    pub(super) fn add_url(&mut self, url: &Url) {
        self.add(url.username());
        self.add(url.password().unwrap_or_default());
        for pair in url.query().unwrap_or_default().split('&') {
            self.add(pair.split_once('=').map_or(pair, |(_, value)| value));
        }
        for segment in url.path().split('/') {
            if segment.len() >= SECRET_SEGMENT_BYTES {
                self.add(segment);
            }
        }
        if url.path() != "/" {
            self.words.insert(folded(url.path().chars()));
        }
    }

    /// The start of `text`, with `[redacted]` in place of each secret.
    pub(super) fn redact(&self, text: &str) -> String {
        let lower = folded(text.chars().take(TEXT_CHARS_MAX));
        let is_boundary = |at: Option<usize>| {
            !at.and_then(|at| lower.get(at))
                .is_some_and(char::is_ascii_alphanumeric)
        };
        let mut redacted = String::new();
        let mut hidden_until = None;
        for (at, character) in text.chars().take(lower.len()).enumerate() {
            let rest = lower.get(at..).unwrap_or_default();
            let run = rest.get(..RUN).filter(|run| self.runs.contains(*run));
            let words = self.words.iter().filter(|word| {
                rest.starts_with(word)
                    && (character == '/' || is_boundary(at.checked_sub(1)))
                    && is_boundary(Some(at + word.len()))
            });
            if let Some(length) = words.map(Vec::len).chain(run.map(<[char]>::len)).max() {
                if hidden_until.is_none_or(|until| until < at) {
                    redacted.push_str("[redacted]");
                }
                hidden_until = hidden_until.max(Some(at + length));
            } else if hidden_until.is_none_or(|until| until <= at) {
                redacted.push(character);
            }
        }
        redacted
    }
}

fn folded(text: impl Iterator<Item = char>) -> Vec<char> {
    text.map(|character| character.to_ascii_lowercase()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_removed_however_they_are_quoted() {
        let mut secrets = Secrets::default();
        let url = "http://me:p%40ss%2Fw0rd@items/hook/T0123456789abcdef?v=1&http_key=k3y&BARE-SECRET";
        secrets.add_url(&Url::parse(url).unwrap());
        secrets.add("sk_live/AbCdEf123456");
        for (text, expected) in [
            ("no such item: 17 gems, 추석", "no such item: 17 gems, 추석"),
            (
                "http_key=k3y&amp;bare-secret.",
                "http_key=[redacted]&amp;[redacted].",
            ),
            ("me:p@ss/w0rd, p%40ss%2fw0rd", "[redacted]:[redacted], [redacted]"),
            ("Cannot POST /hook/T0123456789abcdef", "Cannot POST [redacted]"),
            ("hook T0123456789abcdef is gone", "hook [redacted] is gone"),
            (r#""sk_live\/AbCdEf123456""#, r#""[redacted]\[redacted]""#),
            ("bad key sk_live/AbC...", "bad key [redacted]..."),
        ] {
            assert_eq!(secrets.redact(text), expected);
        }
    }
}
