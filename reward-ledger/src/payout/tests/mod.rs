mod bundle;
mod damage;
mod event;
mod id_type;
mod stated;
mod workbook;

use super::fixtures::{HEADER, Observed, fence, options, pay, read, read_with, results, stated};
use super::*;
use crate::event_id::RewardEventId;
use crate::types::Reason;

const CLEAN: &str = "player_id,reward_event_id,item,amount\n76561198000000001,s34-rank,금화,1500\nD5A3F0C19B7E2468,s34-rank,gems,20\n";

#[test]
fn files_as_spreadsheets_save_them_give_the_clean_result() {
    let expected = "76561198000000001 s34-rank 금화 1500 / D5A3F0C19B7E2468 s34-rank gems 20";
    let utf16 = |text: String| Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
    let files: [Vec<u8>; 10] = [
        CLEAN.into(),
        format!("\u{feff}{}", CLEAN.replace('\n', "\r\n")).into(),
        format!("sep=;\r{}", CLEAN.replace(',', ";").replace('\n', ";;\r").replace("1500", "1.500,00")).into(),
        utf16(format!("\u{feff}{}", CLEAN.replace(',', "\t"))),
        utf16(format!("\u{feff}#TYPE System.Object\r\n{}", CLEAN.replace('\n', "\r\n"))),
        format!("Season 34, final\n,,,\n\n{}", CLEAN.replace('\n', "\n,,,\n\n")).into(),
        CLEAN.replace(HEADER, " Player ID,rewardEventId,ITEM,Amount ").into(),
        CLEAN.replace(',', " , ").replace("gems", "\"gems\"").replace("1500", "1\u{a0}500").into(),
        CLEAN.replace("76561198000000001", "=\"76561198000000001\"").replace("\nD5", &format!("\n{HEADER}\n'D5")).into(),
        "note,amount,item,reward_event_id,player_id\n\"a\nb\",1500,금화,s34-rank,76561198000000001\n,20,gems,s34-rank,D5A3F0C19B7E2468\n".into(),
    ];
    for file in files {
        assert_eq!(read(&file), expected, "{}", file.escape_ascii());
    }
    for (file, encoding, problem) in [
        (
            encoding_rs::EUC_KR.encode(CLEAN).0.into_owned(),
            "CP949",
            "line 2 is not UTF-8",
        ),
        (utf16(CLEAN.to_owned()), "utf-16le", "--encoding utf-16le"),
    ] {
        assert!(read(&file).contains(problem), "{encoding}");
        let options = options(|it| it.encoding = Some(encoding.into()));
        assert_eq!(read_with(&file, &options), expected);
    }
}

#[test]
fn anything_ambiguous_is_refused_with_its_row_and_value() {
    for (rows, expected) in [
        (
            "7.65612E+16,e,gold,5",
            "row 2: player_id \"7.65612E+16\": was rounded",
        ),
        (
            "\"7,65612E+16\",e,gold,5",
            "row 2: player_id \"7,65612E+16\": was rounded",
        ),
        (
            "76561198000000100,e,a,5\n76561198000000200,e,a,5\n76561198000000300,e,a,5",
            "row 2: player_id \"76561198000000100\" and most",
        ),
        (
            "76561198000000101,e,a,5\n76561198000000200,e,a,5\n76561198000000300,e,a,5\n76561198000000400,e,a,5",
            "row 3: player_id \"76561198000000200\" and most",
        ),
        (
            "1,'@launch,gold,5",
            "row 2: reward_event_id \"'@launch\": has an apostrophe",
        ),
        ("\n\n1,e,gold,1.000", "row 4: amount \"1.000\": is ambiguous"),
        ("1,e,gold,\"1,500\"", "row 2: amount \"1,500\": is ambiguous"),
        ("1,e,gold,1,000", "row 2: the cell \"000\": is outside the header"),
        (
            "1,e,gold,2.5",
            "row 2: amount \"2.5\": must be 0 or a positive whole",
        ),
        (
            "1,e,gold,-5",
            "row 2: amount \"-5\": must be 0 or a positive whole",
        ),
        (
            "1,e,gold,1E+15",
            "row 2: amount \"1E+15\": must be 0 or a positive whole",
        ),
        (
            "1,e,gold,5\n\n1,e,gold,6",
            "row 4: player 1 already has e in row 2",
        ),
        ("1,e,gold,5\n2,e,,5", "row 3: item is empty"),
        ("1,e,gold,", "row 2: amount \"\": is empty"),
        (
            "1,s:player-2:a,gold,5",
            "row 2: reward_event_id \"s:player-2:a\": the event id names player 2",
        ),
        ("1,e,gold,5\nTotal,,,5", "row 3: reward_event_id \"\""),
        ("", "the file has no rows"),
    ] {
        let problem = read(format!("{HEADER}\n{rows}\n"));
        assert!(problem.starts_with(expected), "{rows}: {problem}");
    }
}

#[test]
fn a_file_without_a_usable_header_is_refused() {
    for (file, expected) in [
        (
            "player_id,reward_event_id,items,amount\n1,e,a,5",
            "no header row has the column item;",
        ),
        (
            "player_id,reward_event_id,item,amount,Amount\n1,e,a,5,6",
            "row 1: the header names a column twice",
        ),
        ("", "the file is empty"),
    ] {
        assert!(read(file).starts_with(expected), "{file}");
    }
}

#[tokio::test]
async fn nothing_is_paid_while_the_ledger_would_refuse_a_row() {
    let ledger = Ledger::in_memory();
    let event = RewardEventId::parse("e").unwrap();
    let _ = ledger
        .void(2, &event, Reason::new("banned").unwrap())
        .await
        .unwrap();
    let payout = pay(&ledger, "1,e,gold,5\n2,e,gold,5\n3,e,gold,0").await;
    assert_eq!(results(&payout), ["unpaid", "voided", "zero"]);
    assert_eq!(ledger.audit().await.unwrap().claims, 0);
}

#[tokio::test]
async fn a_run_that_loses_its_lease_stops_and_the_next_pays_the_rest() {
    let ledger = Ledger::in_memory();
    let rows = String::from_iter((0..600).map(|player| format!("{player},e,gold,5\n")));
    let options = options(|it| (it.new_items, it.max_new_players) = (vec!["gold".into()], 600));
    let read = || {
        let mut payout = Payout::read(format!("{HEADER}\n{rows}").as_bytes(), &options).unwrap();
        (payout.options.events, payout.options.expect_total) = (vec!["e".into()], Some(3_000));
        payout
    };
    let count = |payout: &Payout, result| results(payout).into_iter().filter(|it| *it == result).count();
    let (mut first, mut overtaken) = (read(), Observed::new(&ledger));
    overtaken.successor = Some(fence(2));
    first.pay_with(&overtaken, Some(&fence(1)), |_| {}).await.unwrap();
    assert_eq!(
        ["applied", "stale-token", "unpaid"].map(|it| count(&first, it)),
        [256, 256, 88]
    );
    let mut second = read();
    second.pay(&ledger, &fence(2), |_| {}).await.unwrap();
    assert_eq!(["replayed", "applied"].map(|it| count(&second, it)), [256, 344]);
    assert_eq!(ledger.audit().await.unwrap().granted, 3_000);
}

#[test]
fn results_contain_no_formula() {
    let mut out = Vec::new();
    let payout = stated("-7,=\"=1+1\",@SUM(A1);+2,5", &PayoutOptions::default());
    payout.write_results(&mut out).unwrap();
    assert_eq!(
        String::from_utf8(out).unwrap().lines().nth(1),
        Some("2,-7,'=1+1,'@SUM(A1);'+2,5,unpaid,,")
    );
}
