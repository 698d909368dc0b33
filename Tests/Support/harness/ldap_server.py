"""A real OpenLDAP server (slapd) with test users, run as an ordinary process in its own directory."""

import subprocess
from pathlib import Path

from .eventually import eventually
from .node import free_port
from .prerequisites import program, unpacked_command, unpacked_file
from .sites import Certificate
from .wire import is_listening

SUFFIX = "dc=warbler,dc=test"
USERS = f"ou=people,{SUFFIX}"
GROUPS = f"ou=groups,{SUFFIX}"
SEARCHER = f"cn=warbler,{SUFFIX}"
SEARCHER_PASSWORD = "look but do not touch"
_ADMIN = f"cn=admin,{SUFFIX}"
_ADMIN_PASSWORD = "all of it"
ADA = {"uid": "ada", "password": "analytical engine", "name": "Ada Lovelace"}
#: A user whose DN contains the characters that have a special meaning in LDAP.
BOB = {"uid": "bob", "password": "b", "name": "Bob", "rdn": r'cn=\"Bob\, *(o)\+ \#1\"'}


class LDAPServer:
    """An LDAP server whose users log in by `uid` and have access while they have `employeeType: active`. A user's
    optional `folder` names an organizational unit.
    """

    def __init__(self, folder, users):
        self.command = unpacked_command("usr/sbin/slapd", "slapd")
        schemas, modules = unpacked_file("etc/ldap/schema", "slapd"), unpacked_file("usr/lib/ldap", "slapd")
        self.folder = Path(folder)
        self.folder.mkdir(parents=True)
        (self.folder / "data").mkdir()
        self.port, self.tls_port = free_port(), free_port()
        self.process = None
        certificate = Certificate(self.folder, ["127.0.0.1"])
        self.authority = certificate.chain
        self.conf = self.folder / "slapd.conf"
        # With `bind_anon_dn`, slapd accepts a DN with an empty password, so Warbler must reject it.
        self.conf.write_text(
            "\n".join(f'include "{schemas}/{name}.schema"' for name in ("core", "cosine", "inetorgperson", "nis"))
            + f"""
modulepath "{modules}"
moduleload back_mdb.so
moduleload memberof.so
allow bind_anon_dn
TLSCertificateFile {certificate.chain}
TLSCertificateKeyFile {certificate.key}
database mdb
maxsize 67108864
suffix "{SUFFIX}"
rootdn "{_ADMIN}"
rootpw "{_ADMIN_PASSWORD}"
directory "{self.folder}/data"
access to attrs=userPassword by anonymous auth by * none
access to filter=(description=large) attrs=member by * none
access to * by dn.exact="{SEARCHER}" read by * none
limits dn.exact="{SEARCHER}" size.soft=200 size.hard=200 size.prtotal=unlimited
overlay memberof
"""
        )
        top = [
            f"dn: {SUFFIX}\nobjectClass: dcObject\nobjectClass: organization\ndc: warbler\no: Warbler",
            f"dn: {USERS}\nobjectClass: organizationalUnit\nou: people",
            f"dn: {GROUPS}\nobjectClass: organizationalUnit\nou: groups",
            f"dn: {SEARCHER}\nobjectClass: organizationalRole\nobjectClass: simpleSecurityObject\ncn: warbler\n"
            f"userPassword: {SEARCHER_PASSWORD}",
        ]
        folders = {one["folder"] for one in users if "folder" in one}
        top += [f"dn: ou={name},{USERS}\nobjectClass: organizationalUnit\nou: {name}" for name in folders]
        self.dns = {one["uid"]: _dn(**one) for one in users}
        self._run([*self.command, "-T", "add", "-f", self.conf], top + [_entry(**one) for one in users])

    def settings(self, **changes):
        """Returns the LDAP settings for a node that uses this server."""
        return {
            "uris": [f"ldaps://127.0.0.1:{self.tls_port}"],
            "ca_file": str(self.authority),
            "bind_dn": SEARCHER,
            "bind_password": SEARCHER_PASSWORD,
            "base": USERS,
            "filter": "(employeeType=active)",
            **changes,
        }

    # Lifecycle

    def start(self):
        dns = f"ldap://127.0.0.1:{self.port} ldaps://127.0.0.1:{self.tls_port}"
        with open(self.folder / "log", "ab") as log:
            self.process = subprocess.Popen(
                [*self.command, "-f", self.conf, "-h", dns, "-d", "0"],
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

    # Users

    def _change(self, record):
        """Applies an LDIF change record. slapd's offline tools would give the users new IDs."""
        tool = program("ldapmodify", "ldap-utils")
        place = f"ldap://127.0.0.1:{self.port}"
        self._run([tool, "-x", "-H", place, "-D", _ADMIN, "-w", _ADMIN_PASSWORD], [record])

    def bind(self, place, password):
        """Binds directly with a DN and a password. Returns the exit status, which is 0 on success."""
        tool = program("ldapwhoami", "ldap-utils")
        words = [tool, "-x", "-H", f"ldap://127.0.0.1:{self.port}", "-D", place, "-w", password]
        return subprocess.run(words, capture_output=True).returncode

    def add_user(self, **user):
        self.dns[user["uid"]] = _dn(**user)
        self._change(_entry(**user).replace("\n", "\nchangetype: add\n", 1))

    def add_folder(self, folder, users):
        """Atomically adds an organizational unit with its users."""
        records = [f"dn: ou={folder},{SUFFIX}\nobjectClass: organizationalUnit\nou: {folder}"]
        records += [_entry(folder=folder, **user).replace(USERS, SUFFIX) for user in users]
        self._change("\n\n".join(record.replace("\n", "\nchangetype: add\n", 1) for record in records))
        self.dns |= {user["uid"]: _dn(folder=folder, **user) for user in users}
        self.move(folder, True)

    def add_group(self, name, *lines):
        """Adds a group with these LDIF lines. `description: large` hides `member`, as Active Directory does."""
        self.dns[name] = f"cn={name},{GROUPS}"
        self._change("\n".join([f"dn: {self.dns[name]}", "changetype: add", f"cn: {name}", *lines]))

    def set_members(self, group, names):
        """Creates or changes a `groupOfNames`, whose members are users or groups."""
        lines = [f"member: {self.dns[name]}" for name in names]
        if group in self.dns:
            self.change(group, "modify", "replace: member", *lines)
        else:
            self.add_group(group, "objectClass: groupOfNames", *lines)

    def change(self, name, kind, *lines):
        self._change("\n".join([f"dn: {self.dns[name]}", f"changetype: {kind}", *lines]))

    def reconfigure(self, old, new):
        """Restarts the server with a changed configuration."""
        self.stop()
        assert old in self.conf.read_text()
        self.conf.write_text(self.conf.read_text().replace(old, new))
        self.start()

    def set_active(self, uid, is_active):
        state = "active" if is_active else "left"
        self._change(f"dn: {self.dns[uid]}\nchangetype: modify\nreplace: employeeType\nemployeeType: {state}")

    def rename(self, uid, name):
        self._change(f"dn: {self.dns[uid]}\nchangetype: modify\nreplace: cn\ncn: {name}")

    def move(self, folder, is_there):
        """Atomically moves an organizational unit and its users out of the search base, or back into it."""
        old, new = (SUFFIX, USERS) if is_there else (USERS, SUFFIX)
        self._change(
            f"dn: ou={folder},{old}\nchangetype: modrdn\nnewrdn: ou={folder}\ndeleteoldrdn: 0\nnewsuperior: {new}"
        )

    def _run(self, command, records):
        text = "\n\n".join(records) + "\n"
        done = subprocess.run(command, input=text, text=True, capture_output=True)
        assert done.returncode == 0, done.stdout + done.stderr


def _dn(uid, folder=None, rdn=None, **_):
    return ",".join([rdn or f"uid={uid}", *([f"ou={folder}"] if folder else []), USERS])


def _entry(uid, password, name=None, **place):
    return "\n".join(
        [
            f"dn: {_dn(uid, **place)}",
            "objectClass: inetOrgPerson",
            f"uid: {uid}",
            f"cn: {name or uid}",
            f"sn: {name or uid}",
            *(f"{key}: {place[key]}" for key in ("mail", "l") if key in place),
            f"userPassword: {password}",
            "employeeType: active",
        ]
    )
