"""Fixtures of the tests that install Warbler in the ways that administrators do."""

import fcntl

import pytest

from harness.container import cached_image
from harness.debian import Machine, cached_root, package
from harness.later_releases import write_images


@pytest.fixture(scope="session")
def base_tarball():
    """The archive of a minimal Debian 12 system."""
    return cached_root("base.tar")


@pytest.fixture(scope="session")
def packages(tmp_path_factory, worker_id):
    """The directory that holds the Debian packages of the programs under test. All workers of a run share it."""
    own = tmp_path_factory.getbasetemp()
    output = (own if worker_id == "master" else own.parent) / "packages"
    with output.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        # Deploy/package writes the checksums last.
        return output if (output / "SHA256SUMS").exists() else package(output, "deb")


@pytest.fixture(scope="session")
def image():
    """The container image of the programs under test: its `name`, and its Docker `archive`."""
    return cached_image()


@pytest.fixture
def all_images(context, image):
    """A Docker archive with `image`, and with the test build under the tags `next` and `broken`."""
    return write_images(image, context.scratch / "images.tar")


@pytest.fixture
def boot(context):
    """A function that boots a new `Machine`. It takes a name and the options of `Machine`."""

    def boot(name="machine", **options):
        return context.cleanup.enter_context(Machine(context.scratch / name, **options)).boot()

    return boot
