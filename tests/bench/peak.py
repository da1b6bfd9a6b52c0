"""peak.py MOUNT_PID OUTPUT COMMAND...: run a command, and print its seconds and its peak MiB.

That is the peak of the process itself, without its children, plus what the mount has grown by.
Prints nothing if the command fails.
"""

import re
import subprocess
import sys
import time


def peak_mib(pid):
    """0 once the process has ended."""
    with open(f"/proc/{pid}/status", encoding="utf-8") as status:
        found = re.search(r"VmHWM:\s*(\d+)", status.read())
    return int(found[1]) / 1024 if found else 0


mount, own = sys.argv[1], 0
with open(f"/proc/{mount}/clear_refs", "w", encoding="ascii") as reset:
    reset.write("5")  # the peak begins anew, at what is resident now
before, start = peak_mib(mount), time.monotonic()
with open(sys.argv[2], "wb") as out, subprocess.Popen(sys.argv[3:], stdout=out, stderr=out) as run:
    while run.poll() is None:
        own = max(own, peak_mib(run.pid))
        time.sleep(0.005)
if run.returncode == 0:
    print(time.monotonic() - start, own + max(0, peak_mib(mount) - before))
