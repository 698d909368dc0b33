"""The settings and the request for URL previews."""

from urllib.parse import quote

from .prerequisites import program


def preview_settings(media=None, **sections):
    """Returns node settings that enable previews, or skips the test if a program is missing."""
    program("xmllint", "libxml2-utils")
    program("vipsthumbnail", "libvips-tools")
    return {"partitions": {"count": 8}, "media": {"url_previews": True, **(media or {})}, **sections}


def preview(client, url):
    """Requests the preview of a URL."""
    return client.get("/_matrix/client/v1/media/preview_url?ts=1&url=" + quote(url, safe=""))
