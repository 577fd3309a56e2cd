//! `ledger_grant` validates and normalizes ids in SQL, and must agree with the library.

use test_servers::sweep::{is_whole, sample};

use super::application::opened;
use super::differential::{Dice, UUID, seeds};
use super::{applied, database, gold};
use crate::event_id::RewardEventId;
use crate::testing::server::connect;
use crate::types::{Claim, OrderId, PlayerIdType};

/// A player id and an event id made of pieces that the rules treat specially.
fn spelling(dice: &mut Dice) -> (String, String) {
    let players = format!(
        "7 0 -7 007 +7 -0 7.5 1e+5 1e5 +inf NULL - a/b abc G:aB3 auth0|x 76561198000000001 9223372036854775808 \
         -9223372036854775808 -9223372036854775809 0123456789012345 018446744073709551615 5A3F0C19B7E2468 \
         05a3f0c19b7e2468 0aaaaaaaaaaaaaaa abcdef123456 04102605 18446744073709551615 18446744073709551616 \
         {UUID} {{{UUID}}} URN:uuid:{UUID} {{abc}} {} {} 0{}",
        UUID.to_uppercase().replace('-', ""),
        "0".repeat(32),
        "1".repeat(32),
    );
    let players = Vec::from_iter(players.split(' '));
    let player = dice.pick(&players);
    let named = match dice.below(8) {
        0 | 1 => dice.pick(&players).to_owned(),
        2 => player.to_uppercase(),
        3 => player.trim_start_matches('0').replace('-', ""),
        _ => player.to_owned(),
    };
    let mut event = [
        dice.pick(&["s", "s", "S", ":s", "a/b", "", "추석", "Éте"]),
        dice.pick(&[
            ":player-",
            ":player-",
            ":player-",
            "::Player-",
            ":playerx",
            "：рlayer–",
            "-",
            "a",
        ]),
        &named,
    ]
    .concat();
    for _ in 0..dice.below(4) {
        let parts = ":x :x :Gold : :v1 :v2 :V02 :v0 :v4294967295 :ЖΣ :ｖ２ :a/b a :d5a3f0c19b7e2468 :abcdefghij0123456789";
        event.push_str(dice.pick(&Vec::from_iter(parts.split(' '))));
    }
    (player.to_owned(), event)
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn sql_accepts_and_normalizes_ids_as_the_library_does() {
    let url = database().await;
    let session = connect(&url).await.unwrap();
    let select = "SELECT canonical, key, reward_event_key($2, canonical, $3), reward_player_has_spellings($1) \
         FROM reward_player($1, $4)";
    let select = session.prepare(select).await.unwrap();
    let (mut dice, mut accepted) = (Dice(seeds().pop().unwrap()), 0);
    let count = if is_whole() { 6_000 } else { 1_200 };
    for _ in 0..count {
        let ((player, event), allow_random_look) = (spelling(&mut dice), dice.below(2) == 0);
        // The stricter types accept few ids, so they are drawn less often.
        let id_type: PlayerIdType = dice
            .pick(&["auto", "auto", "auto", "text", "text", "text", "integer", "uuid"])
            .parse()
            .unwrap();
        let expected = id_type.parse(&player).ok().and_then(|player| {
            let event = match allow_random_look {
                true => RewardEventId::parse_of(player, &event),
                false => RewardEventId::parse_for(player, &event),
            };
            let claim = Claim::unfenced_builder(player, event.ok()?, 1).build().ok()?;
            Some((
                player.canonical().to_string(),
                player.key(),
                claim.event().canonical().to_owned(),
                player.has_spellings(),
            ))
        });
        let actual = match session
            .query_opt(
                &select,
                &[&player, &event, &allow_random_look, &id_type.to_string()],
            )
            .await
        {
            Ok(row) => row.map(|row| (row.get(0), row.get(1), row.get(2), row.get(3))),
            Err(error) => {
                assert_eq!(
                    error.code().unwrap().code(),
                    "23514",
                    "{player} {event}: {error:?}"
                );
                None
            }
        };
        assert_eq!(actual, expected, "{id_type} {player} {event} {allow_random_look}");
        accepted += u32::from(actual.is_some());
    }
    assert!((count / 3..count * 5 / 6).contains(&accepted), "{accepted}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn sql_treats_every_character_as_the_library_does() {
    let url = database().await;
    let session = connect(&url).await.unwrap();
    let select = session
        .prepare("SELECT reward_event_key($1, '7', true)")
        .await
        .unwrap();
    let is_plain = |c: &char| {
        let id = format!("s:player-7:{c}");
        !c.is_ascii() && RewardEventId::parse(&id).is_ok_and(|event| event.canonical() == id)
    };
    // The other planes have no cases, normal forms or invisible characters. Unchanged characters share an id.
    let others = ('\u{100}'..='\u{1ffff}')
        .chain('\u{2f800}'..='\u{2faff}')
        .chain('\u{e0000}'..='\u{e01ff}');
    // Most ids consist of the first characters, so those are always checked.
    let characters = ('\u{1}'..='\u{ff}').chain(sample(3_000, others));
    let (plain, special): (Vec<_>, Vec<_>) = characters.partition(is_plain);
    let mut unsupported = 0;
    for characters in special.chunks(1).chain(plain.chunks(48)) {
        let id = format!(
            "S:player-7:{}",
            String::from_iter(characters.iter().flat_map(|c| [*c, '.']))
        );
        let expected = RewardEventId::parse_allowing_random_look(&id).ok();
        let actual = match session.query_one(&select, &[&id]).await {
            Err(error)
                if error
                    .as_db_error()
                    .unwrap()
                    .message()
                    .contains("may not normalize") =>
            {
                unsupported += characters.len();
                continue;
            }
            row => row.ok().map(|row| row.get::<_, String>(0)),
        };
        assert_eq!(
            actual.as_deref(),
            expected.as_ref().map(RewardEventId::canonical),
            "{id:?}"
        );
    }
    assert!(unsupported < 1_000, "{unsupported}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn sql_normalizes_order_ids_as_the_library_does() {
    let url = database().await;
    let session = connect(&url).await.unwrap();
    let (mut dice, uuid) = (Dice(seeds().pop().unwrap()), UUID.to_uppercase());
    let pieces = [
        "Ord",
        "a",
        "7",
        "-",
        "_",
        " ",
        "\\",
        &uuid,
        &uuid.replacen('5', "A", 1),
    ];
    for _ in 0..500 {
        let id = String::from_iter((0..=dice.below(4)).map(|_| dice.pick(&pieces)));
        let row = session
            .query_one("SELECT reward_order_key($1)", &[&id])
            .await
            .unwrap();
        assert_eq!(row.get::<_, &str>(0), OrderId::canonical_of(&id), "{id:?}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_id_that_sql_cannot_normalize_is_referred_to_a_claim() {
    let (_, ledger, session) = opened().await;
    let event = "quest:\u{1E030}";
    let grant = format!(r#"SELECT ledger_grant(7, '{event}', '{{"gold": 1}}', unfenced => true)"#);
    let error = session.batch_execute(&grant).await.unwrap_err();
    let message = error.as_db_error().unwrap().message();
    assert!(message.ends_with("POST /v1/claims"), "{message}");
    applied(ledger.claim(gold(1, 7, event).build().unwrap()).await.unwrap());
}
