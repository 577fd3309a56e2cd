//! A player's own id inside an event id.
//!
//! Text ids are recognized only for their own player, because `s34:player-of-the-week:gold` is a valid free-form id for
//! any other. Canonical forms are stored in indexes, so a change requires a migration.

use super::parts::{self, PLAYER_PREFIX};
use crate::types::{PlayerId, is_hex_id, spelling};

/// A shorter id cannot make an event id look random by itself, and may occur in a random one by chance.
const MASKED_BYTES_MIN: usize = 8;

/// The canonical form of an event id of `player`, who must be canonical and not a number.
pub(super) fn canonical(text: &str, player: PlayerId) -> String {
    let id = player.to_string();
    let text = respelled(text, &id);
    let structured = numbered(&text, &id).and_then(|text| parts::structured(&spelling::lower_case(&text)));
    match structured {
        Some(text) => text.replacen(":player-0:", &format!(":{PLAYER_PREFIX}{id}:"), 1),
        None => parts::canonical(&text),
    }
}

/// `text` with player 0 in place of player `id` in its second segment.
fn numbered(text: &str, id: &str) -> Option<String> {
    let (scope, rest) = text.trim_start_matches(':').split_once(':')?;
    let (prefix, rest) = rest
        .trim_start_matches(':')
        .split_at_checked(PLAYER_PREFIX.len())?;
    let rest = rest.strip_prefix(id)?.strip_prefix(':')?;
    Some(format!("{scope}:{prefix}0:{rest}"))
}

/// The folded text without the player's id.
pub(super) fn masked(text: &str, player: PlayerId) -> String {
    match player.canonical().to_string() {
        id if id.len() < MASKED_BYTES_MIN => spelling::fold(text),
        id => respelled(text, &id).replace(&id, ":"),
    }
}

/// The folded text, with every spelling of the canonical `id` replaced by it.
fn respelled(text: &str, id: &str) -> String {
    let mut text = spelling::fold(text);
    let bare = id.replace('-', "");
    let mut forms = Vec::new();
    if id.len() == 36 && super::starts_with_uuid(id.as_bytes()) && id == id.to_ascii_lowercase() {
        forms.extend([bare, format!("{{{id}}}"), format!("urn:uuid:{id}"), id.to_owned()]);
    } else if is_hex_id(id) {
        forms.push(id.to_owned());
        let unpadded = id.trim_start_matches('0');
        forms.extend((unpadded.len() >= MASKED_BYTES_MIN && unpadded != id).then(|| unpadded.to_owned()));
    }
    for form in forms {
        let lower = text.to_ascii_lowercase();
        for (at, _) in lower.rmatch_indices(&form) {
            // After a letter or a digit, an unpadded id cannot be told from the end of a longer one.
            let is_unpadded = form.len() < id.len() && id.ends_with(&form);
            let before = lower.get(..at).unwrap_or_default();
            if !(is_unpadded && before.ends_with(|c: char| c.is_ascii_alphanumeric())) {
                text.replace_range(at..at + form.len(), id);
            }
        }
    }
    text
}

/// The UUID or hexadecimal id that a free-form id names in the player's place.
pub(super) fn named(text: &str) -> Option<PlayerId> {
    let id = text.split(':').nth(1)?.strip_prefix(PLAYER_PREFIX)?;
    PlayerId::parse(id)
        .ok()
        .filter(|_| is_hex_id(&id.replace('-', "")))
}

#[cfg(test)]
mod tests {
    use super::super::RewardEventId;
    use super::*;

    const UUID: &str = "5f0c4a7e-8a44-4c0e-9a53-0d8f5c9b2a11";

    fn canonical(player: &str, text: &str) -> String {
        let id = RewardEventId::parse_for(PlayerId::parse(player).unwrap(), text);
        id.unwrap().canonical().to_owned()
    }

    #[test]
    fn spellings_of_the_players_id_name_one_event() {
        let upper = UUID.to_uppercase();
        for id in [
            UUID,
            &upper,
            &upper.replace('-', ""),
            &format!("{{{upper}}}"),
            &format!("urn:uuid:{UUID}"),
        ] {
            assert_eq!(
                canonical(&upper, &format!("S34::Player-{id}:Rank-3")),
                format!("s34:player-{UUID}:rank-3")
            );
            assert_eq!(
                canonical(UUID, &format!("Daily/{id}/1")),
                format!("Daily/{UUID}/1")
            );
        }
        assert_eq!(
            canonical("D5A3F0C19B7E2468", "a-D5A3F0C19B7E2468"),
            "a-d5a3f0c19b7e2468"
        );
        for id in ["5A3F0C19B7E2468", "05a3f0c19b7e2468"] {
            let event = format!("S:player-{id}:X");
            assert_eq!(
                canonical("5A3F0C19B7E2468", &event),
                "s:player-05a3f0c19b7e2468:x"
            );
        }
        assert_eq!(canonical("G:aB3", "S:player-G:aB3:X"), "s:player-G:aB3:x");
    }

    #[test]
    fn only_the_players_own_id_may_look_random() {
        let player = PlayerId::parse(UUID).unwrap();
        let other = UUID.replace("5f", "6f");
        assert!(RewardEventId::parse_for(player, format!("s:player-{UUID}:{other}")).is_err());
        assert!(RewardEventId::parse_for(player, format!("s:player-{other}:a")).is_err());
        assert!(RewardEventId::parse_for(76_561_198_000_000_001, "rank76561198000000001").is_ok());
        assert!(RewardEventId::parse_for(5, UUID).is_err());
        let built = RewardEventId::builder("s", player, "a")
            .kind("gold")
            .build()
            .unwrap();
        let parts = built.parts().unwrap();
        assert_eq!((parts.player, parts.kind), (player, Some("gold")));
    }
}
