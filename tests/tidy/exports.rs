//! The roots of the ledger and the store have fixed public modules, and re-export a limited number of names. The items of
//! a module in another file are not counted. Each program calls its library, and the Rust reference names the calls that
//! inspect and revoke leases.

use std::collections::BTreeSet;

use crate::workspace::must_read;

const LEDGER: &str = "reward-ledger/src/lib.rs";
const STORE: &str = "lease-store/src/lib.rs";

/// The `pub use` items of a crate's root, without the keywords and the semicolon.
fn re_exports(root: &str) -> impl Iterator<Item = &str> {
    let rests = root.split("pub use ").skip(1);
    rests.filter_map(|rest| rest.split(';').next())
}

/// The names in the `pub use` items of a crate's root, without its globs.
fn exported(root: &str) -> BTreeSet<&str> {
    let paths = re_exports(root).flat_map(|item| item.split([',', '}']));
    let names = paths.filter_map(|path| path.trim().rsplit([':', '{', ' ']).next());
    names.filter(|name| !["", "*"].contains(name)).collect()
}

/// The globs whose names [`exported`] misses: all except those of a public module that is written in the root.
fn uncounted_globs(root: &str) -> Vec<&str> {
    let is_inline = |module: &str| root.contains(&format!("pub mod {module} {{"));
    re_exports(root)
        .filter(|item| item.contains('*') && !item.strip_suffix("::*").is_some_and(is_inline))
        .collect()
}

fn public_modules(root: &str) -> BTreeSet<&str> {
    let rests = root.split("pub mod ").skip(1);
    rests.filter_map(|rest| rest.split([';', ' ']).next()).collect()
}

#[test]
fn the_ledger_and_the_store_export_no_further_names() {
    for (root, limit) in [(LEDGER, 148), (STORE, 58)] {
        let count = exported(&must_read(root)).len();
        assert!(
            count <= limit,
            "{root} exports {count} names. Raise its limit only for a name that the manual or a public signature needs."
        );
    }
}

#[test]
fn no_glob_hides_names_from_the_count() {
    for root in [LEDGER, STORE] {
        let text = must_read(root);
        let globs = uncounted_globs(&text);
        assert!(
            globs.is_empty(),
            "{root} re-exports {globs:?}. List the names instead."
        );
    }
}

#[test]
fn the_ledger_and_the_store_have_no_further_public_modules() {
    let ledger = "auditing claims command_line delivery history payments payouts reversals service storage testing values";
    let store = "command_line failures listeners peers raft requests runtime settings testing";
    for (root, modules) in [(LEDGER, ledger), (STORE, store)] {
        assert_eq!(
            public_modules(&must_read(root)),
            modules.split(' ').collect::<BTreeSet<_>>(),
            "{root} has other public modules. Add one only if the manual needs it."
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
    let page = must_read("docs/reference/rust-api.md");
    for call in ["`list`", "`list_holders`", "`history`", "`force(", ".watch("] {
        assert!(page.contains(call), "docs/reference/rust-api.md lacks {call}");
    }
}

#[test]
fn groups_and_renames_are_counted() {
    let root = "pub use a::*;\nuse b::Private;\npub use c::{\n    d::{One, Two},\n    E as Three,\n};";
    assert_eq!(exported(root), BTreeSet::from(["One", "Two", "Three"]));
}

#[test]
fn globs_and_public_modules_are_found() {
    let root = "mod a;\npub mod b;\npub use a::*;\npub use b::*;\npub use c::*;\npub mod c {\n    pub use d::{e::*, F};\n}";
    assert_eq!(uncounted_globs(root), ["a::*", "b::*", "d::{e::*, F}"]);
    assert_eq!(public_modules(root), BTreeSet::from(["b", "c"]));
}
