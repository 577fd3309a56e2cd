//! Files that a spreadsheet has damaged, and correct files that resemble them.

use super::*;
use crate::payout::fixtures::{HEADER, options, read, read_with};

#[test]
fn marked_text_is_read_in_every_column() {
    for (row, expected) in [
        (r#"="1001",="20261225",="3001",500"#, "1001 20261225 3001 500"),
        (r#"1,"=""0042""","=""a """"b""""""",="500""#, "1 0042 a \"b\" 500"),
        ("1,'0042,'3001,'500", "1 0042 3001 500"),
        ("'1,'s34,'gold,'500", "1 s34 gold 500"),
        (r#"1,="1.5E+3",="'tis",5"#, "1 1.5E+3 'tis 5"),
        ("1,5E3,'Tis the season,5", "1 5E3 'Tis the season 5"),
        ("1,a=b#2,sword#1/2,5", "1 a=b#2 sword#1/2 5"),
        ("1,#1,#GOLD,５", "1 #1 #GOLD 5"),
    ] {
        assert_eq!(read(format!("{HEADER}\n{row}\n")), expected);
    }
}

#[test]
fn an_error_value_is_no_event_id() {
    let lenient = options(|it| it.allow_suspect_cells = true);
    for error in [
        "#N/A",
        "#NV",
        "#Н/Д",
        "#DIV/0!",
        "#¿NOMBRE?",
        "Err:502",
        "Fehler:508",
        "#####",
        "=\"#REF!\"",
    ] {
        let problem = read_with(format!("{HEADER}\n1,{error},gold,5\n"), &lenient);
        let expected = format!("row 2: reward_event_id {error:?}: is a spreadsheet's error");
        assert!(problem.starts_with(&expected), "{problem}");
    }
}

#[test]
fn rounded_players_are_refused_unless_they_are_allowed() {
    let rows = String::from_iter((1..4).map(|n| format!("76561198000000{n}00,e,gold,5\n")));
    let (file, expected) = (
        format!("{HEADER}\n{rows}"),
        "row 2: player_id \"76561198000000100\" and most",
    );
    assert!(read(&file).starts_with(expected), "{}", read(&file));
    let allowed = Payout::read(file.as_bytes(), &options(|it| it.allow_suspect_cells = true)).unwrap();
    assert!(allowed.warnings[0].starts_with(expected));
}

#[test]
fn only_text_that_a_spreadsheet_may_change_needs_a_mark() {
    let needs_mark = crate::table::cells::needs_mark;
    for text in [
        "007",
        "1.10",
        "-5",
        "(5)",
        "50%",
        "12E3",
        "3-4",
        "DEC1",
        "2026-12-25T10:00",
        "true",
        "2000000123456789",
    ] {
        assert!(needs_mark(text), "{text}");
    }
    for text in [
        "",
        "42",
        "gold",
        "may",
        "e1",
        "season-34",
        "pi_1",
        "s34:player-1:rank-1",
        "D5A3F0C19B7E2468",
    ] {
        assert!(!needs_mark(text), "{text}");
    }
}

#[test]
fn correct_rows_that_resemble_damage_are_read() {
    for (file, expected) in [
        (format!("{HEADER},rank\n1,e,a,500,100"), "1 e a 500"),
        (
            format!("{HEADER}\n1,e,a,1500000000000000000"),
            "1 e a 1500000000000000000",
        ),
        (
            format!("{HEADER}\n1,e,a,'1234567890123450"),
            "1 e a 1234567890123450",
        ),
        (
            "player_id,reward_event_id,amount,item\n1,e,5,100\n2,e,5,a\n".to_owned(),
            "1 e 100 5 / 2 e a 5",
        ),
        (
            format!("{HEADER},note\n1,e,a,5,\"won\ngold, gems, keys, 5, and more\"\n2,e,a,5,"),
            "1 e a 5 / 2 e a 5",
        ),
        (
            format!("note,{HEADER}\n\"a,b\nc,d,e,f,g\",1,fête,a,5"),
            "1 fête a 5",
        ),
    ] {
        assert_eq!(read(file), expected);
    }
}

#[test]
fn an_amount_is_never_read_as_another_number() {
    for (cell, separator, expected) in [
        ("12,500", Some(','), Some(12_500)),
        ("12,500.00", Some(','), Some(12_500)),
        ("12.500", Some('.'), Some(12_500)),
        ("12 500", Some(','), Some(12_500)),
        ("12,500", None, None),
        ("12.500", Some(','), None),
        ("12.000", Some(','), None),
        ("12,50", Some(','), None),
        ("500,00", Some(','), None),
        ("1.500,00", Some(','), None),
        ("1 500,000", Some(','), None),
        ("1.234567E+06", None, Some(1_234_567)),
        ("1.23E+06", None, None),
        ("1.2345E+02", None, None),
        ("500¹", None, None),
        ("10³", None, None),
    ] {
        assert_eq!(
            crate::table::cells::amount(cell, separator).ok(),
            expected,
            "{cell}"
        );
    }
    let problem = crate::table::cells::amount("12.000", Some(',')).unwrap_err();
    assert!(problem.contains("--thousands-separator is ','"), "{problem}");
}

#[test]
fn options_name_the_columns_and_check_the_totals() {
    let file = "Season,34\n유저ID,수량,amount\n1,\"12,500\",x\n유저ID,수량\n2,5\n3,5\n";
    let with = |change: fn(&mut PayoutOptions)| {
        let mut options = options(|it| {
            it.columns = vec![
                ("player_id".into(), "유저ID".into()),
                ("amount".into(), "수량".into()),
            ];
            (it.events, it.item, it.thousands_separator) = (vec!["e".into()], Some("a".into()), Some(','));
            (it.expect_rows, it.expect_total) = (Some(3), Some(12_510));
        });
        change(&mut options);
        read_with(file, &options)
    };
    assert_eq!(with(|_| {}), "1 e a 12500 / 2 e a 5 / 3 e a 5");
    assert_eq!(
        with(|it| it.expect_rows = Some(2)),
        "the file has 3 rows, but 2 were expected"
    );
    assert!(with(|it| it.expect_total = Some(1)).starts_with("the amounts add up to 12510,"));
    assert!(with(|it| it.item = None).starts_with("no header row has the column item;"));
    assert!(with(|it| it.columns[0].0 = "user".into()).starts_with("--column user="));
    assert!(with(|it| it.columns[1].1 = "유저ID".into()).contains("cannot be two columns"));
    assert!(with(|it| it.thousands_separator = Some('0')).starts_with("--thousands-separator"));
    let other = read_with(
        format!("{HEADER}\n1,e,a,5"),
        &options(|it| it.item = Some("b".into())),
    );
    assert!(other.starts_with("row 2: item \"a\": differs from \"b\""));
}

#[test]
fn a_wrong_encoding_changes_no_named_event_id() {
    for encoding in ["windows-1252", "windows-1251", "cp949", "shift_jis"] {
        let options =
            options(|it| (it.encoding, it.events) = (Some(encoding.into()), vec!["fête-été".into()]));
        let problem = read_with(format!("{HEADER}\n1,fête-été,gold,500\n"), &options);
        assert!(problem.contains("is not among the named event ids"), "{problem}");
    }
    let options = options(|it| it.encoding = Some("windows-1252".into()));
    assert_eq!(
        read_with(format!("{HEADER},note\n1,e,a,5,été\n"), &options),
        "1 e a 5"
    );
    assert_eq!(
        read_with(format!("\u{feff}{HEADER}\n1,été,a,5\n"), &options),
        "1 été a 5"
    );
}
