//! Event ids in a sheet that resemble each other.

use super::sheets::{on_stores_and_service, pay};
use crate::done;
use crate::export::import::fails;
use crate::program::run;

#[test]
fn two_spellings_of_one_reward_in_a_sheet_are_suspect() {
    for (first, second) in [
        ("1,season-34-rank", "1,Season-34-rank"),
        ("1,season-34-rank", "1,season_34_rank."),
        ("1,été-34", "1,ÉTÉ-34"),
        ("1,сезон-34", "1,Сезон-34"),
        ("D5A3F0C19B7E2468,rank", "d5a3f0c19b7e2468,RANK"),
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
