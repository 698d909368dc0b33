"""Fixtures of the tests that install Warbler in the ways that administrators do."""

import pytest

from harness.container import cached_image
from harness.debian import Machine, cached_root, package
from harness.later_releases import write_images


@pytest.fixture(scope="session")
def base_tarball():
    """The archive of a minimal Debian 12 system."""
    return cached_root("base.tar")


@pytest.fixture(scope="session")
def packages(tmp_path_factory):
    """The directory that holds the Debian packages of the programs under test."""
    return package(tmp_path_factory.mktemp("packages"), "deb")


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
