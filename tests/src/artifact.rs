//! What the tests start: built once for each run by cargo itself, so that it is never an old one.
//!
//! Cargo hands a test the path of a binary of its own package only, and the server's is another one.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use serde::Deserialize;

/// Built together, with the features that they are shipped with. One by one, each would have its dependencies built anew
/// with other features. `build_programs` of `scripts/sections.sh` shares this build.
const PACKAGES: [&str; 4] = ["lease-store", "fence-client", "reward-ledger", "faults"];

/// The server binary `lease-store`, of the profile of this test.
#[must_use]
pub fn server_binary() -> &'static Path {
    file("lease-store")
}

/// The ledger's binary `reward-ledger`, of the profile of this test.
#[must_use]
pub fn ledger_binary() -> &'static Path {
    file("reward-ledger")
}

/// The command line `fence`, of the profile of this test.
#[must_use]
pub fn fence_binary() -> &'static Path {
    file("fence")
}

/// The library of `tests/faults`, to be loaded before libc.
#[must_use]
pub fn fault_library() -> &'static Path {
    file("faults")
}

fn file(target: &str) -> &'static Path {
    static BUILT: OnceLock<Result<Vec<Artifact>, String>> = OnceLock::new();
    let built = BUILT.get_or_init(build).as_ref();
    let built = built.unwrap_or_else(|why| panic!("harness: cargo build of {PACKAGES:?}: {why}"));
    let artifact = built.iter().find(|artifact| artifact.target.name == target);
    let file = artifact.and_then(|artifact| artifact.filenames.first());
    file.unwrap_or_else(|| panic!("harness: cargo names no file of {target}"))
}

/// A line of `cargo build --message-format json` that names files.
#[derive(Debug, Deserialize)]
struct Artifact {
    target: Target,
    filenames: Vec<PathBuf>,
}

#[derive(Debug, Deserialize)]
struct Target {
    name: String,
}

/// Builds, with the target directory and flags that cargo itself is told by the environment.
fn build() -> Result<Vec<Artifact>, String> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = Command::new(cargo);
    command
        .args([
            "build",
            "--quiet",
            "--locked",
            "--message-format=json-render-diagnostics",
        ])
        .args(PACKAGES.map(|package| format!("--package={package}")))
        .args((!cfg!(debug_assertions)).then_some("--release"))
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .stdin(Stdio::null());
    // What cargo told this test about its package: the build script of ring would take it for a change.
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            command.env_remove(&name);
        }
    }
    let built = command.output().map_err(|error| error.to_string())?;
    if !built.status.success() {
        return Err(String::from_utf8_lossy(&built.stderr).into_owned());
    }
    let text = String::from_utf8_lossy(&built.stdout);
    Ok(text
        .lines()
        .filter_map(|line| serde_json::from_str(line).ok())
        .collect())
}
