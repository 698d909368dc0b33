"""Room upgrades on a cluster, with each request at another node."""

import itertools
from urllib.parse import quote

from harness.cluster import Cluster
from harness.matrix import Client

API = "/_matrix/client/v3"


def test_upgrade_moves_bans_aliases_and_personal_settings_across_nodes(context):
    cluster = Cluster(context, 3)
    ports = itertools.cycle(node.port for node in cluster.nodes.values())
    anna, ben, carl = (Client.register(next(ports), name) for name in ("anna", "ben", "carl"))

    def call(user, method, *arguments):
        with user.clone(next(ports)) as client:
            return getattr(client, method)(*arguments)

    levels = {"ban": 100, "events": {"m.room.tombstone": 50}, "users": {anna.user: 100, ben.user: 50}}
    old = anna.create_room(
        preset="public_chat", room_version="10", room_alias_name="club", power_level_content_override=levels
    )
    own = f"{API}/user/{quote(anna.user)}"
    call(ben, "join", old)
    call(anna, "post", anna.room_path(old, "ban"), {"user_id": carl.user})
    call(anna, "put", f"{own}/rooms/{quote(old)}/tags/m.favourite", {})
    call(anna, "put", f"{API}/pushrules/global/room/{quote(old)}", {"actions": []})
    since = anna.sync()["next_batch"]

    upgrade = (ben, "post", ben.room_path(old, "upgrade"), {"new_version": "11"})
    new = call(*upgrade)["replacement_room"]
    assert call(*upgrade)["replacement_room"] == new

    timeline = call(anna, "sync", since)["rooms"]["join"][old]["timeline"]["events"]
    tombstones = [event["content"] for event in timeline if event["type"] == "m.room.tombstone"]
    assert [content["replacement_room"] for content in tombstones] == [new]
    alias = "#club:" + anna.user.split(":", 1)[1]
    assert call(anna, "get", f"{API}/directory/room/{quote(alias)}")["room_id"] == new
    call(anna, "join", new)
    assert call(anna, "get", anna.room_path(new, f"state/m.room.member/{quote(carl.user)}"))["membership"] == "ban"
    assert call(anna, "get", f"{own}/rooms/{quote(new)}/tags")["tags"] == {"m.favourite": {}}
    assert call(anna, "get", f"{API}/pushrules/global/room/{quote(new)}")["actions"] == []
