//! Chooses the data directory when a service definition and the operator's settings both name one.

use std::path::{Path, PathBuf};

use anyhow::{Result, bail};
use lease_store::raft::data_dir::DataDir;

use crate::settings::Settings;

const VARIABLE: &str = "LEASE_STORE_DATA_DIR";

/// Applies `--default-data-dir` to the merged settings, and checks the directories that they override.
pub(crate) fn choose(
    settings: &mut Settings,
    in_file: Option<&Path>,
    default: Option<PathBuf>,
) -> Result<()> {
    if settings.memory == Some(true) {
        return Ok(());
    }
    let Some(chosen) = &settings.data_dir else {
        settings.data_dir = default;
        return Ok(());
    };
    let file = "data-dir in the configuration file";
    if in_file == Some(chosen) {
        check_override((chosen, file), (default.as_deref(), "the service's default"))
    } else if std::env::var_os(VARIABLE).is_some_and(|value| value == chosen.as_os_str()) {
        check_override((chosen, VARIABLE), (in_file, file))
    } else {
        Ok(())
    }
}

/// An empty store grants at once, so it must not replace an existing one by accident.
fn check_override(
    (chosen, source): (&Path, &str),
    (other, other_source): (Option<&Path>, &str),
) -> Result<()> {
    let is_another_store =
        |other: &&Path| DataDir::exists(other) && other.canonicalize().ok() != chosen.canonicalize().ok();
    let Some(other) = other.filter(is_another_store) else {
        return Ok(());
    };
    let conflict = format!(
        "{source} selects {}, and overrides {other_source}, {}, which holds a store",
        chosen.display(),
        other.display()
    );
    if !DataDir::exists(chosen) {
        bail!(
            "refusing to create an empty store: {conflict}. Remove {source} to use that store, or move it away"
        );
    }
    tracing::warn!("{conflict}");
    Ok(())
}
