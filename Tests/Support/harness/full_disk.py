"""The sizes of a small test disk, and a function that fills it."""

import os

DISK_MEGABYTES = 192
LOW_MEGABYTES = 48
CRITICAL_MEGABYTES = 16


def fill_disk(mount_point, leave, name="filler"):
    """Fills the file system until only `leave` bytes are free, and returns the filler file."""
    filler = mount_point / name
    with open(filler, "wb") as file:
        while (free := free_bytes(mount_point)) > leave:
            try:
                file.write(b"\0" * max(1, min(1 << 20, free - leave)))
                file.flush()
                os.fsync(file.fileno())
            except OSError:
                break
    return filler


def free_bytes(mount_point):
    """Returns the space that is available to an ordinary user."""
    stats = os.statvfs(mount_point)
    return stats.f_bavail * stats.f_frsize
