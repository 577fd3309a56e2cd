"""Runs docs/start/tutorial.md in an empty folder, and checks its output, which includes every balance.

Usage: tutorial_page.py      with tutorial, lease-store and reward-ledger on the PATH

The page must show the program and the dependencies of examples/tutorial. A stub for Cargo then runs that
package's binary, so that the dependencies are not built a second time.
"""

import os
import re
import tempfile
from pathlib import Path

import run_page
from cluster import clean_up_on_sigterm

ROOT = Path(__file__).resolve().parents[2]
PAGE = ROOT / "docs/start/tutorial.md"
PACKAGE = ROOT / "examples/tutorial"

# Like Cargo, it replaces itself with the program, so that the page's signal reaches the worker.
CARGO_STUB = """#!/bin/sh
case "$*" in
    build) ;;
    "run -q $3") exec tutorial "$3" ;;
    *) echo "unexpected command: cargo $*" >&2; exit 2 ;;
esac
"""


def dependencies(manifest: str) -> str:
    """Returns the manifest's dependencies and their features, without their sources."""
    _, table = manifest.split("[dependencies]\n")
    return re.sub(r'workspace = true|git = "URL", default-features = false|version = "1"', "", table)


def check_sources() -> None:
    shown = dict(run_page.BLOCK.findall(PAGE.read_text()))
    _, program = (PACKAGE / "src/main.rs").read_text().split("\nuse ", 1)
    if shown["rust"] != f"use {program}":
        raise SystemExit(f"{PAGE} does not show the program of {PACKAGE}")
    if dependencies(shown["toml"]) != dependencies((PACKAGE / "Cargo.toml").read_text()):
        raise SystemExit(f"{PAGE} does not show the dependencies of {PACKAGE}")


def main() -> None:
    clean_up_on_sigterm()
    check_sources()
    with tempfile.TemporaryDirectory() as stubs, tempfile.TemporaryDirectory() as folder:
        cargo = Path(stubs, "cargo")
        cargo.write_text(CARGO_STUB)
        cargo.chmod(0o755)
        os.environ["PATH"] = stubs + os.pathsep + os.environ["PATH"]
        os.chdir(folder)
        run_page.main(PAGE)


if __name__ == "__main__":
    main()
