//! Ids in a sheet that resemble a number or each other.

use crate::archive::fails;
use crate::done;
use crate::program::run;
use crate::sheets::{on_stores_and_service, pay};

fn rows_of(players: &str) -> String {
    String::from_iter(players.split(' ').map(|player| format!("{player},s34,gold,5\n")))
}

#[test]
fn hexadecimal_players_are_paid_and_rounded_ones_are_refused() {
    for players in [
        "9f3ab2c1 4821e307 0b77d1aa",
        "48213e07 1e000005 00000e12 4821e30 9f3ab2c1",
        "123456789E12 9F3AB2C10B77",
        "1e4 1e5 1ea",
        "4821e307",
        "'12E15 =\"13E15\" 42",
    ] {
        let count = players.split(' ').count();
        done(
            &pay("memory:", "", &rows_of(players)),
            &format!("applied: {} gold", 5 * count),
        );
    }
    for players in ["8E16 76561198000000001", "8E16 9f3ab2c1", "76561198e9 12E15"] {
        fails(&pay("memory:", "", &rows_of(players)), 1, "was rounded");
        done(
            &pay("memory:", "--allow-suspect-cells", &rows_of(players)),
            "applied: 10 gold",
        );
    }
    for rounded in ["4.82E+10", "4.821E10", "482E+010", "48210E-5", "\"4,82E+10\""] {
        let rows = rows_of(&format!("9f3ab2c1 {rounded}"));
        fails(&pay("memory:", "--allow-suspect-cells", &rows), 1, "was rounded");
    }
}

#[test]
fn two_spellings_of_one_reward_in_a_sheet_are_suspect() {
    for (first, second) in [
        ("1,season-34-rank", "1,Season-34-rank"),
        ("1,season-34-rank", "1,season_34_rank."),
        ("1,été-34", "1,ÉTÉ-34"),
        ("1,сезон-34", "1,Сезон-34"),
        ("D5A3F0C19B7E2468,rank", "d5a3f0c19b7e2468,RANK"),
        ("9f3ab2c1,rank", "9F3AB2C1,rank"),
    ] {
        let rows = format!("{first},gold,5\n2,other,gold,1\n{second},gold,6");
        let exit = pay("memory:", "", &rows);
        for text in [
            "row 4: ",
            "in row 2, and both rows would be paid",
            "--allow-suspect-cells",
        ] {
            fails(&exit, 1, text);
        }
        done(
            &pay("memory:", "--allow-suspect-cells", &rows),
            "applied: 12 gold",
        );
    }
    let distinct = "1,rank-1-23,gold,5\n1,rank-12-3,gold,5\n2,Rank-1-23,gold,5\naB3x,a,gold,5\nAb3x,a,gold,5";
    done(&pay("memory:", "", distinct), "applied: 25 gold");
}

#[tokio::test]
async fn a_paid_row_is_not_paid_again_under_another_spelling() {
    on_stores_and_service(|store| {
        done(
            &pay(store, "", "1,season-34,gold,5\n2,season-34,gold,5"),
            "applied: 10",
        );
        let new_rows = String::from_iter((3..400).map(|player| format!("{player},season-34,gold,5\n")));
        let exit = pay(store, "", &format!("{new_rows}1,Season-34,gold,5"));
        fails(&exit, 3, "which paid \"season-34\" to player 1");
        done(&run(store, &["audit"]), "2 claims");
        done(
            &pay(store, "--allow-suspect-cells", "1,Season-34,gold,5"),
            "applied: 5",
        );
        done(
            &run(store, &["reverse", "--player", "2", "--reason", "misspelled"]),
            "reversed",
        );
        done(&pay(store, "", "2,Season-34,gold,5"), "applied: 5");
    })
    .await;
}
