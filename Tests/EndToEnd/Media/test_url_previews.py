"""URL previews: their content, SSRF protection, bounds and privacy."""

import http.client
import itertools
import queue
import socket
import threading
import time
import zlib
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from urllib.parse import quote

import pytest

from harness.cluster import Cluster
from harness.compiler import compile_c
from harness.hostile import long_run
from harness.http_proxy import HTTPProxy
from harness.internet import OTHER_PUBLIC, OWN, PUBLIC, PUBLIC_IPV6, Internet, head, page, redirect
from harness.matrix import Client, Refused
from harness.media import content, download, png, png_of, png_size, thumbnail
from harness.node import NotReady
from harness.prerequisites import program
from harness.sandbox import WITHOUT_LANDLOCK
from harness.url_previews import preview, preview_settings

SITE = "http://site.test"
NO_PREVIEW = (404, {"errcode": "M_NOT_FOUND", "error": "No preview is available for this URL"})
DEADLINE_SECONDS = 10
#: The allowance for a busy machine.
SLACK_SECONDS = 8
SECRET = page("<title>Internal secret</title>")

#: The test's own web server is reachable at each of these hosts. EgressTests classifies the other private addresses.
INTERNAL_HOSTS = [
    "127.0.0.1", "127.8.9.10", "localhost", "0.0.0.0", "2130706433", "0x7f.1", "0177.0.0.1", "[::1]", "[::]",
    "[::ffff:127.0.0.1]", "[::ffff:7f00:1]", "intranet.test", "mapped.test", "loopback6.test", OWN,
]  # fmt: skip
INTERNAL_NAMES = {"intranet.test": ["127.0.0.5"], "mapped.test": ["::ffff:127.0.0.1"], "loopback6.test": ["::1"]}


def start(context, internet, **sections):
    node = context.node(settings=preview_settings(**sections))
    internet.attach(node)
    return node.start(), Client.register(node.port, "anna")


def legacy_preview(client, url):
    return client.get("/_matrix/media/v3/preview_url?url=" + quote(url, safe=""))


def refusal(request, *arguments):
    with pytest.raises(Refused) as refused:
        request(*arguments)
    return refused.value.status, refused.value.response_body


def with_image(source):
    return page(f'<title>Text</title><meta property="og:image" content="{source}">')


def media_of(result):
    return result["og:image"].removeprefix("mxc://")


@pytest.mark.ci
def test_preview_has_text_and_an_image_and_never_follows_a_redirect_to_loopback(context):
    internet = Internet(context)
    internet.pages = {
        "/short": redirect("https://site.test/news/story#top"),
        "/news/story": page(
            """<!DOCTYPE html><html><head><title>Ignored</title>
            <meta property="og:title" content="Tom &amp; &quot;Jerry&quot;&#10;return">
            <META NAME="Description" content="A  story"><meta property="og:site_name" content="News">
            <meta property="og:image" content="../a.png?x=1&amp;y=2"></head><body><main>Text</main></body></html>"""
        ),
        "/a.png?x=1&y=2": page(png(1280, 640), "image/png"),
        "/inward": redirect("http://127.0.0.1/secret"),
        "/secret": SECRET,
    }
    node, anna = start(context, internet)
    result = preview(anna, SITE + "/short")
    image = download(anna, media_of(result))
    assert result == {
        "og:title": 'Tom & "Jerry" return', "og:description": "A story", "og:site_name": "News",
        "og:image": result["og:image"], "og:image:type": "image/png", "og:image:width": 640, "og:image:height": 320,
        "matrix:image:size": len(image),
    }  # fmt: skip
    assert png_size(image) == (640, 320)
    assert thumbnail(anna, media_of(result), 100, 100) == (image, "image/png")
    assert legacy_preview(anna, SITE + "/short#other") == result
    assert len(internet.requests) == 3, "the cache answers repeated requests"
    assert refusal(preview, anna, SITE + "/inward") == NO_PREVIEW
    assert set(internet.contacted) == {PUBLIC}
    anonymous = Client(node.port)
    for request in (preview, legacy_preview):
        assert refusal(request, anonymous, SITE + "/short")[0] == 401
    assert refusal(anonymous.get, f"/_matrix/client/v1/media/download/{media_of(result)}")[0] == 401
    # As for uploaded files, the legacy path returns 404 without an access token.
    assert refusal(anonymous.get, f"/_matrix/media/v3/download/{media_of(result)}")[0] == 404
    node.stop()


def test_previews_are_off_by_default_and_earlier_image_ids_then_fetch_nothing(context):
    internet = Internet(context)
    internet.pages["/a.png"] = page(png(8, 8), "image/png")
    node, anna = start(context, internet)
    media = media_of(preview(anna, SITE + "/a.png"))
    node.stop()
    del node.settings["media"]
    node.write_config()
    node.start()
    status, body = refusal(preview, anna, SITE + "/a.png")
    assert status == 404 and "disabled" in body["error"]
    assert refusal(download, anna, media)[0] == 404
    assert len(internet.contacted) == 1


def test_internal_addresses_are_never_contacted_and_all_failures_look_the_same(context):
    internet = Internet(context)
    internet.names |= INTERNAL_NAMES | {"own.test": [OTHER_PUBLIC], "six.test": [PUBLIC_IPV6]}
    internet.pages["/secret"] = SECRET
    internet.pages["/secret.png"] = page(png(8, 8), "image/png")
    # The control: an unprotected client reaches every host.
    for host in INTERNAL_HOSTS:
        address = INTERNAL_NAMES.get(host, [host.strip("[]")])[0]
        control = http.client.HTTPConnection("site.test")
        control.sock = socket.create_connection((address, 80))
        control.request("GET", "/secret")
        assert b"Internal secret" in control.getresponse().read()
        control.close()
    internet.contacted.clear()
    internet.requests.clear()

    node, anna = start(context, internet, media={"url_preview_blocked_networks": [OTHER_PUBLIC]})
    origins = [f"http://{host}" for host in [*INTERNAL_HOSTS, "[::1%lo]", "own.test", OTHER_PUBLIC]]
    origins += ["https://127.0.0.1", f"http://127.0.0.1:{node.port}", "http://127.0.0.5:81", "http://absent.test"]
    origins += ["http://site.test:22", "https://site.test:22"]
    for number, origin in enumerate(origins):
        internet.pages[f"/hop{number}"] = redirect(f"/to{number}")
        internet.pages[f"/to{number}"] = redirect(origin + "/secret")
        internet.pages[f"/image{number}"] = with_image(origin + "/secret.png")
        assert refusal(preview, anna, f"{SITE}/hop{number}") == NO_PREVIEW, origin
        assert internet.count(f"/to{number}") == 1
        assert preview(anna, f"{SITE}/image{number}") == {"og:title": "Text"}, origin
        result = refusal(preview, anna, origin + "/secret")
        # Zones and the obsolete spellings of IPv4 addresses are not valid in a URL.
        is_invalid = origin.endswith(("%lo]", "2130706433", "0x7f.1", "0177.0.0.1"))
        assert result[0] == 400 if is_invalid else result == NO_PREVIEW, origin
    internet.pages["/file"] = redirect("file:///etc/passwd")
    for url in (SITE + "/file", SITE + "/missing", "https://site.test:8443/"):
        assert refusal(preview, anna, url) == NO_PREVIEW, url
    assert set(internet.contacted) == {PUBLIC}
    assert internet.count("/secret") == internet.count("/secret.png") == 0

    # The certificate is not valid for this name.
    assert refusal(preview, anna, "https://six.test/secret") == NO_PREVIEW
    assert preview(anna, "http://six.test/secret") == {"og:title": "Internal secret"}
    for url in ("file:///etc/passwd", "http://user:password@site.test/", "site.test", SITE + "/" + "a" * 2_048):
        assert refusal(preview, anna, url)[1]["errcode"] == "M_INVALID_PARAM", url


@pytest.mark.parametrize("uses_proxy", [False, True])
def test_dns_rebinding_never_reaches_the_internal_address(context, uses_proxy):
    internet = Internet(context)
    answers = itertools.chain([[PUBLIC]], itertools.repeat(["127.0.0.1"]))
    internet.names |= {"rebind.test": lambda: next(answers), "mixed.test": ["127.0.0.1", "127.0.0.5", PUBLIC]}
    internet.pages = {
        "/start": redirect("http://rebind.test/next"),
        "/next": with_image("http://rebind.test/a.png"),
        "/a.png": page(png(8, 8), "image/png"),
        "/inward": redirect("http://127.0.0.5/next"),
    }
    proxy = context.cleanup.enter_context(HTTPProxy())
    node, anna = start(context, internet, outbound={"proxy": proxy.url} if uses_proxy else {})

    # Only the first answer is public. The node connects to the address that it has checked.
    media = media_of(preview(anna, "http://rebind.test/start"))
    assert preview(anna, "http://mixed.test/next")["og:title"] == "Text"
    assert refusal(preview, anna, SITE + "/inward") == NO_PREVIEW
    # A restart empties the caches, so the name now resolves to loopback.
    node.stop()
    node.start()
    before = len(internet.contacted)
    assert refusal(preview, anna, "http://rebind.test/start") == NO_PREVIEW
    assert refusal(download, anna, media)[0] == 404
    assert len(internet.contacted) == before
    if uses_proxy:
        assert {target.split("/")[2] for _, target, _ in proxy.requests} == {f"{PUBLIC}:80"}
        assert len(proxy.requests) == before
    else:
        assert set(internet.contacted) == {PUBLIC}


def test_at_most_five_redirects_are_followed(context):
    internet = Internet(context)
    internet.pages = {f"/{number}": redirect(f"/{number - 1}") for number in range(1, 7)}
    internet.pages |= {"/0": page("<title>End</title>"), "/loop": redirect("/loop")}
    _, anna = start(context, internet)
    assert refusal(preview, anna, SITE + "/6") == refusal(preview, anna, SITE + "/loop") == NO_PREVIEW
    assert internet.count("/0") == 0 and internet.count("/loop") == 6
    assert preview(anna, SITE + "/5") == {"og:title": "End"}


def test_endless_and_slow_responses_end_within_their_bounds(context):
    internet = Internet(context)
    closed = queue.Queue()

    def stream(first, repeated, pause=0.0):
        def respond(peer):
            sent = 0
            with suppress(OSError):
                peer.sendall(first)
                while True:
                    sent += peer.send(repeated)
                    time.sleep(pause)
            closed.put(sent)

        return respond

    def slow_redirect(peer):
        # Each hop is within the deadline, but five hops take 35 seconds.
        time.sleep(7)
        peer.sendall(redirect("/slow-redirects"))

    def silent(peer):
        peer.recv(1)
        closed.put(0)

    streams = {
        "/endless": stream(head() + b"<p>text", b" " * 65_536),
        "/endless-chunks": stream(head(Transfer_Encoding="chunked"), b"1\r\n \r\n" * 8_192),
        "/endless-headers": stream(b"HTTP/1.1 200 OK\r\n", b"A: b\r\n" * 8_192),
        "/endless-redirect": stream(head(302, Location="/missing"), b"a" * 65_536),
        "/endless-image": stream(head(kind="image/png") + png(8, 8), b"\0" * 65_536),
        "/endless-hints": stream(b"", b"HTTP/1.1 103 Early Hints\r\n\r\n", 0.01),
        "/slow-body": stream(head() + b"<title>Slow</title>", b" ", 0.2),
        "/slow-headers": stream(b"HTTP/1.1 200 OK\r\nA: ", b"b", 0.2),
        "/silent": silent,
    }
    internet.pages = streams | {
        "/slow-redirects": slow_redirect,
        "/slow-image": with_image("/slow-redirects"),
        "/long": page("<title>Long</title>" + " " * (1 << 20) + "<meta name=description content=late>"),
    }
    internet.names["silent.test"] = None
    node, anna = start(context, internet)
    expected = {SITE + path: NO_PREVIEW for path in [*streams, "/slow-redirects"]} | {
        "http://silent.test/": NO_PREVIEW,
        SITE + "/slow-image": {"og:title": "Text"},
        SITE + "/endless": {"og:description": "text"},
        SITE + "/long": {"og:title": "Long"},
    }
    users = [Client.register(node.port, f"user{number}") for number in range(len(expected))]
    memory = node.memory()

    def timed(client, url):
        begun = time.monotonic()
        try:
            result = preview(client, url)
        except Refused as refused:
            result = refused.status, refused.response_body
        return result, time.monotonic() - begun

    with ThreadPoolExecutor(len(users)) as pool:
        outcomes = dict(zip(expected, pool.map(timed, users, expected)))
    assert {url: result for url, (result, _) in outcomes.items()} == expected
    slowest = max(seconds for _, seconds in outcomes.values())
    assert slowest < DEADLINE_SECONDS + SLACK_SECONDS, outcomes
    # The node has closed every connection. The kernel's socket buffers hold several MiB.
    most = max(closed.get(timeout=30) for _ in streams)
    assert most < 32 << 20
    growth = node.memory() - memory
    assert growth < 128 << 20
    context.note(f"slowest {slowest:.1f} s, most bytes sent {most >> 10} KiB, memory growth {growth >> 20} MiB")
    node.stop()


def test_hostile_markup_and_images_are_bounded_and_read_no_files(context):
    internet = Internet(context)
    internet.pages = {
        "/entity": page('<!DOCTYPE x [<!ENTITY e SYSTEM "file:///etc/passwd">]><title>a&e;</title>'),
        "/attributes": page("<p " + " ".join(f"a{number:x}" for number in range(150_000)) + ">"),
        "/nested": page("<div>" * 200_000),
        "/title": page("<title>" + "字" * 200_000),
        "/null": page("<title>a\0b</title>"),
        "/empty": page(""),
        "/json": page('{"a": "<title>No page</title>"}', "application/json"),
        "/bomb.png": page(png_of(60_000, 60_000, b"\0"), "image/png"),
        "/large.png": page(png_of(700, 700, b"".join(b"\0" + content(2_100, row) for row in range(700))), "image/png"),
        "/a.svg": page('<svg xmlns="http://www.w3.org/2000/svg"><title>Drawing</title></svg>', "image/svg+xml"),
        "/victim": page("<title>Victim</title>"),
        "/names-victim": with_image("/victim"),
    }
    _, anna = start(context, internet)
    # In HTML, the declaration ends at the first ">".
    assert preview(anna, SITE + "/entity") == {"og:title": "a&e;", "og:description": "]>"}
    assert preview(anna, SITE + "/title") == {"og:title": "字" * 300}
    assert preview(anna, SITE + "/null") == {"og:title": "ab"}
    for path in ("/attributes", "/nested", "/empty", "/json", "/bomb.png", "/large.png", "/a.svg"):
        begun = time.monotonic()
        assert refusal(preview, anna, SITE + path) == NO_PREVIEW, path
        assert time.monotonic() - begun < 5 + SLACK_SECONDS, path
    assert preview(anna, SITE + "/names-victim") == {"og:title": "Text"}
    assert preview(anna, SITE + "/victim") == {"og:title": "Victim"}


def test_markup_is_read_as_in_a_browser(context):
    internet = Internet(context)
    titles = {
        "<title>List<T> and Map<K, V> explained</title>": "List<T> and Map<K, V> explained",
        "<TITLE lang=en>a <!-- b --> </titles> <script></TITLE >": "a <!-- b --> </titles> <script>",
        '<meta property="og:title" content="News&colon; a&comma; b">': "News: a, b",
        '<meta property="OG:Title" content="<script> a>b ?x&copy=1&notit &copy 1">': "<script> a>b ?x&copy=1&notit © 1",
        "<title>&amp;lt; &notit; &#150;&#x1F600&#0;&#xD800;&#99999999999; &#; &no; &</title>": "&lt; ¬it; –😀��� &#; &no; &",
        "<title>" + "&#x5B57;" * 400: "字" * 300,
        "<meta property=og:title content=' '><meta property=og:title content=Second>": "Second",
        "<svg><title>Icon</title><title/></svg><template><title>No</title></template><title>Page</title>": "Page",
        "<script>write('</head><title>No</title><!--')</script><title>Page</title>": "Page",
        "<textarea><meta property=og:title content=No></textarea><title>Page</title>": "Page",
        "<!--><!-- <meta charset=gbk><title>No</title> --!><title>Café</title>": "Café",
        "<html><body></body></html><title>Late<": "Late<",
    }
    _, anna = start(context, internet)
    for number, (html, title) in enumerate(titles.items()):
        internet.pages[f"/{number}"] = page(html)
        assert preview(anna, f"{SITE}/{number}") == {"og:title": title}, html
    internet.pages["/text"] = page(
        "<title>T</title><nav><p>Menu</p></nav><p hidden>No<p> <p>One<br><b>t</b>wo<script>x</script> < 3&excl;<p>More"
    )
    assert preview(anna, SITE + "/text") == {"og:title": "T", "og:description": "One two < 3!"}


def test_compressed_pages_expand_to_a_limit_and_the_language_is_requested(context):
    internet = Internet(context)
    _, anna = start(context, internet, media={"url_preview_accept_language": "de, en;q=0.5"})
    html = b"<title>Packed</title>" + b" " * (8 << 20) + b"<meta name=description content=late>"
    for coding, window in [("GZIP", 31), ("deflate", 15), ("deflate", -15)]:
        body = zlib.compress(html, wbits=window)
        internet.pages[f"/{window}"] = head(Content_Encoding=coding, Content_Length=len(body)) + body
        assert preview(anna, f"{SITE}/{window}") == {"og:title": "Packed"}
    assert "accept-language: de, en;q=0.5\r\n" in internet.requests[0][1].lower()


def test_legacy_encodings_and_international_urls_work(context):
    internet = Internet(context)
    cases = [
        # 镕 is only in GBK, and 𠮷 only in GB18030.
        ("朱镕基的𠮷祥话", "gb18030", "", '<meta http-equiv="Content-Type" content="text/html; charset=gb2312">'),
        ("朱镕基", "gbk", "; charset=GBK", '<meta charset="utf-8">'),
        ("許功蓋的繁體中文", "big5", "", "<meta charset=big5>"),
        ("香港嘅嘢", "big5hkscs", "; charset=big5-hkscs", ""),
        ("日本語の表示", "shift_jis", "", '<meta charset="Shift_JIS">'),
        ("日本語の表示", "euc_jp", "; charset=euc-jp", ""),
        ("똠방각하", "cp949", "; charset=euc-kr", ""),
        ("ภาษาไทย", "cp874", "; charset=tis-620", ""),
        ("Привет", "koi8_r", "; charset=koi8-r", ""),
        ("未声明的编码", "utf-8", "", ""),
        ("字节顺序标记", "utf-8-sig", "; charset=gbk", '<meta charset="big5">'),
        ("字节顺序标记", "utf-16", "", ""),
        ("“Café” for 5 €", "cp1252", "", ""),
    ]
    _, anna = start(context, internet)
    for number, (text, codec, parameter, tag) in enumerate(cases):
        html = f'<html><head>{tag}<title>{text}</title><meta name="description" content="{text}!">'
        internet.pages[f"/{number}"] = page(html.encode(codec), "text/html" + parameter)
        assert preview(anna, f"{SITE}/{number}") == {"og:title": text, "og:description": text + "!"}, codec
    internet.names["xn--fsqu00a.test"] = [PUBLIC]
    internet.pages[quote("/新闻")] = redirect("/文章")
    internet.pages[quote("/文章")] = page("<title>文章</title>")
    assert preview(anna, "http://例子.test/新闻") == {"og:title": "文章"}


def test_user_with_stalled_previews_occupies_one_connection_and_delays_nobody_else(context):
    internet = Internet(context)
    arrived, released = threading.Event(), threading.Event()

    def stall(peer):
        arrived.set()
        released.wait()
        peer.sendall(page("", status=500))

    internet.pages = {f"/{number}": stall for number in range(60)} | {"/quick": page("<title>Quick</title>")}
    node, anna = start(context, internet)
    bert = Client.register(node.port, "bert")
    statuses = queue.Queue()
    with ThreadPoolExecutor(60) as pool:
        for number in range(60):
            pool.submit(lambda url: statuses.put(refusal(preview, anna.clone(), url)[0]), f"{SITE}/{number}")
        try:
            # One request runs and 50 wait.
            assert [statuses.get(timeout=30) for _ in range(9)] == [429] * 9
            assert arrived.wait(30)
            assert preview(bert, SITE + "/quick") == {"og:title": "Quick"}
            assert anna.get("/_matrix/client/v1/media/config")
            assert len(internet.requests) == 2
        finally:
            released.set()


def test_rate_limit_covers_previews_and_images_that_are_not_cached(context):
    internet = Internet(context)
    internet.pages["/a.png"] = page(png(8, 8), "image/png")
    node, anna = start(context, internet, rate_limits={"url_preview_burst": 1, "url_preview_per_second": 0.001})
    media = media_of(preview(anna, SITE + "/a.png"))
    assert refusal(preview, anna, SITE + "/a.png")[0] == 429
    assert png_size(download(anna, media)) == (8, 8)
    node.stop()
    node.start()
    assert refusal(preview, anna, SITE + "/missing") == NO_PREVIEW
    assert refusal(download, anna, media)[0] == 429
    assert internet.count("/a.png") == 1


def test_every_node_serves_the_image_and_nothing_is_stored_or_logged(context):
    internet = Internet(context)
    internet.names["plantedhost.test"] = [PUBLIC]
    internet.pages = {
        "/plantedpath": page("<title>plantedtitle</title><base href=/b/><meta name=og:image content=plantedimage>"),
        "/b/plantedimage": page(png(900, 900), "application/octet-stream"),
    }
    logging = {"level": "debug", "access_log": True}
    cluster = Cluster(context, 3, preview_settings(logging=logging), network=internet)
    nodes = cluster.running()
    anna = Client.register(nodes[0].port, "anna")
    clients = [anna.clone(node.port) for node in nodes]
    for client in clients:
        client.get("/_matrix/client/v3/account/whoami")

    def log_entries():
        return [node.metric("warbler_log_entries_total") for node in nodes]

    before = log_entries()

    result = preview(clients[0], "http://plantedhost.test/plantedpath")
    media = media_of(result)
    images = [thumbnail(client, media, 100, 100)[0] for client in clients]
    images += [download(client, media) for client in clients]
    assert len(set(images)) == 1 and png_size(images[0]) == (480, 480)
    assert internet.count("/b/plantedimage") == 3 and internet.count("/plantedpath") == 1
    assert preview(clients[1], "http://plantedhost.test/plantedpath")["og:title"] == "plantedtitle"
    assert refusal(preview, clients[2], "http://plantedhost.test/plantedmissing") == NO_PREVIEW
    forged = media[:-10] + ("A" if media[-10] != "A" else "B") + media[-9:]
    assert refusal(download, clients[2], forged)[0] == 404
    assert log_entries() == before
    anna.create_room()
    assert log_entries() != before, "the control: a write adds entries"

    assert not any(secret in request for _, request in internet.requests for secret in ("anna", anna.token))
    for node in nodes:
        node.stop()
        for name in ("media", "thumbnails"):
            assert not any(path.is_file() for path in (node.data / name).rglob("*"))
        for path in node.root.rglob("*"):
            assert not path.is_file() or b"planted" not in path.read_bytes(), path
    assert "preview_url" in nodes[0].log_text(), "the control: the access log is on"


@pytest.mark.parametrize("missing", ["sandbox", "program", "working program"])
def test_node_with_previews_does_not_start_without_a_sandboxed_parser(context, missing):
    node = context.node(settings=preview_settings())
    if missing == "sandbox":
        node.wrapper = [str(compile_c(context, "without-landlock", WITHOUT_LANDLOCK, "-lseccomp"))]
    else:
        replacement = "/dev/null" if missing == "program" else program("true", "coreutils")
        script = 'mount --bind "$0" "$1"; shift; exec "$@"'
        node.wrapper = ["unshare", "--mount", "sh", "-ec", script, replacement, program("xmllint")]
    with pytest.raises(NotReady) as failure:
        node.start()
    assert failure.value.status == 78 and "E-PREVIEWS-UNAVAILABLE" in node.log_text()
    node.settings["media"]["url_previews"] = False
    node.write_config()
    node.start()


def test_long_runs_of_combining_marks_from_a_web_server_are_refused(context):
    internet = Internet(context)
    _, anna = start(context, internet)
    internet.pages["/header"] = page("<title>Text</title>", kind="text/html; a=" + long_run(4_000))
    internet.pages["/title"] = page(f"<title>{long_run(400)}</title>")
    for path in internet.pages:
        assert refusal(preview, anna, SITE + path) == NO_PREVIEW
