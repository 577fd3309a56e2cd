//! A directory with the files of two ledgers, or of two times, opens with every claim or is refused.

use std::fs;

use super::{Image, assert_paid, continued, dir_of, image_of, mixed, open, pay, without};
use crate::store::embedded::sled::SledStore;

fn with_accept_loss(image: &Image) -> Image {
    let mut image = image.clone();
    image.insert("accept-loss".into(), Vec::new());
    image
}

/// Checks that two starts are refused with these words, and returns the files that they leave.
fn refused(image: &Image, words: &str) -> Image {
    let dir = dir_of(image);
    for _start in 0..2 {
        let error = SledStore::open(dir.path()).map(drop).unwrap_err();
        assert!(error.to_string().contains(words), "{error}");
    }
    image_of(dir.path())
}

#[tokio::test]
async fn a_newer_index_is_not_discarded_for_an_older_database_and_witness() {
    let older = continued(&Image::new(), 0..2).await;
    // A start without a write leaves an empty journal.
    let newer = continued(&continued(&older, 2..7).await, 0..0).await;
    let restored = mixed(&mixed(&newer, "sled", &older), "witness", &older);
    let no_journal = without(&without(&restored, "journal-0"), "journal-1");
    for image in [restored, no_journal, mixed(&older, "index", &newer)] {
        assert!(refused(&image, "index/ has commit 8") == image);
        assert_paid(dir_of(&with_accept_loss(&image)).path(), 7, "accepted").await;
    }
}

#[tokio::test]
async fn the_runs_of_a_broken_index_still_show_that_the_database_is_older() {
    let older = continued(&Image::new(), 0..20).await;
    let newer = continued(&continued(&older, 20..22).await, 0..0).await;
    let mut image = mixed(&mixed(&newer, "sled", &older), "witness", &older);
    image.retain(|name, _| !name.starts_with("index") || !older.contains_key(name));
    assert!(refused(&image, "it ends at commit 21 of 23") == image);
}

#[tokio::test]
async fn a_copy_of_another_ledger_is_refused_until_it_is_moved_out() {
    let earlier = continued(&Image::new(), 0..2).await;
    let ours = continued(&earlier, 2..5).await;
    let others = [
        continued(&Image::new(), 10..20).await,
        continued(&Image::new(), 10..15).await,
        continued(&Image::new(), 10..11).await,
        continued(&earlier, 10..20).await,
    ];
    for (other, folder) in others
        .iter()
        .flat_map(|other| [(other, "sled"), (other, "index")])
    {
        // The other ledger's witness and journal prove nothing about our copy.
        let opposite = if folder == "sled" { "index" } else { "sled" };
        refused(&mixed(other, opposite, &ours), "are of different ledgers");

        let image = mixed(&ours, folder, other);
        refused(&with_accept_loss(&image), "are of different ledgers");
        let left = refused(&image, "are of different ledgers");
        assert_paid(dir_of(&without(&left, folder)).path(), 5, folder).await;
    }
}

/// A staging ledger that began as a copy has all of our claims, but our witness and journal lack its commits.
#[tokio::test]
async fn a_copy_that_was_continued_elsewhere_is_refused_until_the_operator_decides() {
    let ours = continued(&Image::new(), 0..5).await;
    let staging = continued(&ours, 5..9).await;
    for folder in ["sled", "index"] {
        let left = refused(
            &mixed(&ours, folder, &staging),
            &format!("{folder}/ has commit 10"),
        );
        assert_paid(dir_of(&without(&left, folder)).path(), 5, folder).await;
        assert_paid(dir_of(&with_accept_loss(&left)).path(), 9, folder).await;
    }
    let image = mixed(&ours, "sled", &staging);
    for missing in [&["index"][..], &["witness"], &["journal-0", "journal-1"]] {
        let image = missing
            .iter()
            .fold(image.clone(), |image, name| without(&image, name));
        refused(&image, "sled/ has commit 10");
    }
    refused(&mixed(&image, "index", &staging), "index/ has commit 10");
}

#[tokio::test]
async fn a_killed_ledger_is_not_repaired_from_the_index_and_journal_of_another() {
    let mut images = Vec::new();
    for quests in [0..3, 10..20] {
        let dir = dir_of(&continued(&Image::new(), quests.clone()).await);
        let ledger = open(dir.path());
        pay(&ledger, quests.end..quests.end + 1).await;
        images.push(image_of(dir.path()));
    }
    refused(&mixed(&images[1], "sled", &images[0]), "are of different ledgers");
}

#[tokio::test]
async fn older_copies_are_refused_beside_a_newer_journal() {
    let older = continued(&Image::new(), 0..2).await;
    let newer = continued(&continued(&older, 2..4).await, 4..7).await;
    let image = mixed(&mixed(&older, "journal-0", &newer), "journal-1", &newer);
    for image in [without(&image, "index"), image] {
        refused(
            &image,
            "the journal has commit 8, but the database ends at commit 3",
        );
    }
}

#[tokio::test]
async fn a_killed_ledger_is_refused_with_the_journal_and_witness_of_its_previous_run() {
    let previous = continued(&Image::new(), 0..2).await;
    let dir = dir_of(&previous);
    let ledger = open(dir.path());
    pay(&ledger, 2..6).await;
    let outdated = ["witness", "journal-0", "journal-1"].into_iter();
    let image = outdated.fold(image_of(dir.path()), |image, name| mixed(&image, name, &previous));
    refused(&image, "is not from the same time as the database");
}

#[tokio::test]
async fn the_journal_of_a_copy_that_was_continued_elsewhere_repairs_nothing() {
    let closed = continued(&Image::new(), 0..2).await;
    let staging = continued(&closed, 10..20).await;
    let dir = dir_of(&closed);
    let ledger = open(dir.path());
    pay(&ledger, 2..5).await;
    for ours in [closed, image_of(dir.path())] {
        let image = mixed(&mixed(&ours, "journal-0", &staging), "journal-1", &staging);
        refused(&image, "the journal has commit 13, but the other files end");
    }
}

#[tokio::test]
async fn an_older_witness_alone_refuses_nothing() {
    let older = continued(&Image::new(), 0..2).await;
    let newer = continued(&older, 2..7).await;
    let idle = continued(&newer, 0..0).await;
    for image in [
        mixed(&idle, "witness", &older),
        without(&mixed(&newer, "witness", &older), "index"),
    ] {
        assert_paid(dir_of(&image).path(), 7, "an older witness").await;
    }
}

#[tokio::test]
async fn accepting_a_loss_never_opens_an_empty_ledger() {
    let closed = continued(&Image::new(), 0..3).await;
    let neither_copy = without(&without(&closed, "sled"), "index");
    let dir = tempfile::tempdir().unwrap();
    let ledger = open(dir.path());
    pay(&ledger, 0..3).await;
    let no_journal = without(&image_of(dir.path()), "journal-0");
    for image in [neither_copy, no_journal] {
        let dir = dir_of(&with_accept_loss(&image));
        let error = SledStore::open(dir.path()).map(drop).unwrap_err();
        assert!(error.to_string().contains("nothing of the ledger"), "{error}");
        fs::remove_file(dir.path().join("accept-loss")).unwrap();
        assert!(image_of(dir.path()) == image);
    }
}
