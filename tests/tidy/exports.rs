//! The libraries keep a small surface, and the manual shows it.

use std::collections::BTreeSet;

use crate::workspace::must_read;

/// The names in the `pub use` items of a crate's root, without its globs.
fn exported(root: &str) -> BTreeSet<&str> {
    let items = root
        .split("pub use ")
        .skip(1)
        .filter_map(|rest| rest.split(';').next());
    let paths = items.flat_map(|item| item.split([',', '}']));
    let names = paths.filter_map(|path| path.trim().rsplit([':', '{', ' ']).next());
    names.filter(|name| !["", "*"].contains(name)).collect()
}

#[test]
fn the_ledger_and_the_store_export_no_further_names() {
    for (root, limit) in [("reward-ledger/src/lib.rs", 146), ("lease-store/src/lib.rs", 58)] {
        let count = exported(&must_read(root)).len();
        assert!(
            count <= limit,
            "{root} exports {count} names. Raise its limit only for a name that the manual or a public signature needs."
        );
    }
}

#[test]
fn each_program_is_one_call_of_its_library() {
    for program in ["lease-store", "reward-ledger"] {
        let main = must_read(&format!("{program}/src/bin/{program}/main.rs"));
        assert!(main.contains("::command_line::run()"), "{program}");
    }
}

#[test]
fn the_rust_reference_shows_how_to_inspect_and_revoke_leases() {
    let page = must_read("docs/reference/rust.md");
    for call in ["`list`", "`list_holders`", "`history`", "`force(", ".watch("] {
        assert!(page.contains(call), "docs/reference/rust.md lacks {call}");
    }
}

#[test]
fn groups_and_renames_are_counted() {
    let root = "pub use a::*;\nuse b::Private;\npub use c::{\n    d::{One, Two},\n    E as Three,\n};";
    assert_eq!(exported(root), BTreeSet::from(["One", "Two", "Three"]));
}
