//! Counts in messages.

/// A count with its noun, such as `1 player` or `2 players`.
pub(crate) fn counted(count: &str, singular: &str, plural: &str) -> String {
    format!("{count} {}", if count == "1" { singular } else { plural })
}
