"""The image decoder runs in a sandbox, or not at all."""

import os
import subprocess
from pathlib import Path

import pytest

from harness.compiler import compile_c
from harness.matrix import Client, Refused
from harness.media import download, png, png_of, png_size, thumbnail, upload
from harness.prerequisites import program
from harness.sandbox import WITHOUT_LANDLOCK

_PROBE = Path(__file__).resolve().with_name("sandbox_probe.c")


def _start(context, wrapper):
    program("vipsthumbnail", "libvips-tools")
    node = context.node()
    node.wrapper = wrapper
    return node.start(), Client.register(node.port, "anna")


def _start_with_probe(context):
    probe = compile_c(context, "bin/vipsthumbnail", _PROBE.read_text())
    return probe, *_start(context, ["env", f"PATH={probe.parent}:{os.environ['PATH']}"])


def _error_status(client, media):
    try:
        thumbnail(client, media, 32, 32)
    except Refused as refused:
        return refused.status
    raise AssertionError("the server returned a thumbnail")


def _results(output):
    return {name: value == "1" for name, value in (line.split("=") for line in output[9:].decode().split())}


@pytest.mark.ci
@pytest.mark.timeout(60)
def test_compromised_image_decoder_reaches_no_key_data_socket_or_process(context):
    probe, node, anna = _start_with_probe(context)
    scratch = context.scratch / "victim"
    scratch.write_text("intact")
    image = png(8, 8) + f"PROBE {node.key} {node.data} {node.socket} {node.port} {node.pid} {scratch}".encode()
    results = _results(thumbnail(anna, upload(anna, image), 32, 32)[0])
    assert len(results) == 21 and not any(results.values()), results
    assert scratch.read_text() == "intact"
    assert node.status()["security"]["thumbnails"] == "sandboxed"

    # The control: outside the sandbox, the same attempts succeed. Two depend on the user and the machine.
    inherited = os.dup2(0, 60)
    control = _results(subprocess.run([probe], input=image, capture_output=True, pass_fds=[inherited]).stdout)
    assert {name for name, succeeded in control.items() if not succeeded} <= {"trace_server", "unlimited_threads"}, control


@pytest.mark.timeout(60)
def test_image_with_too_many_pixels_never_reaches_the_decoder(context):
    _, node, anna = _start_with_probe(context)
    # The probe returns a thumbnail for any image that reaches it.
    targets = f"PROBE none none none 1 {node.pid} none".encode()
    thumbnail(anna, upload(anna, png_of(8_192, 8_192, b"\0") + targets), 32, 32)
    assert _error_status(anna, upload(anna, png_of(8_192, 8_193, b"\0") + targets)) == 413


@pytest.mark.timeout(60)
def test_jpeg_webp_and_gif_thumbnails_work_in_the_sandbox(context):
    _, anna = _start(context, [])
    source = context.scratch / "source.png"
    source.write_bytes(png(640, 480))
    for suffix in ("jpg", "webp", "gif"):
        subprocess.run(["vips", "copy", source, source.with_suffix("." + suffix)], check=True)
        small, kind = thumbnail(anna, upload(anna, source.with_suffix("." + suffix).read_bytes()), 320, 240)
        assert kind == "image/jpeg" if suffix == "jpg" else png_size(small) == (320, 240)


@pytest.mark.timeout(60)
def test_node_without_a_sandbox_serves_no_thumbnails_and_reports_why(context):
    node, anna = _start(context, [compile_c(context, "without-landlock", WITHOUT_LANDLOCK, "-lseccomp")])
    media = upload(anna, png(64, 64))
    assert _error_status(anna, media) == 404
    assert download(anna, media) == png(64, 64)
    assert node.status()["security"]["thumbnails"] == "disabled"
    assert "Landlock" in node.cli("status").stdout and "Landlock" in node.log_text()
