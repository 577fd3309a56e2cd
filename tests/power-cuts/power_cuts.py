"""Checks that power cuts on real file systems lose nothing that was acknowledged. Run it as root."""

import argparse
import sys
import time
from pathlib import Path
from random import Random

from backup_scenarios import ExportReplace, Import
from disks import FILE_SYSTEMS
from isolation import isolate
from ledger_scenarios import (
    LedgerFirstStart,
    LedgerRestart,
    LedgerUnderLoad,
    RepairByAudit,
    RepairOfDatabase,
    RepairOfIndex,
)
from load import Lost
from programs import without_syncs
from scenario import Scenario
from store_scenarios import StoreFirstStart, StoreRestart, StoreUnderLoad
from trial import Trial

# Each scenario, and its number of cuts on each file system.
SCENARIOS: dict[str, tuple[type[Scenario], int]] = {
    "ledger-load": (LedgerUnderLoad, 8),
    "ledger-first-start": (LedgerFirstStart, 30),
    "database-repair": (RepairOfDatabase, 15),
    "index-repair": (RepairOfIndex, 15),
    "audit-repair": (RepairByAudit, 15),
    "import": (Import, 12),
    "export": (ExportReplace, 12),
    "store-load": (StoreUnderLoad, 15),
    "store-first-start": (StoreFirstStart, 30),
}
CONTROLS: dict[str, type[Scenario]] = {
    "ledger": LedgerRestart,
    "store": StoreRestart,
    "export": ExportReplace,
}


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=0, help="determines the batches and the cuts")
    parser.add_argument("--scale", type=float, default=1, help="multiplies the number of cuts")
    parser.add_argument("--file-systems", nargs="+", choices=FILE_SYSTEMS, default=list(FILE_SYSTEMS))
    parser.add_argument("--scenarios", nargs="+", choices=SCENARIOS, default=list(SCENARIOS))
    parser.add_argument(
        "--keep", type=Path, default="target/power-cuts", help="gets the images of failed cuts"
    )
    return parser.parse_args()


def control_loses(name: str, file_system: str, seed: int) -> bool:
    trial = Trial(CONTROLS[name](Random(seed)), FILE_SYSTEMS[file_system], without_syncs)
    trial.record()
    [at_the_end] = trial.cuts(1)
    failure = trial.failure_after(at_the_end)
    loses = isinstance(failure, Lost)
    print(f"{'ok  ' if loses else 'FAIL'} {file_system} {name} without syncs: {failure or 'nothing is lost'}")
    return loses


def scenario_survives(name: str, file_system: str, seed: int, scale: float, keep: Path) -> bool:
    began = time.monotonic()
    scenario, cut_count = SCENARIOS[name]
    trial = Trial(scenario(Random(f"{seed} {file_system} {name}")), FILE_SYSTEMS[file_system])
    trial.record()
    cuts = trial.cuts(max(1, round(cut_count * scale)))
    for cut in cuts:
        if failure := trial.failure_after(cut):
            image = keep / f"{file_system}-{name}.img"
            trial.write_image(cut, image)
            print(
                f"FAIL {file_system} {name}, before flush {cut.epoch + 1} of {len(trial.epochs)}: {failure!r}"
            )
            print(f"     {image} is the disk after that cut")
            return False
    seconds = time.monotonic() - began
    print(f"ok   {file_system} {name}: {len(cuts)} cuts among {len(trial.epochs)} flushes, {seconds:.0f} s")
    return True


def main() -> None:
    arguments = parse_arguments()
    keep = arguments.keep.resolve()
    isolate(keep / "work")
    print(f"seed {arguments.seed}")
    results = []
    for file_system in arguments.file_systems:
        for name in CONTROLS:
            results.append(control_loses(name, file_system, arguments.seed))
        for name in arguments.scenarios:
            results.append(scenario_survives(name, file_system, arguments.seed, arguments.scale, keep))
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    sys.exit(0 if all(results) else 1)


if __name__ == "__main__":
    main()
