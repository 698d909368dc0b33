"""Schemathesis tests: requests generated from the Matrix OpenAPI definitions, and responses validated against them."""

import json
import os
import random
import re
import subprocess
import sys
from pathlib import Path

import pytest

from harness import coverage, openapi
from harness.defaults import FEW, SELF_DEACTIVATION
from harness.matrix import Client
from harness.prerequisites import not_installed

SECONDS, SECONDS_LONG = 35, 600
CHECKS = (
    "not_a_server_error",
    "status_code_conformance",
    "content_type_conformance",
    "response_schema_conformance",
)
#: Statuses that any endpoint may return, according to the specification's list of common errors.
COMMON = ("400", "401", "403", "404", "405", "413", "429")
#: The number of processes. The generator calls Python's parser, which fails randomly if threads share it.
PARTS = 2
#: Operations that end the caller's session or account. Each one gets its own token.
SESSION_ENDING = (
    "POST /_matrix/client/v3/logout",
    "POST /_matrix/client/v3/logout/all",
    "POST /_matrix/client/v3/account/deactivate",
    "POST /_matrix/client/v3/account/password",
)


def served_only(document):
    """Removes the operations that the gateway does not implement."""
    served = {
        (endpoint.method.lower(), re.sub(r"\{\w+\}", "{}", template))
        for endpoint in coverage.served()
        for template in endpoint.templates
    }
    for path, methods in list(document["paths"].items()):
        for method in openapi.METHODS:
            if method in methods and (method, re.sub(r"\{\w+\}", "{}", path)) not in served:
                del methods[method]
        if not any(method in methods for method in openapi.METHODS):
            del document["paths"][path]


def loosen(document):
    """Relaxes the schemas where clients need a response that the specification does not allow."""
    # matrix-nio refuses a list of devices in which one of these is left out.
    device = document["components"]["x-parts"]["definitions_client_device"]["properties"]
    for name in ("display_name", "last_seen_ip", "last_seen_ts"):
        device[name]["type"] = [device[name]["type"], "null"]
    # Like Synapse, Warbler omits the fields if there is no TURN server: browsers reject an empty URI list.
    relay = document["paths"]["/_matrix/client/v3/voip/turnServer"]["get"]["responses"]["200"]
    del relay["content"]["application/json"]["schema"]["required"]
    # The key backup algorithm concerns only the user's devices. The server returns the value that they sent.
    for path in ("/_matrix/client/v3/room_keys/version", "/_matrix/client/v3/room_keys/version/{version}"):
        backup = document["paths"][path]["get"]["responses"]["200"]["content"]["application/json"]["schema"]
        del backup["properties"]["algorithm"]["enum"]
    # Some 401 schemas describe interactive authentication, and none describes a missing token.
    for _, _, operation in operations(document):
        for kind in operation["responses"]["401"].get("content", {}).values():
            kind["schema"] = {"anyOf": [kind["schema"], {"required": ["errcode", "error"]}]}


def operations(document):
    for path, methods in document["paths"].items():
        for method in openapi.METHODS:
            if method in methods:
                yield f"{method.upper()} {path}", methods, methods[method]


@pytest.mark.timeout(120)
@pytest.mark.long_timeout(900)
@pytest.mark.parametrize("is_sample", [pytest.param(True, id="sample", marks=pytest.mark.ci), False])
def test_responses_conform_to_the_matrix_openapi_schemas(context, is_sample):
    program = Path(sys.executable).with_name("st")
    if not program.exists():
        raise not_installed("The Python package schemathesis")
    document = openapi.whole()
    served_only(document)
    node = context.node(settings={**FEW, **SELF_DEACTIVATION, "limits": {"long_poll_timeout_seconds": 1}}).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room(preset="public_chat")
    values = {
        "roomId": room, "roomIdOrAlias": room, "userId": anna.user, "deviceId": anna.device,
        "eventId": anna.send(room, "first", "first"),
    }  # fmt: skip
    count = 0
    for _, methods, operation in operations(document):
        count += 1
        for status in COMMON:
            operation["responses"].setdefault(status, {"description": "an error that is common"})
        for parameter in (*methods.get("parameters", ()), *operation.get("parameters", ())):
            # Generated IDs refer to nothing, so the response would always be 404.
            if parameter.get("in") == "path" and parameter["name"] in values:
                parameter["schema"] = {"type": "string", "enum": [values[parameter["name"]], "x"]}
    loosen(document)
    settings = [f'headers = {{ Authorization = "Bearer {anna.token}" }}']
    for number, name in enumerate(SESSION_ENDING):
        token = Client.register(node.port, f"leaving{number}").token
        settings += [
            "[[operations]]", f'include-name = "{name}"',
            f'headers = {{ Authorization = "Bearer {token}" }}',
        ]  # fmt: skip
    # The short run uses a fixed seed, so that its result depends only on the code under test.
    seed = int(os.environ.get("WARBLER_SEED") or context.pick(1, random.randrange(1 << 31)))
    # The sample has a fixed size, because a busy machine can spend a short time limit on the generator's startup.
    extent = ["--phases", "examples,fuzzing", "--max-examples", "1"]
    if not is_sample:
        extent = ["--phases", "examples,coverage,fuzzing", "--max-time", str(context.pick(SECONDS, SECONDS_LONG))]
    runs = []
    for part in range(PARTS):
        directory = context.scratch / f"part{part}"
        directory.mkdir()
        (directory / "schemathesis.toml").write_text("\n".join(settings) + "\n")
        paths = dict(list(document["paths"].items())[part::PARTS])
        (directory / "openapi.json").write_text(json.dumps(document | {"paths": paths}))
        runs.append(
            subprocess.Popen(
                [
                    program, "run", "openapi.json", "--url", node.url, "--seed", str(seed),
                    *extent, "--workers", "1", "--checks", ",".join(CHECKS),
                    "--continue-on-failure", "--no-shrink",
                    "--generation-database", "none", "--request-timeout", "20", "--warnings", "off",
                ],
                cwd=directory, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
            )
        )  # fmt: skip
    try:
        outputs = [run.communicate()[0] for run in runs]
    finally:
        for run in runs:
            run.kill()
    assert node.is_running(), node.log_tail()
    sent = sum(int(number) for text in outputs for number in re.findall(r"(\d+) generated", text))
    context.note(f"{sent} requests to {count} operations; WARBLER_SEED={seed}")
    # The failures follow a long progress report.
    found = "\n".join(
        text[max(text.find("= ERRORS ="), text.find("= FAILURES =")) :]
        for run, text in zip(runs, outputs)
        if run.returncode
    )
    assert not found, f"WARBLER_SEED={seed} reproduces these requests\n{found}"
    assert sent > count, f"too few requests were generated:\n{outputs[0]}"
    node.stop()
