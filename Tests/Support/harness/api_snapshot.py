"""Raw responses to the read requests that users can make, for comparing two servers byte for byte.

Values that may differ are replaced first: pagination and sync tokens (`next_batch`, `prev_batch`, `start`, `end`),
which name positions; `age` in `unsigned`, the milliseconds since an event; and `last_seen_ts` of devices, which the
requests themselves change.
"""

import json
import re
from urllib.parse import quote

_TOKENS = re.compile(rb'"(next_batch|prev_batch|start|end)":\s*"[^"]*"')
_CLOCKS = re.compile(rb'"(age|last_seen_ts)":\s*-?\d+')


def normalize(body):
    body = _TOKENS.sub(rb'"\1":"TOKEN"', body)
    return _CLOCKS.sub(rb'"\1":0', body)


def paths(client, rooms, account_data_types=()):
    """Yields the paths to request for one user."""
    # Presence is not stored in any log, and the requests themselves change it.
    stored = {"presence": {"types": []}}
    plain = quote(json.dumps(stored))
    wide = quote(json.dumps({"room": {"timeline": {"limit": 50}}, **stored}))
    lazy = quote(json.dumps({"room": {"state": {"lazy_load_members": True}}, **stored}))
    user = quote(client.user)
    yield f"/_matrix/client/v3/sync?full_state=true&timeout=0&filter={plain}"
    yield f"/_matrix/client/v3/sync?full_state=true&timeout=0&filter={wide}"
    yield f"/_matrix/client/v3/sync?full_state=true&timeout=0&filter={lazy}"
    yield "/_matrix/client/v3/account/whoami"
    yield "/_matrix/client/v3/devices"
    yield "/_matrix/client/v3/joined_rooms"
    yield "/_matrix/client/v3/pushrules/"
    yield f"/_matrix/client/v3/profile/{user}"
    yield "/_matrix/client/v3/publicRooms"
    for kind in account_data_types:
        yield f"/_matrix/client/v3/user/{user}/account_data/{kind}"
    for room in rooms:
        base = f"/_matrix/client/v3/rooms/{quote(room)}"
        yield f"{base}/state"
        yield f"{base}/members"
        yield f"{base}/joined_members"
        yield f"{base}/messages?dir=b&limit=1000"
        yield f"{base}/messages?dir=f&limit=1000"
        yield f"{base}/aliases"
        yield f"/_matrix/client/v3/user/{user}/rooms/{quote(room)}/tags"
        for kind in account_data_types:
            yield f"/_matrix/client/v3/user/{user}/rooms/{quote(room)}/account_data/{kind}"


def capture(clients, rooms, account_data_types=(), port=None):
    """Returns (user, path) → (status, normalized body). Also requests rooms that the user is not in."""
    responses = {}
    for client in clients:
        with client.clone(port) as reader:
            for path in paths(client, rooms, account_data_types):
                response = reader.connection.request("GET", path)
                responses[client.user, path] = response.status, normalize(response.body)
    return responses


def differences(before, after):
    """Returns one description for each difference between two snapshots."""
    lines = []
    for key in before:
        if before[key] != after.get(key):
            lines.append(f"{key[0]} {key[1]}\n  before: {_around(before[key], after.get(key))}")
    lines += [f"only after: {key}" for key in after if key not in before]
    return lines


def _around(one, other):
    """Formats both responses around the first byte that differs."""
    if other is None or one[0] != other[0]:
        return f"{one[0]} {one[1][:200]!r}, then {other and (other[0], other[1][:200])!r}"
    at = next(
        (i for i, (a, b) in enumerate(zip(one[1], other[1])) if a != b),
        min(len(one[1]), len(other[1])),
    )
    start = max(0, at - 150)
    return f"…{one[1][start : at + 150]!r}\n  after:  …{other[1][start : at + 150]!r}"
