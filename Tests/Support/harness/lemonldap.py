"""Debian's LemonLDAP::NG as an external OpenID Connect provider on the loopback interface."""

import json
import os
import shutil
import subprocess
import time
from base64 import urlsafe_b64encode
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urlencode, urlsplit

from .browser import _Form
from .eventually import eventually
from .prerequisites import program, unpacked_command, unpacked_file

PACKAGE = "liblemonldap-ng-portal-perl"
SECRET = "s3"
APP = """use Plack::Builder; use Lemonldap::NG::Portal::Main;
my $app = Lemonldap::NG::Portal::Main->run({{configStorage => {{confFile => '{ini}'}}}});
builder {{ enable 'Plack::Middleware::Static', path => qr{{^/static/}},
    root => '{share}/portal/htdocs'; $app }};
"""


def encoded(content):
    return urlsafe_b64encode(content).decode().rstrip("=")


class Lemonldap:
    """A provider with the users `dwho` and `rtyler`, whose passwords equal their names. It redirects only to
    `callback`. `issuer` is its public URL if it runs behind a proxy.
    """

    def __init__(self, folder, port, callback, issuer=None):
        self.command = unpacked_command("usr/bin/plackup", "libplack-perl")
        self.folder, self.port = Path(folder), port
        self.issuer = issuer or f"http://localhost:{port}"
        for name in ("conf", "cache", "sessions", "psessions"):
            (self.folder / name).mkdir(parents=True)
        self.key = self.folder / "key"
        subprocess.run([program("openssl"), "genrsa", "-out", self.key, "2048"], check=True, capture_output=True)
        self._configure(callback)
        self.process = None
        self.start()

    def _configure(self, callback):
        words = ["openssl", "rsa", "-in", self.key, "-pubout"]
        public = subprocess.run(words, check=True, capture_output=True, text=True).stdout

        def store(name):
            return {"Directory": str(self.folder / name), "LockDirectory": str(self.folder / name)}

        client = {
            "ClientID": "warbler", "ClientSecret": SECRET, "RedirectUris": callback, "IDTokenSignAlg": "RS256",
            "BypassConsent": 1, "UserIDAttr": "uid", "IDTokenForceClaims": 1, "RequirePKCE": 1, "RefreshToken": 1,
        }  # fmt: skip
        model = unpacked_file("var/lib/lemonldap-ng/conf/lmConf-1.json", PACKAGE)
        settings = json.loads(model.read_text()) | {
            "portal": self.issuer + "/", "domain": urlsplit(self.issuer).hostname,
            "securedCookie": int(self.issuer.startswith("https:")), "requireToken": 0,
            "authentication": "Demo", "userDB": "Same", "passwordDB": "Demo",
            "issuerDBOpenIDConnectActivation": 1, "issuerDBOpenIDConnectRule": 1,
            "issuerDBOpenIDConnectPath": "^/oauth2/", "oidcServiceMetaDataIssuer": self.issuer,
            "oidcServiceKeyIdSig": "k1", "oidcServicePrivateKeySig": self.key.read_text(),
            "oidcServicePublicKeySig": public, "oidcServiceAllowAuthorizationCodeFlow": 1,
            "oidcRPMetaDataOptions": {
                "warbler": {f"oidcRPMetaDataOptions{name}": value for name, value in client.items()}
            },
            "oidcRPMetaDataExportedVars": {
                "warbler": {"name": "cn", "preferred_username": "uid", "email": "mail", "profile": "mail"},
            },
            "globalStorage": "Apache::Session::File", "globalStorageOptions": store("sessions"),
            "persistentStorage": "Apache::Session::File", "persistentStorageOptions": store("psessions"),
            "localSessionStorageOptions": {
                "namespace": "s", "default_expires_in": 600, "cache_root": str(self.folder / "cache"),
                "cache_depth": 3, "directory_umask": "007",
            },
        }  # fmt: skip
        (self.folder / "conf" / model.name).write_text(json.dumps(settings))
        self.ini = self.folder / "lemonldap-ng.ini"
        share = unpacked_file("usr/share/lemonldap-ng", PACKAGE)
        ini = unpacked_file("etc/lemonldap-ng/lemonldap-ng.ini", PACKAGE).read_text()
        ini = ini.replace("/var/lib/lemonldap-ng", str(self.folder))
        self.ini.write_text(ini.replace("/usr/share/lemonldap-ng", str(share)))
        (self.folder / "app.psgi").write_text(APP.format(ini=self.ini, share=share))

    def start(self):
        words = [*self.command, "-p", str(self.port), "-o", "127.0.0.1", str(self.folder / "app.psgi")]
        with (self.folder / "log").open("ab") as log:
            self.process = subprocess.Popen(
                words, env={**os.environ, "LLNG_DEFAULTCONFFILE": str(self.ini)}, stdout=log, stderr=log
            )

        def responds():
            assert self.process.poll() is None, (self.folder / "log").read_text()[-2000:]
            return self._responds()

        eventually(responds, "LemonLDAP::NG responds")

    def _responds(self):
        try:
            return self._request("GET", "/.well-known/openid-configuration", {})[0] == 200
        except OSError:
            return False

    def stop(self):
        self.process.kill()
        self.process.wait()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()

    def _request(self, method, path, cookies, form=None):
        connection = HTTPConnection("127.0.0.1", self.port, timeout=30)
        headers = {"Host": urlsplit(self.issuer).netloc}
        if cookies:
            headers["Cookie"] = "; ".join(f"{name}={value}" for name, value in cookies.items())
        if form is not None:
            headers["Content-Type"] = "application/x-www-form-urlencoded"
        connection.request(method, path, form and urlencode(form), headers)
        response = connection.getresponse()
        body = response.read().decode()
        for line in response.headers.get_all("Set-Cookie") or []:
            name, _, value = line.partition(";")[0].partition("=")
            cookies[name] = value
        connection.close()
        return response.status, response.headers.get("Location"), body

    def log_in(self, address, name):
        """Logs in at `address` with a new browser session and returns the redirect URL."""
        assert address.startswith(self.issuer), address
        parts = urlsplit(address)
        cookies = {}
        status, _, page = self._request("GET", f"{parts.path}?{parts.query}", cookies)
        assert status == 200, (status, page)
        form = {**_Form(page).fields, "user": name, "password": name}
        status, location, page = self._request("POST", parts.path, cookies, form)
        assert status == 302, (status, page)
        return location

    def send_teams(self, teams):
        """Restarts the provider with the claim `teams` for all users. It omits an empty claim.

        Existing sessions keep their teams, unless `teams` is None.
        """
        self.stop()
        path = self.folder / "conf" / "lmConf-1.json"
        settings = json.loads(path.read_text())
        settings["macros"]["teams"] = repr("; ".join(teams or []))
        settings["oidcRPMetaDataExportedVars"]["warbler"]["teams"] = "noTeams" if teams is None else "teams"
        settings["oidcRPMetaDataOptionsExtraClaims"] = {"warbler": {"profile": "name preferred_username teams"}}
        path.write_text(json.dumps(settings))
        shutil.rmtree(self.folder / "cache")
        self.start()

    def token_requests(self):
        """Returns the number of requests that the token endpoint has granted."""
        return (self.folder / "log").read_text().count('POST /oauth2/token HTTP/1.1" 200')

    def end_sessions(self):
        """Deletes all sessions and refresh tokens, so that the provider refuses to revalidate its users."""
        for folder in ("sessions", "cache"):
            for file in (self.folder / folder).rglob("*"):
                if file.is_file():
                    file.unlink(missing_ok=True)

    def logout_token(self, name, id):
        """Returns a logout token signed with the provider's key. Version 2.16 does not send one itself."""
        now = int(time.time())
        claims = {
            "iss": self.issuer, "aud": "warbler", "sub": name, "iat": now, "exp": now + 120, "jti": id,
            "events": {"http://schemas.openid.net/event/backchannel-logout": {}},
        }  # fmt: skip
        parts = [{"alg": "RS256", "kid": "k1", "typ": "logout+jwt"}, claims]
        text = ".".join(encoded(json.dumps(part).encode()) for part in parts)
        words = ["openssl", "dgst", "-sha256", "-sign", self.key]
        signature = subprocess.run(words, input=text.encode(), check=True, capture_output=True).stdout
        return f"{text}.{encoded(signature)}"
