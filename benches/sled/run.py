#!/usr/bin/env python3
"""Measures a large sled ledger, against SQLite and optionally against an earlier release."""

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

ROOT = Path(__file__).resolve().parents[2]
# The tolerances of ../src/limit.rs.
RATIO = 1.25
SIZE = 1.1

MANIFEST = """
[package]
name = "probe"
edition = "2024"

[[bin]]
name = "probe"
path = "{tree}/benches/sled/probe.rs"

[dependencies]
rusqlite = {{ version = "0.38", features = ["bundled"] }}
tokio = "1"

[dependencies.reward-ledger]
path = "{tree}/reward-ledger"
default-features = false
features = ["sled", "test-util"]

[profile.release]
opt-level = 2
package."*".codegen-units = 1

[workspace]
"""


@dataclass
class Cost:
    seconds: float
    peak_mib: int
    rate: float
    p999_ms: float


@dataclass
class Subject:
    """A build of the probe, the number of claims in its ledger, and the command that writes them."""

    home: Path
    claims: int
    filler: str = "fill"

    @property
    def ledger(self) -> Path:
        return self.home / f"{self.filler}-{self.claims}"

    def probe(self, command: str, ledger: Path, callers: int = 0, seconds: int = 0) -> Cost:
        os.sync()
        arguments = map(str, [self.home / "probe", command, ledger, self.claims, callers, seconds])
        return Cost(**json.loads(subprocess.check_output(list(arguments))))

    def fill(self) -> None:
        if self.claims and not self.ledger.exists():
            print(self.ledger, self.probe(self.filler, self.ledger), file=sys.stderr)

    def run(self, command: str, callers: int, seconds: int) -> Cost:
        """Uses a copy, because sled replays its whole log only at the first start."""
        self.fill()
        if self.filler == "fill-sqlite":
            command += "-sqlite"
        with tempfile.TemporaryDirectory(dir=self.home) as scratch:
            copy = Path(scratch, "ledger")
            if self.claims:
                shutil.copytree(self.ledger, copy)
            return self.probe(command, copy, callers, seconds)

    def open_copy(self, source: "Subject", without: str | None = None) -> Cost:
        """Opens a copy of a subject's ledger, which may lack one folder."""
        with tempfile.TemporaryDirectory(dir=self.home) as scratch:
            shutil.copytree(source.ledger, scratch, dirs_exist_ok=True)
            if without:
                shutil.rmtree(Path(scratch, without))
            return self.probe("open", Path(scratch))

    def bytes_per_claim(self) -> float:
        return sum(path.stat().st_size for path in self.ledger.rglob("*")) / self.claims


@dataclass
class Rounds:
    count: int
    seconds: int

    def run(self, subjects: list[Subject], command: str, callers: int = 0) -> list[list[Cost]]:
        """Returns each subject's costs. The order alternates."""
        results: list[tuple[Subject, list[Cost]]] = [(subject, []) for subject in subjects]
        for number in range(self.count):
            for subject, costs in reversed(results) if number % 2 else results:
                costs.append(subject.run(command, callers, self.seconds))
        return [costs for _, costs in results]


def build(home: Path, tree: Path) -> None:
    """Builds a source tree's own probe as home/probe, because the names that it imports differ by release."""
    shutil.rmtree(home, ignore_errors=True)
    home.mkdir(parents=True)
    (home / "Cargo.toml").write_text(MANIFEST.format(tree=tree))
    shutil.copy(tree / "Cargo.lock", home)
    target = ROOT / "target"
    subprocess.run(["cargo", "build", "--release", "--target-dir", str(target)], cwd=home, check=True)
    shutil.copy(target / "release/probe", home)


def report(what: str, figures: list[list[float]]) -> float:
    """Prints the medians of one or two subjects' rounds, and returns the median of their ratios, or 1."""
    medians = " / ".join(f"{median(side):.2f}" for side in figures)
    if len(figures) == 1:
        print(f"| {what} | | | {medians} |", flush=True)
        return 1
    ratios = [one / other for one, other in zip(*figures, strict=True)]
    spread = f"{min(ratios):.2f} to {max(ratios):.2f}"
    print(f"| {what} | {median(ratios):.2f} | {spread} | {medians} |", flush=True)
    return float(median(ratios))


def pick(costs: list[list[Cost]], figure: str) -> list[list[float]]:
    return [[float(getattr(cost, figure)) for cost in side] for side in costs]


def compare_with_sqlite(home: Path, claims: int, rounds: Rounds) -> None:
    subjects = [Subject(home, claims, "fill-purchases"), Subject(home, claims, "fill-sqlite")]
    for callers in (1, 64):
        costs = rounds.run(subjects, "mix", callers)
        report(f"A game's calls per second, ledger / SQLite, callers: {callers}", pick(costs, "rate"))
        report("Their p99.9, in ms", pick(costs, "p999_ms"))


def measure(homes: list[Path], claims: int, rounds: Rounds) -> bool:
    """Returns whether this tree is within the tolerances of the release, if there is one."""
    slowdowns, sizes = [], []
    for callers in (1, 64):
        costs = rounds.run([Subject(home, 0) for home in homes], "new", callers)
        slowdowns.append(
            1 / report(f"Grants per second on a new ledger, callers: {callers}", pick(costs, "rate"))
        )
        report("Their p99.9, in ms", pick(costs, "p999_ms"))
    for kind in ("grants", "purchases"):
        subjects = [Subject(home, claims, f"fill-{kind}") for home in homes]
        opened = rounds.run(subjects, "open")
        slowdowns.append(report(f"Opening a ledger of {kind}, in s", pick(opened, "seconds")))
        sizes.append(report("Its peak MiB", pick(opened, "peak_mib")))
        sizes.append(report("Its bytes per claim", [[subject.bytes_per_claim()] for subject in subjects]))
    slowdowns.append(
        report("Auditing the purchases, in s", pick(Rounds(1, 0).run(subjects, "audit"), "seconds"))
    )
    print(f"| An export with 8 callers | | | {subjects[0].run('export', 8, 0)} |", flush=True)
    for part in ("sled", "index"):
        print(f"| Repairing {part}/ | | | {subjects[0].open_copy(subjects[0], without=part)} |", flush=True)
    for older in subjects[1:]:
        print(f"| Opening the release's ledger | | | {subjects[0].open_copy(older)} |", flush=True)
    return max(slowdowns) <= RATIO and max(sizes) <= SIZE


def compare_sizes(large: Subject, small: Subject, rounds: Rounds) -> None:
    """Compares a large ledger with one that has only enough players for some to return."""
    print(f"| Opening {large.claims:,} claims | | | {large.run('open', 0, 0)} |")
    print(f"| Bytes per claim | | | {large.bytes_per_claim():.0f} |")
    for players in ("new", "returning"):
        costs = rounds.run([large, small], players, 64)
        report(f"Grants per second to {players} players, large / small", pick(costs, "rate"))
        report("Their peak MiB", pick(costs, "peak_mib"))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    source = parser.add_mutually_exclusive_group()
    source.add_argument("--release", type=Path, help="source tree of an earlier release, 0.8.0 or later")
    source.add_argument("--reuse", action="store_true", help="use the programs and ledgers of the last run")
    parser.add_argument(
        "--dir", type=Path, default=ROOT / "target/tmp/sled", help="directory for the programs and ledgers"
    )
    parser.add_argument("--claims", type=int, default=1_000_000)
    parser.add_argument("--large", type=int, help="also measure this tree with this many claims")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=5, help="length of a round of grants")
    options = parser.parse_args()
    if min(options.rounds, options.seconds) < 1 or options.claims < 10_000:
        parser.error("--rounds and --seconds must be positive, and --claims at least 10000")

    current, release = (options.dir.resolve() / name for name in ("current", "release"))
    if not options.reuse:
        shutil.rmtree(release, ignore_errors=True)
        build(current, ROOT)
    if options.release:
        build(release, options.release.resolve())

    rounds = Rounds(options.rounds, options.seconds)
    print("| Figure | Ratio | Range | This tree / the other |\n|---|--:|---|---|")
    holds = measure([home for home in (current, release) if home.exists()], options.claims, rounds)
    compare_with_sqlite(current, options.claims, rounds)
    if options.large:
        compare_sizes(Subject(current, options.large), Subject(current, 10_000), rounds)
    return 0 if holds else 1


if __name__ == "__main__":
    sys.exit(main())
