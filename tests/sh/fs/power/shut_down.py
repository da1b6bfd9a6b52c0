"""shut_down.py DIR IMAGE: stop the ext4 on DIR at once, so that all that isn't durable is lost.

On any other filesystem that would be a disaster. So the very descriptor that gets the request must
belong to a loop device whose file is IMAGE.
"""
import fcntl
import os
import struct
import sys

EXT4_IOC_SHUTDOWN = 0x8004587D
EXT4_GOING_FLAGS_NOLOGFLUSH = 2


def is_on_image(fd, image):
    device = os.fstat(fd).st_dev
    try:
        with open(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/loop/backing_file") as f:
            return os.path.samefile(f.read().rstrip("\n"), image)
    except FileNotFoundError:
        return False


def main(directory, image):
    fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    if not is_on_image(fd, image):
        sys.exit(f"{directory} isn't a mount of {image}, so it is left alone")
    fcntl.ioctl(fd, EXT4_IOC_SHUTDOWN, struct.pack("I", EXT4_GOING_FLAGS_NOLOGFLUSH))


main(*sys.argv[1:])
