"""Time limits of scenarios. They need an idle host, so they apply only with LEASE_TEST_CHECK_TIMES=1."""

import contextlib
import os
import time
from collections.abc import Iterator

CHECKS_TIMES = os.environ.get("LEASE_TEST_CHECK_TIMES") == "1"
# For a lease that must be renewed during a scenario. A busy host can delay a renewal by seconds.
RENEWED_TTL_MS = 1000 if CHECKS_TIMES else 4000


@contextlib.contextmanager
def within(limit_s: float, what: str) -> Iterator[None]:
    began = time.monotonic()
    yield
    elapsed_s = time.monotonic() - began
    if CHECKS_TIMES:
        assert elapsed_s <= limit_s, f"{what} took {elapsed_s:.2f} s; the limit is {limit_s} s"
