"""A walk through the statements of the Matrix specification about thumbnails."""

import json
import os
import re
import shutil
import subprocess
import time

import pytest

from harness.compiler import compile_c
from harness.defaults import FEW
from harness.matrix import Client, Refused
from harness.media import png, png_of, png_size, thumbnail, upload
from harness.prerequisites import program
from harness.wire import Connection

#: A decoder that rejects every image after two seconds.
_SLOW_FAILURE = "#include <unistd.h>\nint main(void) { sleep(2); return 1; }"


@pytest.fixture
def anna(context):
    program("vipsthumbnail", "libvips-tools")
    return Client.register(context.node(settings=FEW).start().port, "anna")


def _vips(*arguments):
    return subprocess.run(["vips", *map(str, arguments)], check=True, capture_output=True, text=True).stdout


def _dimensions(context, image):
    (context.scratch / "image").write_bytes(image)
    _vips("copy", context.scratch / "image", context.scratch / "image.png")
    return png_size((context.scratch / "image.png").read_bytes())


def test_thumbnail_sizes_follow_the_specification(anna):
    cases = {
        # The recommended sizes, other aspect ratios, and sizes above the largest standard size.
        (2_400, 1_800): [
            ("crop", (32, 32), (32, 32)), ("crop", (96, 96), (96, 96)), ("scale", (320, 240), (320, 240)),
            ("scale", (640, 480), (640, 480)), ("scale", (800, 600), (800, 600)), ("crop", (300, 100), (300, 100)),
            ("crop", (50, 700), (50, 700)), ("crop", (900, 900), (900, 900)), ("scale", (2_000, 1_500), (2_000, 1_500)),
        ],
        # No method enlarges an image.
        (20, 10): [("crop", (96, 96), (20, 10)), ("scale", (96, 96), (20, 10)), ("crop", (2**40, 2**40), (20, 10))],
        (1_000, 50): [("crop", (96, 96), (50, 50)), ("scale", (320, 240), (320, 16))],
    }  # fmt: skip
    for original, requests in cases.items():
        media = upload(anna, png(*original))
        for method, requested, expected in requests:
            assert png_size(thumbnail(anna, media, *requested, method)[0]) == expected, (original, method, requested)


def test_crop_has_the_requested_aspect_ratio_after_exif_rotation(context, anna):
    source, rotated = context.scratch / "source.png", context.scratch / "rotated.jpg"
    source.write_bytes(png(600, 60))
    exif = b"Exif\0\0MM\0*\0\0\0\x08\0\x01\x01\x12\0\x03\0\0\0\x01\0\x06\0\0\0\0\0\0"
    _vips("copy", source, f"{rotated}[strip]")
    data = rotated.read_bytes()
    media = upload(anna, data[:2] + b"\xff\xe1" + (len(exif) + 2).to_bytes(2, "big") + exif + data[2:])
    assert _dimensions(context, thumbnail(anna, media, 100, 200, "crop")[0]) == (60, 120)


def test_thumbnail_of_a_wide_gamut_image_is_converted_to_srgb(context, anna):
    colour, source, result = (219, 37, 13), context.scratch / "source.png", context.scratch / "result"
    source.write_bytes(png_of(200, 200, (b"\0" + bytes(colour) * 200) * 200))
    for suffix in ("png", "jpg", "webp"):
        wide = context.scratch / f"wide.{suffix}"
        _vips("icc_transform", source, f"{wide}[Q=100]", "p3", "--input-profile", "srgb")
        result.write_bytes(thumbnail(anna, upload(anna, wide.read_bytes()), 32, 32, "crop")[0])
        found = [float(one) for one in _vips("getpoint", result, 9, 9).split()]
        assert all(abs(a - b) <= 5 for a, b in zip(found, colour)), (suffix, found)


def test_thumbnail_parameters_and_headers_follow_the_specification(context, anna):
    media = upload(anna, png(640, 480))
    with Connection(anna.connection.port, token=anna.token) as connection:

        def get(query, prefix="client/v1/media", place=media):
            return connection.request("GET", f"/_matrix/{prefix}/thumbnail/{place}?{query}")

        size = "width=320&height=240"
        for more in ("", "&animated=true", "&animated=false", "&timeout_ms=1", "&allow_remote=false&allow_redirect=true&x=y"):
            for prefix in ("client/v1/media", "media/v3"):
                response = get(size + more, prefix)
                assert png_size(response.body) == (320, 240) and response.headers["content-type"] == "image/png"
                assert response.headers["content-disposition"] == 'inline; filename="thumbnail.png"'
        for query in ("width=1", "width=1.5&height=1", "width=0&height=1", size + "&method=x", size + "&timeout_ms=x"):
            assert get(query).status == 400, query
        assert get(size, place="elsewhere.example/x").status == 404
        reserved = json.loads(connection.request("POST", "/_matrix/media/v1/create", {}).body)["content_uri"]
        assert get(size + "&timeout_ms=1", place=reserved.removeprefix("mxc://")).status == 504
        connection.token = None
        assert (get(size).status, get(size, "media/v3").status) == (401, 404)


@pytest.mark.parametrize(("width", "height"), [(80, 160), (200, 60), (80, 60)])
def test_cropped_animation_keeps_the_centre_order_and_timing_of_its_frames(context, width, height):
    def vips(*command):
        return subprocess.run(command, cwd=context.scratch, check=True, capture_output=True, text=True).stdout

    program("vips", "libvips-tools")
    red, green, blue = (255, 0, 0), (0, 255, 0), (0, 0, 255)
    rows = (
        b"\0" + b"".join(bytes(colour if abs(x - width / 2) < 46 and abs(y - height / 2) < 36 else 3) for x in range(width))
        for colour in (red, green, green, blue)
        for y in range(height)
    )
    (context.scratch / "a.png").write_bytes(png_of(width, height * 4, b"".join(rows)))
    vips("vips", "copy", "a.png", f"a.gif[page_height={height}]")
    # Set the delay in each graphic control extension, in hundredths of a second.
    delays, gif = iter([3, 20, 5, 70]), (context.scratch / "a.gif").read_bytes()
    gif, count = re.subn(rb"(?s)(?<=\x21\xf9\x04.)..", lambda _: bytes([next(delays), 0]), gif)
    assert count == 4
    anna = Client.register(context.node(settings=FEW).start().port, "anna")

    image, kind = thumbnail(anna, upload(anna, gif, "image/gif"), 40, 30, "crop", animated=True)

    (context.scratch / "b.webp").write_bytes(image)
    header = vips("vipsheader", "-a", "b.webp[n=-1]")
    # The encoder merges the green frames, unless scaling has blended their edges with the adjacent frames.
    colours, timing = ([red, green, blue], "30 250 700") if height > width else ([red, green, green, blue], "30 200 50 700")
    assert kind == "image/webp" and f"40x{30 * len(colours)} " in header and f"delay: {timing}" in header, header
    for frame, colour in enumerate(colours):
        for corner in (("0", "2"), ("39", "27")):
            pixel = vips("vips", "getpoint", f"b.webp[page={frame}]", *corner).split()
            assert [int(value) for value in pixel[:3]] == pytest.approx(colour, abs=20)


def test_failed_thumbnail_is_not_attempted_again(context):
    program("vipsheader", "libvips-tools")
    decoder = compile_c(context, "bin/vipsthumbnail", _SLOW_FAILURE)
    node = context.node(settings=FEW)
    node.wrapper = ["env", f"PATH={decoder.parent}:{os.environ['PATH']}"]
    anna = Client.register(node.start().port, "anna")
    media = upload(anna, png(64, 64))

    def seconds():
        began = time.monotonic()
        with pytest.raises(Refused) as refusal:
            thumbnail(anna, media, 32, 32)
        assert refusal.value.status == 400
        return time.monotonic() - began

    assert seconds() >= 2 > min(seconds() for _ in range(3))


@pytest.mark.timeout(120)
def test_thumbnail_that_timed_out_is_a_temporary_failure(context):
    program("vipsheader", "libvips-tools")
    decoder = compile_c(context, "bin/vipsthumbnail", _SLOW_FAILURE.replace("sleep(2)", "sleep(60)"))
    node = context.node(settings=FEW)
    node.wrapper = ["env", f"PATH={decoder.parent}:{os.environ['PATH']}"]
    anna = Client.register(node.start().port, "anna")
    media = upload(anna, png(64, 64))
    with pytest.raises(Refused) as refusal:
        thumbnail(anna, media, 32, 32)
    assert refusal.value.status == 503
    shutil.copyfile(shutil.which("vipsthumbnail"), decoder)
    assert png_size(thumbnail(anna, media, 32, 32)[0]) == (64, 64)
