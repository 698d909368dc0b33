"""Writes Specs/Reference/MatrixCoverage.md: which operations of the Client-Server API are served, by which file, and which
test asks for them. Read from the specification's OpenAPI, the gateway's sources and its tests; only the reasons why
something is not served are kept here."""

import re
from collections import Counter
from pathlib import Path

from . import openapi

ROOT = Path(__file__).resolve().parents[3]
PAGE = ROOT / "Specs/Reference/MatrixCoverage.md"
COMMAND = "Tests/Integration/write-coverage"
GATEWAY = ROOT / "Sources/Server/Gateway"
TESTS = ROOT / "Tests/Server/GatewayTests"
#: They try every endpoint, whatever it does: no operation is what they are about.
WALKERS = ("BadInput", "Refusals/ReadyRequests.swift", "Support", "Endpoints/CoverageTests.swift")
#: What is too much or forbidden. Others tell more of what an operation is for.
HARM = ("Abuse/", "Limits/", "Endpoints/LimitTests")
RELEASES = ("/_matrix/client/r0", "/_matrix/client/v3")

#: Why an operation is not served: the first that fits. What fits none of these is missing.
REASONS = [
    (r"/3pid/(un)?bind$", "404 by design", "needs an identity server"),
    (r"/(email|msisdn)/requestToken$|/account/3pid", "later", "e-mail and phone numbers"),
    (r"/preview_url$", "later", "URL previews"),
    (r"/v3/search$", "later", "search"),
    (r"/appservice/|/thirdparty/", "later", "application services"),
    (r"/v[13]/admin/", "later", "the admin endpoints"),
    (r"/matrix/policy_server$", "later", "federation"),
    (r"/matrix/support$", "404 by design", "404 says that there is none; any web server may answer it"),
    (r"/initialSync$|/v3/events", "404 by design", "an older way to sync"),
]

HEAD = """\
# Coverage of the Client-Server API

Written by `{command}` from the specification's OpenAPI ({version}), the gateway's sources and its tests: change
those, and run it again. `Deploy/test` fails while this page is not what it writes.

Operation → file → test. Paths lie below `/_matrix/client/<version>`, or are whole where the version is —.
Files lie in `Sources/Server/Gateway/`, tests in `Tests/Server/GatewayTests/`. The test is one that asks for the
operation, of several the one that is most about it; who knows a better one may name it here, and it stays. What the
answers hold is the business of `Server/Reading` and `Core/Sync`, with tests of their own. Every row is also walked
by `BadInput/BadInputTests` (each field × each bad value), every row that changes something by `Endpoints/RoutingTests`
(nothing but a proposal leads to a 200), and what the specification has by schemathesis
(`Tests/Integration/tests/test_schemas.py`). A path that is not here is answered 404 `M_UNRECOGNIZED`, another method on
one of these paths 405. `Endpoints/CoverageTests` holds this page against the router, and asks for each operation
that is [not served](#not-served).

Rooms of versions 3 to 12 are made, joined and read, 11 unless the configuration or the request says
otherwise (`Rooms/RoomVersionTests`). Uploaded files ask for a token below the old paths, too.
"""

NOT_SERVED = """
## Not served

None of these has a stub: a client is told 404 `M_UNRECOGNIZED` (405 where another method of the path is served)
and knows where it stands. *Later* is in its turn on the way to the whole API; *404 by design* stays away; what is
*missing* should be there.
"""

TAIL = """
Guests are refused at registration. `GET /publicRooms` asks for a login unless `server.public_room_directory`
is set. `event_fields` of a filter is checked and otherwise ignored, as the specification allows. Push rules
judge mentions by `m.mentions` alone: the rules that search texts for names left the specification with
v1.17.
"""


class Served:
    """One endpoint of the gateway: `templates` are its whole paths."""

    def __init__(self, method, path, prefixes, file):
        self.method = method
        self.path = path
        self.prefixes = prefixes
        self.templates = [prefix + path for prefix in prefixes]
        self.file = file

    @property
    def rows(self):
        """(operation, versions) of each of its rows."""
        rows = {}
        for prefix in self.prefixes:
            version, path = "—", prefix + self.path
            if prefix.startswith("/_matrix/client/"):
                version, path = prefix.removeprefix("/_matrix/client/"), self.path
                if not version.startswith("unstable"):
                    version, _, below = version.partition("/")
                    path = f"/{below}{path}" if below else path
            rows.setdefault(f"{self.method} {path}", []).append(version)
        return rows.items()


# The router

_STRING = r'"((?:[^"\\]|\\.)*)"'


def served():
    """Every endpoint that a file of the gateway declares, in the order of files."""
    sources = {
        str(file.relative_to(GATEWAY)): file.read_text() for file in sorted(GATEWAY.rglob("*.swift"))
    }
    lists = {}
    for name, text in sources.items():
        for match in re.finditer(r"let (\w+)(?:: \[String\])? =\s*(\[\s*\"[^\]]*\][^\n]*)", text):
            lists.setdefault(match[1], match[2])

    def prefixes(text):
        found = []
        for part in re.findall(r"\[[^\]]*\]|[\w.]+", text):
            if part.startswith("["):
                found += re.findall(_STRING, part)
            else:
                found += prefixes(lists[part.removeprefix("Endpoint.")])
        return found

    endpoints = []
    declared = re.compile(
        r"let \w+ = Endpoint\(\s*\.(\w+),\s*" + _STRING + r"(?:,\s*prefixes: ([^\n]*?)(?:,\s|\)? \{|\n))?"
    )
    for name, text in sources.items():
        for match in declared.finditer(text):
            where = prefixes(match[3]) if match[3] else list(RELEASES)
            endpoints.append(Served(match[1].upper(), match[2], where, name))
    return endpoints


# The tests

_CALL = re.compile(r"\b(get|put|post|ask)\(")
_INTERPOLATION = re.compile(r"\\\(((?:[^()]|\((?:[^()]|\([^()]*\))*\))*)\)")
_TEXT = re.compile(r'"((?:' + _INTERPOLATION.pattern.replace("((?", "(?:(?", 1) + r'|[^"\\]|\\[^(])*)"')
#: A text, a name, or something else, which may be any text.
_TERM = re.compile(_TEXT.pattern + r"|(\w+)(?![\w.(\[])|([^\s,)]+)")
_PLUS = re.compile(r"\s*\+\s*")
#: How far names are followed, and how many values one has.
_DEPTH_MAX, _VALUES_MAX = 5, 40


class Function:
    """A test, or a function that tests call."""

    def __init__(self, file, name, claim, text):
        self.file = file
        self.name = name
        self.claim = claim
        self.text = text
        #: Endpoints, each as often as it is asked.
        self.asked = Counter()


def functions():
    """(whole text, functions) of each file of tests."""
    for path in sorted(TESTS.rglob("*.swift")):
        name = str(path.relative_to(TESTS))
        if name.startswith(WALKERS):
            continue
        text = path.read_text()
        found, end_of_last = [], 0
        for match in re.finditer(r"^(    |)(?:private |static )*func (\w+)", text, re.M):
            end = text.find(f"\n{match[1]}}}\n", match.start())
            # A test's attribute stands before it.
            attribute = re.search(r"@Test\(\s*" + _TEXT.pattern, text[end_of_last : match.start()])
            claim = attribute and re.sub(r"\s+", " ", attribute[1]).replace('\\"', '"')
            body = text[match.start() : end]
            found.append(Function(name.removesuffix(".swift"), match[2], claim, body))
            end_of_last = max(end, match.end())
        yield text, found


def _arguments(text, start):
    """Where each argument or parameter begins, after the opening bracket at `start`."""
    depth, begins = 0, True
    while start < len(text):
        if begins:
            start = re.compile(r"\s*").match(text, start).end()
            if text[start : start + 1] == ")":
                return
            yield start
            begins = False
        if raw := re.compile(r'#".*?"#|#"""', re.S).match(text, start):
            start = raw.end()
        elif literal := _TEXT.match(text, start):
            start = literal.end()
        else:
            if text[start] in "([{":
                depth += 1
            elif text[start] in ")]}":
                depth -= 1
                if depth < 0:
                    return
            begins = text[start] == "," and depth == 0
            start += 1


class Names:
    """The texts that a file's names may stand for: what is assigned, looped over, or passed."""

    def __init__(self, whole, text, passed):
        self.texts = (text, whole)
        self.passed = passed
        #: Names whose values are just being read: none stands for itself.
        self.open = []
        self.known = {}

    def expression(self, text, start):
        """What may stand at this place of a text: `*` for a part that varies, `**` for an end that does."""
        values = [""]
        while term := _TERM.match(text, start):
            if term[1] is not None:
                parts = self.literal(term[1])
            else:
                parts = self.named(term[2]) if term[2] else ["**"]
            values = [value.replace("**", "*") + part for value in values for part in parts]
            plus = _PLUS.match(text, term.end())
            values = list(dict.fromkeys(values))[:_VALUES_MAX]
            if not plus:
                break
            start = plus.end()
        return values

    def literal(self, text):
        values, end = [""], 0
        for inner in _INTERPOLATION.finditer(text):
            name = inner[1] if re.fullmatch(r"\w+", inner[1]) else None
            parts = self.named(name) if name else ["*"]
            parts = [part.replace("**", "*") for part in parts]
            values = [value + text[end : inner.start()] + part for value in values for part in parts]
            values, end = values[:_VALUES_MAX], inner.end()
        return [value + text[end:] for value in values]

    def named(self, name):
        if name in self.known:
            return self.known[name]
        if self.open.count(name) == 3 or len(self.open) == _DEPTH_MAX:
            return ["**"]
        starts = []
        # `let path = "/rooms/" + path`: the second is a parameter.
        for text in self.texts if name not in self.open else ():
            starts += [
                (text, match.end())
                for match in re.finditer(rf"(?:let|var) {name}(?:: String)? =\s", text)
            ]
            for match in re.finditer(rf"for {name} in \[([^\]]*)\]", text):
                starts += [(match[1], each.start()) for each in _TEXT.finditer(match[1])]
            if starts:
                break
        starts += [(self.texts[1], start) for start in self.passed.get(name, ())]
        self.open.append(name)
        found = [value for where in starts[:_VALUES_MAX] for value in self.expression(*where)]
        self.open.pop()
        values = list(dict.fromkeys(found))[:_VALUES_MAX] or ["**"]
        if not self.open:
            self.known[name] = values
        return values


def _passed(text):
    """For each parameter of the file's functions, where calls and defaults give it a value."""
    found = {}
    for function in re.finditer(r"func (\w+)\(", text):
        parameters = [
            re.compile(r"(\w+)(?: (\w+))?: String( = )?").match(text, start)
            for start in _arguments(text, function.end())
        ]
        if not any(parameters):
            continue
        calls = [
            list(_arguments(text, call.end()))
            for call in re.finditer(rf"(?<!func )\b{function[1]}\(", text)
        ]
        for place, parameter in enumerate(parameters):
            if not parameter:
                continue
            starts = found.setdefault(parameter[2] or parameter[1], [])
            if parameter[3]:
                starts.append(parameter.end())
            for arguments in calls:
                for count, start in enumerate(arguments):
                    label = re.compile(r"(\w+): ").match(text, start)
                    if label and label[1] == parameter[1]:
                        starts.append(label.end())
                    elif not label and parameter[1] == "_" and count == place:
                        starts.append(start)
    return found


def _requests(names):
    """(method, path with * for what varies) of each request in a function's text."""
    text = names.texts[0]
    for call in _CALL.finditer(text):
        starts = list(_arguments(text, call.end()))
        if not starts:
            continue
        methods = [call[1].upper()]
        if call[1] == "ask":
            methods = names.expression(text, starts.pop(0))
        for path in names.expression(text, starts[0]) if starts else ():
            path = path.split("?")[0]
            if path.startswith("/"):
                path = path if path.startswith(("/_matrix", "/.well-known")) else RELEASES[-1] + path
                yield from ((method, path) for method in methods)


def _fits(template, path):
    """How many parts are the same words where this path may be one of the template; None where it is not."""
    wanted, given = template.split("/"), path.split("/")
    open_end = given[-1].endswith("**")
    if open_end:
        # After a slash comes at least one more part.
        given = given[:-1] + ([given[-1][:-2]] if given[-1] != "**" else ["*"])
        wanted = wanted[: len(given)]
    if len(wanted) != len(given):
        return None
    same = 0
    for place, part in zip(wanted, given):
        if place.startswith("{"):
            if not part:
                return None
        elif place == part:
            same += 1
        else:
            return None
    return same


def ask(endpoints):
    """For each endpoint, the tests that ask for it, the best one the least: (…, file, claim)."""
    by_template = [(endpoint, template) for endpoint in endpoints for template in endpoint.templates]

    def endpoint_of(method, path):
        fitting = [
            (-same, len(template), endpoint.path, endpoint)
            for endpoint, template in by_template
            if method == endpoint.method and (same := _fits(template, path)) is not None
        ]
        return min(fitting, key=lambda each: each[:3])[3] if fitting else None

    tests = {endpoint: [] for endpoint in endpoints}
    for whole, found in functions():
        passed = _passed(whole)
        for function in found:
            for method, path in set(_requests(Names(whole, function.text, passed))):
                if endpoint := endpoint_of(method, path):
                    function.asked[endpoint] += 1
        helpers = [
            each for each in found
            if not each.claim and each.asked and not _CALL.match(each.name + "(")
        ]  # fmt: skip
        for function in found:
            if not function.claim:
                continue
            asked = function.asked.copy()
            for helper in helpers:
                if re.search(rf"\b{helper.name}\(", function.text):
                    asked += helper.asked
            for endpoint, times in asked.items():
                about = times / asked.total()
                is_harm = function.file.startswith(HARM)
                tests[endpoint].append((is_harm, 1 - about, function.file, function.claim))
    return tests


# The page


def _cell(file, claim):
    return f"{claim.replace('|', '/')} (`{file}`)"


def write(present=""):
    """The page. A test that `present` names stays while it is there and asks for the operation."""
    endpoints = served()
    tests = ask(endpoints)
    kept = dict(re.findall(r"^\| (`[^`]+`) \| .* \| (.+) \|$", present, re.M))
    by_name = {}
    for endpoint in endpoints:
        for template in endpoint.templates:
            by_name[endpoint.method, re.sub(r"\{\w+\}", "{}", template)] = endpoint
    sections, missing = {}, []
    placed = set()
    for path, methods, _ in openapi.Files().paths():
        path = path.strip()
        for method in openapi.METHODS:
            if method not in methods:
                continue
            endpoint = by_name.get((method.upper(), re.sub(r"\{\w+\}", "{}", path)))
            section = methods[method].get("tags", ["Discovery"])[0]
            if endpoint is None:
                missing.append((section, method.upper(), path))
            elif endpoint not in placed:
                placed.add(endpoint)
                sections.setdefault(section, []).append(endpoint)
    beside = [endpoint for endpoint in endpoints if endpoint not in placed]

    lines = [HEAD.format(command=COMMAND, version=openapi.version())]
    nameless = []
    for title, rows in [*sorted(sections.items()), ("Beside the specification", beside)]:
        lines.append(f"## {title[:1].upper()}{title[1:]}\n")
        lines += ["| Operation | Versions | File | Test |", "|---|---|---|---|"]
        for endpoint in rows:
            choice = sorted(tests[endpoint])
            cells = [_cell(file, claim) for *_, file, claim in choice]
            for operation, versions in endpoint.rows:
                old = kept.get(f"`{operation}`")
                cell = old if old in cells else cells[0] if cells else "**none by name**"
                if not cells:
                    nameless.append(operation)
                lines.append(f"| `{operation}` | {', '.join(versions)} | `{endpoint.file}` | {cell} |")
        lines.append("")
    lines[-1:] = [NOT_SERVED, "| Operation | Version | State | Why |", "|---|---|---|---|"]
    for section, method, path in sorted(missing):
        state, why = next(
            ((state, why) for fits, state, why in REASONS if re.search(fits, path)), ("missing", "")
        )
        version, path = re.match(r"(?:/_matrix/client/(v\d)(?=/))?(.+)", path).groups()
        lines.append(f"| `{method} {path}` | {version or '—'} | {state} | {why or '—'} |")
    return "\n".join([*lines, TAIL]), nameless
