"""Finds the programs and files that `Tests/prepare` provides, and skips the test if one is missing."""

import os
import shutil
from pathlib import Path

from .node import Missing

#: Where `Tests/prepare` unpacks the Debian packages that contain system services.
UNPACKED = Path(__file__).resolve().parents[3] / ".build-cache" / "debian"


def not_installed(what):
    """Returns the exception that skips a test because `Tests/prepare` has not provided `what`."""
    return Missing(f"{what} is not installed. Run `Tests/prepare full`.")


def needs_root(action, error=None):
    """Returns the exception that skips a test because this process lacks the privileges for `action`."""
    detail = f" ({str(error).strip()})" if error else ""
    return Missing(f"Cannot {action}{detail}. Run the tests as root; a container must be privileged.")


def program(name, package=None):
    """Returns the path of an installed program. `package` is its Debian package, if the names differ."""
    if path := shutil.which(name) or shutil.which(name, path="/usr/sbin:/sbin"):
        return path
    raise Missing(
        f"The program {name} is not installed. Run `Tests/prepare full`, "
        f"or install the Debian package {package or name}."
    )


def unpacked_file(pattern, package):
    """Returns the path of a file or directory of an unpacked Debian package. `pattern` is a relative glob."""
    for path in UNPACKED.glob(pattern):
        return path
    raise Missing(f"The Debian package {package} is not unpacked in .build-cache/debian. Run `Tests/prepare full`.")


def unpacked_command(path, package, **environment):
    """Returns the command that runs a program of an unpacked Debian package with the unpacked libraries."""

    def search_path(*patterns):
        return os.pathsep.join(str(directory) for pattern in patterns for directory in UNPACKED.glob(pattern))

    environment["LD_LIBRARY_PATH"] = search_path("lib/*-linux-*", "usr/lib/*-linux-*")
    environment["PERL5LIB"] = search_path("usr/share/perl5", "usr/lib/*-linux-*/perl5/*")
    return ["env", *(f"{name}={value}" for name, value in environment.items()), str(unpacked_file(path, package))]
