//! Character rules for comparing identifiers as a person reads them.
//!
//! Stored keys are built with these rules, so a change requires a migration. `sql/functions/rules/unicode.sql` has the same tables.

use unicode_normalization::UnicodeNormalization as _;

/// Greek and Cyrillic letters and typographic punctuation, by the ASCII character that they look like.
const LOOKALIKES: [(char, &str); 33] = [
    (
        '-',
        "\u{2010}\u{2012}\u{2013}\u{2014}\u{2015}\u{2043}\u{2212}\u{2d7}",
    ),
    ('\'', "\u{2018}\u{2019}\u{201a}\u{201b}\u{2032}\u{2bc}"),
    ('"', "\u{201c}\u{201d}\u{201e}\u{201f}"),
    (':', "\u{2236}\u{a789}"),
    ('/', "\u{2044}\u{2215}"),
    ('A', "\u{391}\u{410}"),
    ('B', "\u{392}\u{412}"),
    ('C', "\u{421}"),
    ('E', "\u{395}\u{415}"),
    ('H', "\u{397}\u{41d}"),
    ('I', "\u{399}\u{406}"),
    ('J', "\u{408}"),
    ('K', "\u{39a}\u{41a}"),
    ('M', "\u{39c}\u{41c}"),
    ('N', "\u{39d}"),
    ('O', "\u{39f}\u{41e}"),
    ('P', "\u{3a1}\u{420}"),
    ('S', "\u{405}"),
    ('T', "\u{3a4}\u{422}"),
    ('X', "\u{3a7}\u{425}"),
    ('Y', "\u{3a5}\u{423}"),
    ('Z', "\u{396}"),
    ('a', "\u{3b1}\u{430}"),
    ('c', "\u{441}"),
    ('d', "\u{501}"),
    ('e', "\u{435}"),
    ('i', "\u{3b9}\u{456}"),
    ('j', "\u{458}"),
    ('o', "\u{3bf}\u{43e}"),
    ('p', "\u{3c1}\u{440}"),
    ('s', "\u{455}"),
    ('x', "\u{445}"),
    ('y', "\u{443}"),
];

/// Whether `c` has no glyph: Unicode's default-ignorable code points, annotation marks and the blank Braille pattern.
pub(crate) const fn is_invisible(c: char) -> bool {
    matches!(c,
        '\u{ad}' | '\u{34f}' | '\u{61c}' | '\u{115f}' | '\u{1160}' | '\u{17b4}' | '\u{17b5}'
        | '\u{180b}'..='\u{180f}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{206f}'
        | '\u{2800}' | '\u{3164}' | '\u{fe00}'..='\u{fe0f}' | '\u{feff}' | '\u{ffa0}' | '\u{fff0}'..='\u{fffb}'
        | '\u{1bca0}'..='\u{1bca3}' | '\u{1d173}'..='\u{1d17a}' | '\u{e0000}'..='\u{e0fff}')
}

/// Whether `c` is a joiner or a variation selector, which Persian, Indic scripts and emoji need.
pub(crate) const fn is_joiner(c: char) -> bool {
    matches!(c, '\u{200c}' | '\u{200d}' | '\u{fe00}'..='\u{fe0f}' | '\u{e0100}'..='\u{e01ef}')
}

/// The text in NFKC, without invisible characters and with look-alikes replaced.
pub(crate) fn fold(text: &str) -> String {
    if text.is_ascii() {
        return text.to_owned();
    }
    let visible = text.chars().filter(|&c| !is_invisible(c));
    visible.nfkd().map(lookalike).nfc().collect()
}

/// Folded text in lower case. A letter counts as a look-alike if either of its cases is one.
pub(crate) fn lower_case(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }
    let upper = text.nfd().map(|c| match c.to_uppercase() {
        mut upper if upper.len() == 1 => lookalike(upper.next().unwrap_or(c)),
        _ => c,
    });
    upper.flat_map(char::to_lowercase).map(lookalike).nfc().collect()
}

fn lookalike(c: char) -> char {
    let found = LOOKALIKES.iter().find(|(_, others)| others.contains(c));
    found.map_or(c, |&(ascii, _)| ascii)
}
