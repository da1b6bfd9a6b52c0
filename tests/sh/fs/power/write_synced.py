"""write_synced.py FILE WAY [FILE WAY...]: create each FILE with its name as its content, and make
that durable in one WAY only. `directory` syncs just the name, and `none` nothing."""
import os
import sys

OPEN_FLAGS = {"O_SYNC": os.O_SYNC, "O_DSYNC": os.O_DSYNC}
WRITE_FLAGS = {"RWF_SYNC": os.RWF_SYNC, "RWF_DSYNC": os.RWF_DSYNC}

for path, way in zip(sys.argv[1::2], sys.argv[2::2]):
    directory, name = os.path.split(path)
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | OPEN_FLAGS.get(way, 0))
    os.pwritev(fd, [name.encode()], 0, WRITE_FLAGS.get(way, 0))
    if way == "fsync":
        os.fsync(fd)
    elif way == "fdatasync":
        os.fdatasync(fd)
    elif way == "directory":
        os.fsync(os.open(directory, os.O_RDONLY))
    elif way not in ("none", *OPEN_FLAGS, *WRITE_FLAGS):
        sys.exit(f"there is no way {way}")
