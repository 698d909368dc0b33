"""The test build as a later release in a checkout, a Debian machine or a container image."""

import hashlib
import io
import json
import re
import shutil
import subprocess
import tarfile
from pathlib import Path

from .node import Release


def _program(name):
    return Path(Release.NEXT.command(name)[-1])


def release_files():
    """Returns the files that the test build needs on a system without Swift, by their paths relative to its root."""
    programs = [_program(name) for name in ("warblerd", "warbler")]
    libraries = re.findall(r"=> (\S*/swift/\S+)", subprocess.check_output(["ldd", *programs], text=True))
    return {f"usr/bin/{path.name}": path for path in programs} | {
        f"usr/lib/{Path(path).name}": Path(path).resolve() for path in libraries
    }


def write_launcher(path, release, program):
    """Writes a script that runs the test build's `program` as `release`."""
    path.write_text(f'#!/bin/sh\nWARBLER_TEST_RELEASE={release.value} exec {program} "$@"\n')
    path.chmod(0o755)


def build_in_checkout(checkout, release):
    """Makes `release` the server that `Deploy/run` finds as the latest build."""
    program = checkout.home / "test-warblerd"
    if not program.exists():
        shutil.copy(_program("warblerd"), program)
    write_launcher(checkout.root / ".build-server/warblerd", release, program)


def write_images(image, path):
    """Writes a Docker archive with `image` and two derived images, which have the tags `next` and `broken`."""
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w") as files:
        for name, source in release_files().items():
            files.add(source, name)
    added = {"test-build.tar": layer.getvalue()}
    with tarfile.open(image.archive) as source, tarfile.open(path, "w") as target:
        (base,) = manifest = json.load(source.extractfile("manifest.json"))
        for release in (Release.NEXT, Release.BROKEN):
            settings = json.load(source.extractfile(base["Config"]))
            settings["config"]["Env"] = [*settings["config"]["Env"], f"WARBLER_TEST_RELEASE={release.value}"]
            settings["rootfs"]["diff_ids"].append("sha256:" + hashlib.sha256(added["test-build.tar"]).hexdigest())
            settings["history"].append({"created": settings["created"]})
            added[f"{release.value}.json"] = json.dumps(settings).encode()
            tags, layers = [f"localhost/warbler:{release.value}"], [*base["Layers"], "test-build.tar"]
            manifest.append({"Config": f"{release.value}.json", "RepoTags": tags, "Layers": layers})
        for name in (base["Config"], *base["Layers"]):
            target.addfile(source.getmember(name), source.extractfile(name))
        for name, content in {**added, "manifest.json": json.dumps(manifest).encode()}.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            target.addfile(entry, io.BytesIO(content))
    return path
