"""Debian's PostgreSQL as an ordinary process on the loopback interface."""

import asyncio
import os
import signal
import subprocess

import asyncpg

from .eventually import eventually
from .node import free_port
from .prerequisites import unpacked_command


def _command(name):
    # PostgreSQL refuses to run as root. In a user namespace it has another ID, and can still read root's files.
    wrapper = ["unshare", "--map-user=65534"] if os.geteuid() == 0 else []
    return [*wrapper, *unpacked_command(f"usr/lib/postgresql/*/bin/{name}", "postgresql-15")]


class Postgres:
    """A running server with one database. `login` holds the connection parameters."""

    def __init__(self, context, folder):
        port, password = free_port(), "it's a \\ password"
        self.login = {"host": "127.0.0.1", "port": port, "user": "chat", "password": password, "database": "postgres"}
        if not folder.exists():
            options = ["-U", "chat", "-A", "scram-sha-256", "--pwfile=/dev/stdin", "-E", "UTF8", "--locale=C", "-N"]
            subprocess.run([*_command("initdb"), *options, folder], input=password, text=True, check=True)
        log = folder.with_suffix(".log")
        with log.open("w") as output:
            options = ["-D", folder, "-h", "127.0.0.1", "-p", str(port), "-k", "", "-F", "-c", "jit=off"]
            process = subprocess.Popen([*_command("postgres"), *options], stderr=output)
        context.cleanup.enter_context(process)
        context.cleanup.callback(process.send_signal, signal.SIGINT)
        eventually(log.read_text, "PostgreSQL is ready", until=lambda text: "ready to accept connections" in text)

    def sql(self, statement):
        """Runs a statement and returns its rows."""

        async def fetch():
            connection = await asyncpg.connect(**self.login, ssl=False)
            try:
                return [tuple(row) for row in await connection.fetch(statement)]
            finally:
                await connection.close()

        return asyncio.run(fetch())
