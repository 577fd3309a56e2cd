#!/usr/bin/env python3
"""Compares the speed, memory and disk use of a large sled ledger with those of release 0.5.0 or later."""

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

[dependencies]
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
    rate: float
    p999_ms: float


@dataclass
class Subject:
    """A build of the probe, and the size of its ledger."""

    home: Path
    claims: int

    @property
    def ledger(self) -> Path:
        return self.home / f"ledger-{self.claims}"

    def probe(self, command: str, ledger: Path, callers: int = 0, seconds: int = 0) -> Cost:
        os.sync()
        arguments = map(str, [self.home / "probe", command, ledger, self.claims, callers, seconds])
        return Cost(**json.loads(subprocess.check_output(list(arguments))))

    def run(self, command: str, callers: int, seconds: int) -> Cost:
        """Uses a copy, because sled replays its whole log only at the first start."""
        with tempfile.TemporaryDirectory(dir=self.home) as scratch:
            if self.claims:
                shutil.copytree(self.ledger, scratch, dirs_exist_ok=True)
            return self.probe(command, Path(scratch), callers, seconds)

    def upgrade(self, older: "Subject") -> Cost:
        """Opens a copy of an earlier release's ledger."""
        with tempfile.TemporaryDirectory(dir=self.home) as scratch:
            shutil.copytree(older.ledger, scratch, dirs_exist_ok=True)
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
    """Builds home/probe against a source tree."""
    shutil.rmtree(home, ignore_errors=True)
    home.mkdir(parents=True)
    (home / "Cargo.toml").write_text(MANIFEST.format(source=HERE / "probe.rs", tree=tree))
    shutil.copy(tree / "Cargo.lock", home)
    target = ROOT / "target"
    subprocess.run(["cargo", "build", "--release", "--target-dir", str(target)], cwd=home, check=True)
    shutil.copy(target / "release/probe", home)


def fill(subject: Subject, command: str) -> None:
    if not subject.ledger.exists():
        print(subject.ledger, subject.probe(command, subject.ledger), file=sys.stderr)


def report(what: str, costs: list[list[Cost]], figure: str) -> float:
    """Prints and returns the median of the rounds' ratios."""
    ours, theirs = ([float(getattr(cost, figure)) for cost in side] for side in costs)
    ratios = [one / other for one, other in zip(ours, theirs, strict=True)]
    spread, medians = f"{min(ratios):.2f} to {max(ratios):.2f}", f"{median(ours):.1f} / {median(theirs):.1f}"
    print(f"| {what} | {median(ratios):.2f} | {spread} | {medians} |", flush=True)
    return median(ratios)


def compare(subjects: list[Subject], rounds: Rounds) -> bool:
    """Returns whether this tree is within the tolerances."""
    empty = [Subject(subject.home, 0) for subject in subjects]
    slowdowns = []
    for callers in (1, 64):
        costs = rounds.run(empty, "new", callers)
        slowdowns.append(1 / report(f"Grants per second, callers: {callers}", costs, "rate"))
        report("Their p99.9, in ms", costs, "p999_ms")
    opened = rounds.run(subjects, "open")
    slowdowns.append(report("Opening, in s", opened, "seconds"))
    memory = report("Its peak MiB", opened, "peak_mib")
    slowdowns.append(report("Audit, in s", Rounds(1, 0).run(subjects, "audit"), "seconds"))
    ours, theirs = (subject.bytes_per_claim() for subject in subjects)
    print(f"| Bytes per claim | {ours / theirs:.2f} | | {ours:.0f} / {theirs:.0f} |")
    for task in ("audit", "export"):
        print(f"| An {task} with 8 callers | | | {subjects[0].run(task, 8, 0)} |", flush=True)
    print(f"| Opening the release's ledger | | | {subjects[0].upgrade(subjects[1])} |", flush=True)
    return max(slowdowns) <= RATIO and max(memory, ours / theirs) <= SIZE


def compare_sizes(large: Subject, small: Subject, rounds: Rounds) -> None:
    """Compares a large ledger with one that has only enough players for some to return."""
    print(f"| Opening {large.claims:,} claims | | | {large.run('open', 0, 0)} |")
    print(f"| Bytes per claim | | | {large.bytes_per_claim():.0f} |")
    for players in ("new", "returning"):
        costs = rounds.run([large, small], players, 64)
        report(f"Grants per second to {players} players, large / small", costs, "rate")
        report("Their peak MiB", costs, "peak_mib")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    source = parser.add_mutually_exclusive_group(required=True)
    source.add_argument("--release", type=Path, help="source tree of the earlier release")
    source.add_argument("--reuse", action="store_true", help="use the programs and ledgers of the last run")
    parser.add_argument("--dir", type=Path, default=ROOT / "target/tmp/sled", help="directory for both")
    parser.add_argument("--claims", type=int, default=1_000_000)
    parser.add_argument("--large", type=int, help="also measure this tree with this many claims")
    parser.add_argument("--fenced", action="store_true", help="fill with fenced claims that have long ids")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=5, help="length of a round of grants")
    options = parser.parse_args()
    if min(options.claims, options.rounds, options.seconds) < 1:
        parser.error("--claims, --rounds and --seconds must be positive")

    current, release = (options.dir.resolve() / name for name in ("current", "release"))
    if options.release:
        build(release, options.release.resolve())
        build(current, ROOT)
    subjects = [Subject(current, options.claims), Subject(release, options.claims)]
    sizes = [Subject(current, options.large), Subject(current, 10_000)] if options.large else []
    for subject in subjects + sizes:
        fill(subject, "fill-fenced" if options.fenced else "fill")

    rounds = Rounds(options.rounds, options.seconds)
    print("| Figure | Ratio | Range | This tree / the release |\n|---|--:|---|---|")
    holds = compare(subjects, rounds)
    if sizes:
        compare_sizes(sizes[0], sizes[1], rounds)
    return 0 if holds else 1


if __name__ == "__main__":
    sys.exit(main())
