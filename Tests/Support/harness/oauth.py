"""An OAuth client of the server."""

import secrets
from base64 import urlsafe_b64encode
from hashlib import sha256
from urllib.parse import urlencode

from .matrix import Client
from .wire import Connection

METADATA = "/_matrix/client/v1/auth_metadata"


class App:
    """A native OAuth client that uses the nodes at `ports` and has the redirect URI `redirect`."""

    website = "https://pigeon.example"
    #: Redirect URIs for a loopback listener, a website and a custom URI scheme.
    program, site, system = "http://127.0.0.1:4711/done", "https://pigeon.example/done", "example.pigeon:/done"

    def __init__(self, ports, device, redirect=program):
        self.ports = ports
        self.device = device
        self.redirect = redirect
        self.verifier = secrets.token_urlsafe(48)
        with Connection(ports[0]) as connection:
            self.places = connection.request("GET", METADATA).json()
        registration = {
            "client_name": "Pigeon",
            "client_uri": self.website,
            "application_type": "native",
            "redirect_uris": ["http://127.0.0.1/done", self.site, self.system],
        }
        self.id = self.post("registration_endpoint", registration, 201)["client_id"]

    def post(self, endpoint, body, status=200):
        """Posts to an OAuth endpoint. Each request goes to the next node."""
        self.ports.append(self.ports.pop(0))
        path = "/" + self.places[endpoint].split("/", 3)[3]
        body = body if endpoint == "registration_endpoint" else urlencode(body).encode()
        with Connection(self.ports[0]) as connection:
            response = connection.request("POST", path, body)
        assert response.status == status, (response.status, response.body)
        return response.json()

    def address(self, **changes):
        """Returns the authorization URL that the app opens in a browser."""
        challenge = urlsafe_b64encode(sha256(self.verifier.encode()).digest()).decode().rstrip("=")
        return f"{self.places['authorization_endpoint']}?" + urlencode(
            {
                "response_type": "code",
                "client_id": self.id,
                "redirect_uri": self.redirect,
                "code_challenge": challenge,
                "code_challenge_method": "S256",
                "state": "a b",
                "scope": f"urn:matrix:client:api:* urn:matrix:client:device:{self.device}",
                **changes,
            }
        )

    def exchange(self, code, status=200):
        fields = {"grant_type": "authorization_code", "code": code, "client_id": self.id}
        more = {"redirect_uri": self.redirect, "code_verifier": self.verifier}
        return self.post("token_endpoint", fields | more, status)

    def refresh(self, token, status=200):
        fields = {"grant_type": "refresh_token", "refresh_token": token, "client_id": self.id}
        return self.post("token_endpoint", fields, status)


def device_of(port, token):
    """Returns the ID of the device that an access token belongs to."""
    with Client(port, token=token) as client:
        return client.get("/_matrix/client/v3/account/whoami")["device_id"]
