"""A search for text in binary data, in any encoding that a program might have used."""

import base64
import secrets
import string
from pathlib import Path


def forms(text):
    """Returns the encodings to search for, by name: plain, hex, Base64 at three alignments, UTF-16 and reversed."""
    plain = text.encode()
    found = {
        "plain": plain,
        "hex": plain.hex().encode(),
        "HEX": plain.hex().upper().encode(),
        "UTF-16LE": text.encode("utf-16-le"),
        "UTF-16BE": text.encode("utf-16-be"),
        "reversed": plain[::-1],
    }
    for shift in range(3):
        # Each character holds six bits. Remove the characters at both ends that depend on adjacent bytes.
        whole = base64.b64encode(b"\0" * shift + plain)
        start = -(-shift * 8 // 6)
        end = (shift + len(plain)) * 8 // 6
        found[f"base64+{shift}"] = whole[start:end]
        found[f"base64url+{shift}"] = whole[start:end].translate(bytes.maketrans(b"+/", b"-_"))
    return found


def find(data, marks):
    """Returns which of `marks` (name → text) occur in `data`, and in which encoding."""
    return [
        f"{name} ({form})"
        for name, text in marks.items()
        for form, pattern in forms(text).items()
        if pattern in data
    ]


def search_files(folders, marks, leave_out=()):
    """Searches the contents and names of all files under `folders`. Returns the findings and the bytes read."""
    findings, size = [], 0
    for folder in folders:
        for path in sorted(Path(folder).rglob("*")):
            if path in leave_out or not path.is_file():
                continue
            data = path.read_bytes()
            size += len(data)
            findings += [f"{path}: {what}" for what in find(data, marks)]
            findings += [f"{path}'s name: {what}" for what in find(str(path).encode(), marks)]
    return findings, size


def new_marker(name):
    """Returns a random marker string that cannot occur by chance."""
    letters = string.ascii_lowercase + string.digits
    return f"{name}-" + "".join(secrets.choice(letters) for _ in range(24))
