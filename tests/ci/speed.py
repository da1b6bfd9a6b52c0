#!/usr/bin/env python3
"""Print how fast a core of this machine is, in percent of a reference.

Machines that run CI differ by a factor of two or more. So the record has each cost as it would be
on the reference, and a slow machine takes fewer tests.
"""

import time
import timeit
import zlib

SAMPLE = " ".join(str(n * n) for n in range(100000)).encode()
REFERENCE_SECONDS = 0.1  # to compress the sample


def speed():
    """Of the reference: 1."""
    tries = timeit.repeat(lambda: zlib.compress(SAMPLE), timer=time.process_time, number=1)
    return REFERENCE_SECONDS / min(tries)


if __name__ == "__main__":
    print(round(100 * speed()))
