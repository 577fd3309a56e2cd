#!/usr/bin/env python3
"""Compares the time to open a large sled ledger, and its memory, with those of an earlier release."""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path
from statistics import median

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
# The tolerances of ../src/limit.rs.
RATIO = 1.25
SIZE = 1.1

MANIFEST = """
[package]
name = "probe"
edition = "2024"

[[bin]]
name = "probe"
path = "{source}"

[features]
balances = []

[dependencies]
lease-core.path = "{tree}/lease-core"
reward-ledger = {{ path = "{tree}/reward-ledger", default-features = false, features = ["sled"] }}
tokio = "1"

[profile.release]
opt-level = 2
package."*".codegen-units = 1

[workspace]
"""


@dataclass
class Cost:
    seconds: float
    peak_mib: int


def build(home: Path, tree: Path) -> None:
    """Builds home/probe against a source tree, with balances if the tree has them."""
    home.mkdir(parents=True, exist_ok=True)
    (home / "Cargo.toml").write_text(MANIFEST.format(source=HERE / "probe.rs", tree=tree))
    shutil.copy(tree / "Cargo.lock", home)
    target = ROOT / "target"
    features = ["--features", "balances"] if (tree / "reward-ledger/src/rewards").is_dir() else []
    subprocess.run(
        ["cargo", "build", "--release", "--target-dir", str(target), *features], cwd=home, check=True
    )
    shutil.copy(target / "release/probe", home)


def probe(home: Path, command: str, ledger: Path, claims: int) -> str:
    return subprocess.check_output([home / "probe", command, ledger, str(claims)], text=True)


def fill(home: Path, claims: int) -> None:
    shutil.rmtree(home / "ledger", ignore_errors=True)
    (home / "fill.json").write_text(probe(home, "fill", home / "ledger", claims))


def open_copy(home: Path, claims: int) -> Cost:
    """Uses a copy, because sled replays its whole log only at the first start."""
    with tempfile.TemporaryDirectory(dir=home) as scratch:
        shutil.copytree(home / "ledger", scratch, dirs_exist_ok=True)
        os.sync()
        return Cost(**json.loads(probe(home, "open", Path(scratch), claims)))


def read_balance_us(home: Path, claims: int) -> float:
    with tempfile.TemporaryDirectory(dir=home) as scratch:
        return Cost(**json.loads(probe(home, "read", Path(scratch), claims))).seconds * 1e6


def report(what: str, ours: list[float], theirs: list[float], limit: float) -> bool:
    """Prints the median of the rounds' ratios, and returns whether it is within the limit."""
    ratio = median(one / other for one, other in zip(ours, theirs, strict=True))
    verdict = "" if ratio <= limit else f", **above {limit}**"
    print(f"| {what} | {ratio:.2f}{verdict} | {median(ours):.1f} / {median(theirs):.1f} |", flush=True)
    return ratio <= limit


def compare(homes: list[Path], claims: int, rounds: int) -> bool:
    opened: dict[Path, list[Cost]] = {home: [] for home in homes}
    for number in range(rounds):
        for home in reversed(homes) if number % 2 else homes:
            opened[home].append(open_copy(home, claims))
    ours, theirs = opened.values()
    our_fill, their_fill = (Cost(**json.loads((home / "fill.json").read_text())) for home in homes)

    print(f"| {claims:,} claims | Ratio | This tree / the release |\n|---|--:|---|")
    verdicts = [
        report("Opening, in s", [it.seconds for it in ours], [it.seconds for it in theirs], RATIO),
        report("Peak MiB after opening", [it.peak_mib for it in ours], [it.peak_mib for it in theirs], SIZE),
        report("Peak MiB while filling", [our_fill.peak_mib], [their_fill.peak_mib], SIZE),
    ]
    return all(verdicts)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    source = parser.add_mutually_exclusive_group(required=True)
    source.add_argument("--release", type=Path, help="source tree of the earlier release")
    source.add_argument("--reuse", action="store_true", help="use the programs and ledgers of the last run")
    parser.add_argument("--dir", type=Path, default=ROOT / "target/tmp/opening", help="directory for both")
    parser.add_argument("--claims", type=int, default=1_000_000)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    if min(options.claims, options.rounds) < 1:
        parser.error("--claims and --rounds must be positive")

    current, release = (options.dir.resolve() / name for name in ("current", "release"))
    if options.release:
        for home, tree in [(release, options.release.resolve()), (current, ROOT)]:
            build(home, tree)
            fill(home, options.claims)
    holds = compare([current, release], options.claims, options.rounds)
    few, many = (read_balance_us(current, claims) for claims in (10, 100_000))
    print(f"\nReading a balance: {few:.1f} us after 10 claims of the player, {many:.1f} us after 100,000.")
    return 0 if holds else 1


if __name__ == "__main__":
    sys.exit(main())
