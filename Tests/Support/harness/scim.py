"""A SCIM client that acts as an identity provider."""

import itertools
from urllib.parse import urlencode

from .admin_commands import cli_json
from .wire import Connection

PREFIX = "/_warbler/scim/v2"
SCHEMAS = "urn:ietf:params:scim:schemas:core:2.0:"


def operations(*items):
    return {"schemas": ["urn:ietf:params:scim:api:messages:2.0:PatchOp"], "Operations": list(items)}


def replace(**attributes):
    return {"op": "replace", "value": attributes}


def references(*users):
    return [{"value": user["id"]} for user in users]


def path_of(resource):
    return f"/{resource['meta']['resourceType']}s/{resource['id']}"


class SCIM:
    """Sends requests with a new token of `owner` to the nodes in round-robin order."""

    def __init__(self, nodes, owner="olga"):
        created = cli_json(nodes[0], "token", "create", "directory", "--role", "scim", "--user", owner)
        self.nodes, self.token, self.id, self._turns = nodes, created["token"], created["id"], itertools.count()

    @classmethod
    def with_new_owner(cls, *nodes):
        nodes[0].cli("user", "create", "olga", "--role", "owner", "--generate-password")
        return cls(nodes)

    def request(self, method, path, body=None):
        with Connection(self.nodes[next(self._turns) % len(self.nodes)].port, token=self.token, timeout=100) as connection:
            return connection.request(method, PREFIX + path, body)

    def expect(self, status, method, path, body=None):
        """Returns the JSON body of a response that must have `status`."""
        response = self.request(method, path, body)
        assert response.status == status, (method, path, response.status, response.body)
        if status == 204:
            return None
        assert response.headers["content-type"] == "application/scim+json"
        assert status < 400 or response.json()["status"] == str(status)
        return response.json()

    def user(self, name, /, status=201, **attributes):
        body = {"schemas": [SCHEMAS + "User"], "userName": f"{name}@corp.example", "externalId": f"id-{name}"}
        return self.expect(status, "POST", "/Users", body | attributes)

    def group(self, name, *members, status=201, **attributes):
        body = {"schemas": [SCHEMAS + "Group"], "displayName": name, "members": references(*members)}
        return self.expect(status, "POST", "/Groups", body | attributes)

    def get(self, resource, status=200):
        return self.expect(status, "GET", path_of(resource))

    def list(self, kind="Users", status=200, **query):
        return self.expect(status, "GET", f"/{kind}?{urlencode(query)}")

    def patch(self, resource, *items, status=None):
        return self.expect(status or (200 if "userName" in resource else 204), "PATCH", path_of(resource), operations(*items))

    def delete(self, resource, status=204):
        return self.expect(status, "DELETE", path_of(resource))
