"""Tests that a bit flip in any file is either harmless, or reported with the other data intact.

Each trial copies the data directory, flips one bit in one file and starts a server on the copy. The
server may refuse to start with a catalogued error code (`E-…`), or respond exactly as before. It
may also stop, or return errors for the corrupt data, if its diagnostic log or `log verify` reports
the corruption. Changed data, termination by a signal and a hang are failures.

A refused start must not change any byte of the log. At most the entries that overlap the block of
the flipped bit may be lost. If the corruption makes a whole file unreadable (a header, an index or
the MANIFEST), the error must name the file.
"""

import json
import random
import re
import shutil
import threading
from urllib.parse import quote

import pytest

from harness import api_snapshot, write_ahead
from harness.file_encryption import written
from harness.node import Node, NotReady, free_port
from harness.sample_data import SampleData

WORKERS = 2
#: Flips per kind of file. This is a count, not a duration, so a slow machine tests just as much.
FLIPS, FLIPS_LONG = 30, 1_000
FAILURES_MAX = 40
#: Matches a catalogued error code, except the irrelevant warning about the root key's location.
CODE = re.compile(r"\bE-(?!KEY-003)[A-Z]+-\w+")
SETTINGS = {"partitions": {"count": 4}, "logging": {"level": "info"}}
#: A table block has 8 KiB, and a log record has at least 96 bytes
#: (Specs/Formats/LogRecord.md).
RECORDS_PER_TABLE_BLOCK = 8_192 // 96 + 1
CORRUPT_STATUS = 2
#: Presence is not stored, and depends on the timing of the requests.
NO_PRESENCE = quote('{"presence":{"not_types":["m.presence"]}}')


def kind_of(path, data):
    """Returns the kind of a file, for example `log/*.sst` for `log/000123.sst`."""
    relative = str(path.relative_to(data))
    return re.sub(r"\d+", "*", relative)


def _prepare(context):
    """Returns a stopped node that has every kind of file, its sample data and its responses."""
    node = context.node("pristine", settings=SETTINGS).start()
    sample = SampleData(node, messages=15)
    node.stop()
    node.start()  # The restart moves the first run's write-ahead log into table files.
    sample.close()
    anna, ben = sample.clients[:2]
    for number in range(30):
        anna.send(sample.rooms[0], f"late{number}", f"late {number}")
    before = {}
    _collect_responses(sample, node.port, before)
    node.kill()  # The newest entries are in the write-ahead log only.
    return node, sample, before


def _collect_responses(sample, port, found):
    """Adds to `found` the responses to a set of requests that reads every table."""
    for client in sample.clients[:2]:
        with client.clone(port) as reader:
            user = quote(client.user)
            paths = [
                f"/_matrix/client/v3/sync?full_state=true&timeout=0&filter={NO_PRESENCE}",
                f"/_matrix/client/v3/profile/{user}",
                f"/_matrix/client/v3/user/{user}/account_data/org.warbler.settings",
                "/_matrix/client/v3/pushrules/",
            ]
            for room in sample.rooms:
                base = f"/_matrix/client/v3/rooms/{quote(room)}"
                paths += [f"{base}/state", f"{base}/messages?dir=b&limit=1000"]
            for path in paths:
                response = reader.connection.request("GET", path)
                found[client.user, path] = response.status, api_snapshot.normalize(response.body)


def _content(directory):
    """Returns a mapping of name → content for the files in a directory."""
    return {path.name: path.read_bytes() for path in directory.iterdir() if path.is_file()}


class Trials:
    """A runner that distributes bit flips to workers, cycling through the file kinds, and collects
    outcomes.
    """

    def __init__(self, context, node, sample, before):
        self.context = context
        self.node = node
        self.sample = sample
        self.before = before
        self.files = {}
        for path in sorted(node.data.rglob("*")):
            if path.is_file() and path.stat().st_size and path.name != "lock":
                self.files.setdefault(kind_of(path, node.data), []).append(path)
        self.writes = {
            path: write_ahead.writes(node, path) for path in (node.data / "log").glob("*.log")
        }
        self.lock = threading.Lock()
        self.seed = random.randrange(1 << 32)
        self.outcomes = {kind: {} for kind in self.files}
        self.failures = []
        self.each = context.pick(FLIPS, FLIPS_LONG)
        self.plan = ((kind, number) for number in range(self.each) for kind in sorted(self.files))

    def run(self):
        workers = [
            threading.Thread(target=self._work, args=(number,), daemon=True)
            for number in range(WORKERS)
        ]
        for worker in workers:
            worker.start()
        for worker in workers:
            worker.join()

    def _next(self):
        with self.lock:
            if len(self.failures) >= FAILURES_MAX:
                return None
            return next(self.plan, None)

    def _work(self, number):
        directory = self.context.scratch / f"worker{number}"
        port = free_port()
        while (trial := self._next()) is not None:
            kind, count = trial
            rng = random.Random(f"{self.seed} {kind} {count}")
            path = rng.choice(self.files[kind])
            bit = rng.randrange(len(written(path)) * 8)
            try:
                outcome = self._try(directory, port, path, bit)
            except AssertionError as error:
                outcome = "FAILED"
                with self.lock:
                    where = f"{path.relative_to(self.node.data)}, byte {bit // 8}, bit {bit % 8}"
                    self.failures.append(f"{where}: {error}")
            with self.lock:
                outcomes = self.outcomes[kind]
                outcomes[outcome] = outcomes.get(outcome, 0) + 1

    def _try(self, directory, port, path, bit):
        shutil.rmtree(directory, ignore_errors=True)
        data = directory / "data"
        shutil.copytree(self.node.data, data)
        flipped = data / path.relative_to(self.node.data)
        with open(flipped, "r+b") as file:
            file.seek(bit // 8)
            byte = file.read(1)[0]
            file.seek(bit // 8)
            file.write(bytes([byte ^ 1 << bit % 8]))
        other = Node(directory, data=data, settings=SETTINGS, port=port)
        other.write_key(self.node.key.read_text().strip())
        try:
            return self._check_outcome(other, path, bit // 8)
        finally:
            other.close()

    def _check_outcome(self, other, path, byte):
        log = _content(other.data / "log")
        try:
            other.start(seconds=30)
        except NotReady as refusal:
            assert refusal.status is not None, f"the node neither became ready nor exited\n{other.log_tail(8)}"
            error_code = self._exit_error_code(other)
            if path.parent.name == "log":
                assert _content(other.data / "log") == log, f"{error_code}, and the log was changed"
                self._check_loss_is_bounded(other, path, byte)
            return f"refused {error_code}"
        after = {}
        try:
            _collect_responses(self.sample, other.port, after)
        except OSError as error:
            try:
                other.wait_exit(20)
            except AssertionError as running:
                raise AssertionError(f"request {len(after) + 1} failed with {error!r}, but {running}") from error
        changed = [key for key in after if after[key] != self.before[key]]
        other_data = [key for key in changed if after[key][0] < 500]
        assert not other_data, "other data:\n" + "\n".join(
            api_snapshot.differences(
                {key: self.before[key] for key in other_data},
                {key: after[key] for key in other_data},
            )[:2]
        )
        if not other.is_running():
            return f"stopped {self._exit_error_code(other)}"
        verified = other.cli("log", "verify", check=False)
        if not other.is_running():
            return f"stopped {self._exit_error_code(other)}"
        named = verified.returncode != 0 or CODE.search(other.log_text())
        assert named or not changed, f"requests failed, but no corruption was reported: {changed[:2]}"
        return "named" if named else "unchanged"

    def _check_loss_is_bounded(self, other, path, byte):
        """Checks that only the entries that the flipped bit affects would be lost."""
        result = other.cli("log", "verify", "--json", "--config", str(other.config), check=False)
        output = result.stdout + result.stderr
        if result.returncode != CORRUPT_STATUS:
            assert result.returncode != 0 and path.name in output, f"the output does not name the file\n{output}"
            return
        lost = write_ahead.lost(json.loads(result.stdout)["corrupt"])
        if path in self.writes:
            records_at_risk = write_ahead.records_at_risk(self.writes[path], byte)
            assert lost <= records_at_risk, f"unaffected entries were lost: {sorted(lost - records_at_risk)[:9]}"
        else:
            assert len(lost) <= RECORDS_PER_TABLE_BLOCK, f"{len(lost)} entries lost for one block"

    @staticmethod
    def _exit_error_code(other):
        """Returns the daemon's error code. Fails if it was killed by a signal or logged no code."""
        status = other.process.wait(20)
        assert status > 0, f"killed by signal {-status}\n{other.log_tail(8)}"
        code = CODE.search(other.log_text())
        assert code, f"exited with status {status} without a code\n{other.log_tail(8)}"
        assert code[0] != "E-NODE-START", f"the error code is not specific\n{other.log_tail(8)}"
        return code[0]


@pytest.mark.timeout(1_200)
@pytest.mark.long_timeout(14_000)
def test_bit_flip_in_any_file_is_reported_or_harmless(context):
    node, sample, before = _prepare(context)
    broken = [key for key, value in before.items() if value[0] >= 500]
    assert not broken, broken
    trials = Trials(context, node, sample, before)
    context.note(f"seed {trials.seed}")
    trials.run()
    counts = {kind: sum(outcomes.values()) for kind, outcomes in trials.outcomes.items()}
    for kind, outcomes in sorted(trials.outcomes.items()):
        summary = ", ".join(f"{count} {outcome}" for outcome, count in sorted(outcomes.items()))
        print(f"    {kind}: {summary}")
    context.note(f"{sum(counts.values())} flips in {len(counts)} kinds of files")
    assert not trials.failures, f"{len(trials.failures)} flips failed:\n" + "\n".join(
        trials.failures[:10]
    )
    expected = {
        "log/*.sst", "log/*.log", "log/MANIFEST-*", "log/CURRENT", "mark", "keys/KEYRING",
        "keys/CLUSTER-KEYRING",
    }  # fmt: skip
    assert expected <= counts.keys(), f"no file of the kinds {sorted(expected - counts.keys())}"
    assert min(counts.values()) == trials.each, f"not every kind got its flips: {counts}"
