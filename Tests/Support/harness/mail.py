"""An SMTP server (aiosmtpd) that records the messages that it accepts, and that can fail in several ways."""

import asyncio
import base64
import email
import email.policy
import html
import logging
import re
import ssl
import threading
import warnings

from .node import free_port
from .sites import Certificate

SENDER = "chat@example.org"
USERNAME = "warbler"
PASSWORD = "a secret: for %41 SMTP"

# aiosmtpd logs every command, and a traceback for every handshake that a test breaks on purpose.
logging.getLogger("mail.log").setLevel(logging.CRITICAL)


class Mail:
    """A received message, as Python's `email` package parses it."""

    def __init__(self, recipients, raw):
        #: The recipient in the envelope.
        (self.to,) = recipients
        self.raw = raw
        self.message = email.message_from_bytes(raw, policy=email.policy.strict)
        self.subject, self.message_id = str(self.message["Subject"]), str(self.message["Message-ID"])
        self.text, self.html = (
            self.message.get_body([kind]).get_content().replace("\r\n", "\n") for kind in ("plain", "html")
        )
        #: The distinct targets of the links in the HTML part.
        self.links = list(dict.fromkeys(map(html.unescape, re.findall(r'<a [^>]*?href="([^"]*)"', self.html))))

    def __repr__(self):
        return f"<Mail to {self.to}: {self.subject}>"

    def link(self, part=""):
        """Returns the first link that contains `part`."""
        found = [link for link in self.links if part in link]
        assert found, f"no link contains {part!r}: {self.links}"
        return found[0]

    def preview(self):
        """Returns the HTML part with its images embedded, for a browser."""
        page = self.html
        for part in self.message.walk():
            if part["Content-ID"]:
                data = base64.b64encode(part.get_content()).decode()
                page = page.replace(f"cid:{part['Content-ID'].strip('<>')}", f"data:{part.get_content_type()};base64,{data}")
        return page


class MailServer:
    """A server that runs until the test ends. `tls` is "starttls", "implicit" or None. With TLS, it requires AUTH."""

    def __init__(self, context, tls="starttls", mechanisms=("PLAIN", "LOGIN")):
        self.port = free_port()
        self.tls, self.mechanisms, self.password = tls, mechanisms, PASSWORD
        #: The accepted messages, the address of every RCPT command, and the number of connections.
        self.received, self.attempts, self.connections = [], [], 0
        #: The seconds between storing a message and acknowledging it.
        self.latency = 0
        #: The reply with which the server refuses the content of every message, or None.
        self.content_refusal = None
        #: The number of messages after which the server refuses to continue on a connection, or None.
        self.messages_per_connection = None
        folder = context.scratch / f"smtp-{self.port}"
        folder.mkdir(parents=True)
        certificate = Certificate(folder, ["localhost"], days=90)
        self._tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self._tls.load_cert_chain(certificate.chain, certificate.key)
        section = {"smtp_url": f"{'smtps' if tls == 'implicit' else 'smtp'}://localhost:{self.port}", "from": SENDER}
        if tls:
            section |= {"username": USERNAME, "password": PASSWORD, "ca_file": str(certificate.chain)}
        #: The settings of a node that uses this server. The node also needs `server.public_base_url`.
        self.settings = {"email": section}
        self._refusals, self._stalls, self._read = {}, {}, set()
        self._listener, self._sessions = None, []
        self._arrival = threading.Condition()
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()
        context.cleanup.callback(self._close)
        self.start()

    # Messages

    def to(self, address):
        """Returns all messages for an address, oldest first."""
        return [mail for mail in self.received if mail.to == address]

    def wait_for(self, to, subject="", seconds=30):
        """Waits for a message whose subject contains `subject`, and that no earlier call has returned."""
        def unread():
            return next((mail for mail in self.to(to) if subject in mail.subject and mail not in self._read), None)

        with self._arrival:
            mail = self._arrival.wait_for(unread, seconds)
            assert mail, f"Expected within {seconds} s: {subject!r} for {to}. Last messages: {self.received[-10:]}"
            self._read.add(mail)
        return mail

    # Faults

    def refuse(self, address, code=550, text="refused"):
        """Refuses an address as a sender and as a recipient. Like real servers, the reply repeats the address."""
        self._refusals[address] = f"{code} {text} <{address}>"

    def stall(self, address):
        """Withholds the reply to RCPT commands for an address."""
        self._stalls[address] = asyncio.Event()

    def accept(self, address):
        """Reverts `refuse` and `stall`."""
        self._refusals.pop(address, None)
        if stall := self._stalls.pop(address, None):
            self._loop.call_soon_threadsafe(stall.set)

    def start(self):
        """Listens on the server's port."""
        tls = self._tls if self.tls == "implicit" else None
        self._listener = self._run(self._loop.create_server(self._session, "127.0.0.1", self.port, ssl=tls))

    def stop(self):
        """Closes the port and aborts all connections."""
        async def stop():
            self._listener.close()
            for session in self._sessions:
                if session.transport:
                    session.transport.abort()
            self._sessions.clear()
            tasks = asyncio.all_tasks() - {asyncio.current_task()}
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

        self._run(stop())

    def _close(self):
        self.stop()
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    def _run(self, coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, self._loop).result(30)

    # The hooks of aiosmtpd

    def _session(self):
        from aiosmtpd.smtp import SMTP, AuthResult

        def authenticate(_server, _session, _envelope, _mechanism, login):
            return AuthResult(success=tuple(login) == (USERNAME.encode(), self.password.encode()), handled=False)

        starttls = self.tls == "starttls"
        # aiosmtpd does not notice implicit TLS, and warns about authentication without STARTTLS.
        warnings.filterwarnings("ignore", module="aiosmtpd")
        session = SMTP(
            self, hostname="localhost", loop=self._loop, tls_context=self._tls if starttls else None,
            require_starttls=starttls, auth_required=bool(self.tls), auth_require_tls=starttls,
            authenticator=authenticate, auth_exclude_mechanism={"PLAIN", "LOGIN"} - set(self.mechanisms),
        )  # fmt: skip
        session.accepted = 0
        self.connections += 1
        self._sessions.append(session)
        return session

    async def handle_MAIL(self, server, _session, envelope, address, _options):
        if server.accepted == self.messages_per_connection:
            return "421 4.7.0 too many messages"
        if refusal := self._refusals.get(address):
            return refusal
        envelope.mail_from = address
        return "250 OK"

    async def handle_RCPT(self, _server, _session, envelope, address, _options):
        self.attempts.append(address)
        if stall := self._stalls.get(address):
            await stall.wait()
        if refusal := self._refusals.get(address):
            return refusal
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server, _session, envelope):
        if self.content_refusal:
            return self.content_refusal
        with self._arrival:
            self.received.append(Mail(envelope.rcpt_tos, envelope.original_content))
            self._arrival.notify_all()
        server.accepted += 1
        await asyncio.sleep(self.latency)
        return "250 OK"
