"""A real slapd with people in it, as an ordinary process with a folder of its own."""

import subprocess
from pathlib import Path

from .eventually import eventually
from .node import free_port
from .prerequisites import program, unpacked_command, unpacked_file
from .wire import is_listening

SUFFIX = "dc=warbler,dc=test"
PEOPLE = f"ou=people,{SUFFIX}"
SEARCHER = f"cn=warbler,{SUFFIX}"
SEARCHER_PASSWORD = "look but do not touch"
_ADMIN = f"cn=admin,{SUFFIX}"
_ADMIN_PASSWORD = "all of it"


class Directory:
    """People log in as `uid`, and belong here as long as they have `employeeType: active`. Some are in a `folder`."""

    def __init__(self, folder, people):
        self.command = unpacked_command("usr/sbin/slapd", "slapd")
        schemas, modules = unpacked_file("etc/ldap/schema", "slapd"), unpacked_file("usr/lib/ldap", "slapd")
        self.folder = Path(folder)
        self.folder.mkdir(parents=True)
        (self.folder / "data").mkdir()
        self.port, self.tls_port = free_port(), free_port()
        self.process = None
        self._make_certificate()
        self.conf = self.folder / "slapd.conf"
        # With `bind_anon_dn`, a name with an empty password is let in: what keeps people out is not slapd.
        self.conf.write_text(
            "\n".join(f'include "{schemas}/{name}.schema"' for name in ("core", "cosine", "inetorgperson"))
            + f"""
modulepath "{modules}"
moduleload back_mdb.so
allow bind_anon_dn
TLSCertificateFile {self.folder}/cert.pem
TLSCertificateKeyFile {self.folder}/key.pem
database mdb
maxsize 67108864
suffix "{SUFFIX}"
rootdn "{_ADMIN}"
rootpw "{_ADMIN_PASSWORD}"
directory "{self.folder}/data"
access to attrs=userPassword by anonymous auth by * none
access to * by dn.exact="{SEARCHER}" read by * none
"""
        )
        top = [
            f"dn: {SUFFIX}\nobjectClass: dcObject\nobjectClass: organization\ndc: warbler\no: Warbler",
            f"dn: {PEOPLE}\nobjectClass: organizationalUnit\nou: people",
            f"dn: {SEARCHER}\nobjectClass: organizationalRole\nobjectClass: simpleSecurityObject\ncn: warbler\n"
            f"userPassword: {SEARCHER_PASSWORD}",
        ]
        folders = {one["folder"] for one in people if "folder" in one}
        top += [f"dn: ou={name},{PEOPLE}\nobjectClass: organizationalUnit\nou: {name}" for name in folders]
        self.places = {one["uid"]: _place(**one) for one in people}
        self._run([*self.command, "-T", "add", "-f", self.conf], top + [_entry(**one) for one in people])

    def _make_certificate(self):
        command = [
            program("openssl"), "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
            "-days", "2", "-subj", "/CN=directory", "-addext", "subjectAltName=IP:127.0.0.1",
            "-keyout", self.folder / "key.pem", "-out", self.authority,
        ]  # fmt: skip
        subprocess.run(command, check=True, capture_output=True)

    @property
    def authority(self):
        return self.folder / "cert.pem"

    def settings(self, **changes):
        """For a node that asks this directory."""
        return {
            "uris": [f"ldaps://127.0.0.1:{self.tls_port}"],
            "ca_file": str(self.authority),
            "bind_dn": SEARCHER,
            "bind_password": SEARCHER_PASSWORD,
            "base": PEOPLE,
            "filter": "(employeeType=active)",
            **changes,
        }

    # Life

    def start(self):
        places = f"ldap://127.0.0.1:{self.port} ldaps://127.0.0.1:{self.tls_port}"
        with open(self.folder / "log", "ab") as log:
            self.process = subprocess.Popen(
                [*self.command, "-f", self.conf, "-h", places, "-d", "0"],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log,
            )  # fmt: skip

        def listens():
            assert self.process.poll() is None, f"slapd exited:\n{(self.folder / 'log').read_text()}"
            return is_listening(self.tls_port)

        eventually(listens, "slapd listens", 30)
        return self

    def stop(self):
        self.process.terminate()
        self.process.wait(30)

    def __enter__(self):
        return self.start()

    def __exit__(self, *_):
        if self.process.poll() is None:
            self.stop()

    # People

    def _change(self, record):
        """As LDIF has it. slapd's own tools would give people other IDs."""
        tool = program("ldapmodify", "ldap-utils")
        place = f"ldap://127.0.0.1:{self.port}"
        self._run([tool, "-x", "-H", place, "-D", _ADMIN, "-w", _ADMIN_PASSWORD], [record])

    def bind(self, place, password):
        """What the directory itself says to a name and a password: 0 is yes."""
        tool = program("ldapwhoami", "ldap-utils")
        words = [tool, "-x", "-H", f"ldap://127.0.0.1:{self.port}", "-D", place, "-w", password]
        return subprocess.run(words, capture_output=True).returncode

    def set_active(self, uid, is_active):
        state = "active" if is_active else "left"
        self._change(f"dn: {self.places[uid]}\nchangetype: modify\nreplace: employeeType\nemployeeType: {state}")

    def move(self, folder, is_there):
        """Takes a folder with all who are in it away from the others, at once, or brings it back."""
        old, new = (SUFFIX, PEOPLE) if is_there else (PEOPLE, SUFFIX)
        self._change(
            f"dn: ou={folder},{old}\nchangetype: modrdn\nnewrdn: ou={folder}\ndeleteoldrdn: 0\nnewsuperior: {new}"
        )

    def _run(self, command, records):
        text = "\n\n".join(records) + "\n"
        done = subprocess.run(command, input=text, text=True, capture_output=True)
        assert done.returncode == 0, done.stdout + done.stderr


def _place(uid, folder=None, rdn=None, **_):
    return ",".join([rdn or f"uid={uid}", *([f"ou={folder}"] if folder else []), PEOPLE])


def _entry(uid, password, name=None, **place):
    return "\n".join(
        [
            f"dn: {_place(uid, **place)}",
            "objectClass: inetOrgPerson",
            f"uid: {uid}",
            f"cn: {name or uid}",
            f"sn: {name or uid}",
            f"userPassword: {password}",
            "employeeType: active",
        ]
    )
