"""Renders the generated pages of Specs/Reference and the Prometheus rules from the output of the built programs."""

import functools
import json
import re
import subprocess
import textwrap
from pathlib import Path

from harness.node import binary

ROOT = Path(__file__).resolve().parents[3]
DIRECTORY = ROOT / "Specs" / "Reference"
COMMAND = "Tests/EndToEnd/Documentation/write-reference"


def output(program, *arguments):
    # The argument parser wraps its help at the width that COLUMNS names.
    return subprocess.check_output([program, *arguments], text=True, env={"COLUMNS": "100", "PATH": "/usr/bin:/bin"})


@functools.cache
def data():
    """Returns the settings, error codes, metrics, alerts, permissions, roles and admin commands that the code defines."""
    return json.loads(output(binary("reference-data")))


@functools.cache
def command_tree(program):
    """Returns the argument parser's description of a program and its subcommands."""
    return json.loads(output(binary(program), "--experimental-dump-help"))["command"]


def subcommands(command):
    return [sub for sub in command.get("subcommands", []) if sub["shouldDisplay"] and sub["commandName"] != "help"]


def _descendants(command):
    yield command
    for sub in subcommands(command):
        yield from _descendants(sub)


def _guide_link(citation):
    (page,) = DIRECTORY.parent.glob(f"[A-Z]*/{citation[1]}.md")
    return f"[{page.stem}](../{page.parent.name}/{page.name}{citation[2] or ''})"


def _inline(text):
    """Converts help text to one line of Markdown. Code spans stay as they are, and cited guides become links."""
    parts = re.split(r"(`[^`]*`)", " ".join(text.split()))
    for index in range(0, len(parts), 2):
        parts[index] = re.sub(r"[<*]", r"\\\g<0>", parts[index])
    return re.sub(r"`warbler guide (\w+)(#[\w-]+)?`", _guide_link, "".join(parts))


def _wrap(text, first="", rest=""):
    # A wrapped line must not begin with text that Markdown reads as a list item or a heading.
    line = re.sub(r" (?=(?:[-+>#]|\d+[.)])(?: |$))", "\0", _inline(text))
    wrapped = textwrap.fill(
        line, 100, initial_indent=first, subsequent_indent=rest, break_long_words=False, break_on_hyphens=False
    )
    return wrapped.replace("\0", " ")


def _prose(text):
    """Converts help text to Markdown blocks. Indented lines are examples or tables, and keep their layout."""
    blocks = []
    for index, part in enumerate(re.split(r"((?:^ {2,}.*\n?)+)", text, flags=re.MULTILINE)):
        if index % 2:
            blocks.append(f"```text\n{textwrap.dedent(part).rstrip()}\n```")
        else:
            blocks += [_wrap(paragraph) for paragraph in re.split(r"\n\s*\n", part) if paragraph.strip()]
    return blocks


def _table(header, rows):
    lines = [header, ["---"] * len(header), *rows]
    return "\n".join("| " + " | ".join(cell.replace("|", r"\|") for cell in line) + " |" for line in lines)


def _codes(names):
    return ", ".join(f"`{name}`" for name in names)


def _page(title, blocks):
    notice = f"<!-- {COMMAND} generates this page. Edit the Swift sources instead. -->"
    return "\n\n".join([f"# {title}", notice, *blocks]) + "\n"


def _spelling(argument):
    value = f"<{argument['valueName']}>"
    if argument["kind"] == "positional":
        return value + " ..." * argument["isRepeating"]
    names = ", ".join(("--" if name["kind"] == "long" else "-") + name["name"] for name in argument["names"])
    return names if argument["kind"] == "flag" else f"{names} {value}"


def _argument(argument):
    text = f"{argument.get('abstract', '')} {argument.get('discussion', '')}"
    if values := argument.get("allValues"):
        text += f" Values: {_codes(values)}."
    if default := argument.get("defaultValue"):
        text += f" Default: `{default}`."
    return _wrap(f"`{_spelling(argument)}`: {text}", "- ", "  ")


#: The subcommands that send an admin command with a different name.
_ADMIN_COMMANDS = {
    **{f"access.{edit}": "access.change" for edit in ("allow", "deny", "remove", "clear")},
    "backup.resume": "backup.start",
    "media.release": "media.quarantine",
}


def _required_permission(name):
    """Returns a paragraph with the permission that a subcommand needs, or nothing if it does not contact a node."""
    program, *words = name.split()
    sent = _ADMIN_COMMANDS.get(".".join(words), ".".join(words))
    rule = next((rule for rule in data()["commands"] if rule["name"] == sent), None)
    if program != "warbler" or not rule:
        return []
    text = f"[Permission](Permissions.md): `{rule['permission']}`"
    if rule["flag_permission"] != rule["permission"]:
        text += f", or `{rule['flag_permission']}` with `--{rule['flag']}`"
    return [text + "."]


def _command(command, common):
    name = " ".join([*command.get("superCommands", []), command["commandName"]])
    blocks = [f"{'###' if name.count(' ') > 1 else '##'} {name}", *_prose(command.get("abstract", ""))]
    # Every subcommand inherits these two options.
    inherited = ("help", "version") if " " in name else ()
    arguments = [a for a in command.get("arguments", []) if a["shouldDisplay"] and a["valueName"] not in inherited]
    if not subcommands(command):
        words = [f"[{_spelling(a)}]" if a["isOptional"] else _spelling(a) for a in arguments if a["valueName"] != "help"]
        usage = textwrap.fill(
            " ".join(word.replace(" ", "\0") for word in [name, *words]),
            100, subsequent_indent="    ", break_on_hyphens=False,
        )  # fmt: skip
        blocks.append("```text\n" + usage.replace("\0", " ") + "\n```")
    blocks += _required_permission(name)
    blocks += _prose(command.get("discussion", ""))
    if items := [item for item in map(_argument, arguments) if item not in common]:
        blocks.append("\n".join(items))
    if subcommands(command):
        rows = []
        for sub in subcommands(command):
            anchor = f"{name} {sub['commandName']}".replace(" ", "-")
            rows.append([f"[`{sub['commandName']}`](#{anchor})", _inline(sub["abstract"])])
        blocks.append(_table(["Subcommand", "Purpose"], rows))
    return blocks


def _cli():
    status = next(sub for sub in subcommands(command_tree("warbler")) if sub["commandName"] == "status")
    common = [_argument(a) for a in status["arguments"] if re.match(r"--(socket|config|json)\b", _spelling(a))]
    blocks = _prose(
        "This page describes the administration tool `warbler`, the server `warblerd` and the installation script "
        "`Deploy/run`. Each of them prints the same text when you pass `--help`.\n\n"
        "Most `warbler` commands accept the following options, which the sections below do not repeat."
    )
    blocks.append("\n".join(common))
    for program in ("warbler", "warblerd"):
        for command in _descendants(command_tree(program)):
            blocks += _command(command, common)
    blocks += ["## Deploy/run", f"```text\n{output(ROOT / 'Deploy' / 'run', '--help').rstrip()}\n```"]
    return _page("Command-line reference", blocks)


def _configuration():
    blocks = _prose(
        "This page lists every setting of the configuration file. A name such as `server.name` means the key `name` "
        "in the section `server`. In a section that is a list, `N` is the position of an entry, starting at 0. "
        "[Change the configuration](../HowTo/ChangeConfiguration.md) explains how to apply a change."
    )
    sections = data()["sections"]
    blocks.append("Sections:\n" + ",\n".join(f"[`{s['name']}`](#{s['name']})" for s in sections) + ".")
    for section in sections:
        blocks += [f"## {section['name']}", *_prose(section["text"])]
        for setting in section["settings"]:
            blocks += [f"### {setting['name']}", *_prose(setting["text"]), f"Default: `{setting['default']}`"]
    return _page("Configuration reference", blocks)


def _error_codes():
    blocks = _prose(
        "Error codes appear in the server log, in the output of `warbler` and in the response of `/readyz`. "
        "The command `warbler explain CODE` prints the same text as this page, and needs no running node."
    )
    errors = sorted(data()["errors"], key=lambda error: error["name"])
    rows = [[f"[{error['name']}](#{error['name'].lower()})", _inline(error["title"])] for error in errors]
    blocks.append(_table(["Code", "Summary"], rows))
    for error in errors:
        blocks += [f"## {error['name']}", f"**{_inline(error['title'])}**", *_prose(error["meaning"])]
        if error["exit_status"]:
            blocks.append(f"If this error stops `warblerd`, the exit status is {error['exit_status']}.")
        blocks += ["**Remedy**", *_prose(error["remedy"])]
    return _page("Error codes", blocks)


def _metrics():
    blocks = _prose(
        "Each node serves these Prometheus metrics at `/metrics`. Unless its description says otherwise, a "
        "metric is absent while its feature is not in use. "
        "[Monitor a cluster](../HowTo/Monitor.md) explains how to collect them and which alerts to define."
    )
    rows = [[f"`{m['name']}`", m["type"], _codes(m["labels"]), _inline(m["text"])] for m in data()["metrics"]]
    return _page("Metrics", [*blocks, _table(["Metric", "Type", "Labels", "Description"], sorted(rows))])


def _permissions():
    roles = data()["roles"]
    privileged = [role["name"] for role in roles if role["privileged"]]
    administrative = [p for p in data()["permissions"] if isinstance(p["grant"], list)]
    blocks = _prose(
        "Warbler uses role-based access control (RBAC). Each account has exactly one role, and each API endpoint "
        "and each `warbler` command requires a permission. "
        "[Access control](../Explanation/AccessControl.md) explains the rules, and "
        "[Manage roles](../HowTo/ManageRoles.md) shows how to assign a role."
    )
    blocks += ["## Roles", *_prose(
        "A role that has a permission to change accounts can use it only on accounts with the roles in the last "
        "column. If it has the permission `roles.assign`, it can assign only those roles. As an exception, a user "
        "with the role `administrator` can demote their own account."
    )]  # fmt: skip
    rows = [[f"`{role['name']}`", _inline(role["text"]), _codes(role["manages"]) or "none"] for role in roles]
    blocks.append(_table(["Role", "Description", "Manages"], rows))
    blocks += ["## Administrative permissions", *_prose(
        "A command that runs on a node, through the local admin socket, has all of these permissions. No role has "
        "`data.export`, so its operations are available only on that socket."
    )]  # fmt: skip
    rows = [
        [f"`{p['name']}`", _inline(p["text"]), "yes" if p["needs_approval"] else "no"] for p in administrative
    ]
    blocks.append(_table(["Permission", "Description", "Two-person approval"], rows))
    blocks += ["## Permissions of each role", *_prose(
        "This table applies to commands that run after `warbler login`. The roles that it omits have no "
        "administrative permission."
    )]  # fmt: skip
    rows = [[f"`{p['name']}`", *("yes" * (role in p["grant"]) for role in privileged)] for p in administrative]
    blocks.append(_table(["Permission", *privileged], rows))
    rows = [[f"`{p['name']}`", _inline(p["text"]), p["grant"]] for p in data()["permissions"] if p not in administrative]
    blocks += ["## Client permissions", _table(["Permission", "Description", "Granted to"], rows)]
    return _page("Roles and permissions", blocks)


def _duration(minutes):
    size, unit = next(one for one in ((1440, "d"), (60, "h"), (1, "m")) if minutes % one[0] == 0)
    return f"{minutes // size}{unit}"


def _alert_rules():
    rules = [rule for alert in data()["alerts"] for rule in alert["rules"]] + data()["prometheus_only"]
    text = """\
# Prometheus alert rules for Warbler. `warbler guide Monitor` explains how to install them.
# This file is generated from AlertCatalogue.swift.
#
# Use one scrape job per cluster, with a name that starts with "warbler". The rules group the nodes
# of a cluster by the job label.
groups:
"""
    for group in dict.fromkeys(rule["group"] for rule in rules):
        text += f"  - name: warbler-{group}\n    rules:\n"
        for rule in (rule for rule in rules if rule["group"] == group):
            expression = rule["expression"]
            lines = [
                f"- alert: {rule['name']}",
                "  expr: " + ("|\n" + textwrap.indent(expression, "    ") if "\n" in expression else expression),
                *([f"  for: {_duration(rule['minutes'])}"] if rule["minutes"] else []),
                f"  labels: {{severity: {rule['severity']}}}",
                "  annotations:",
                f"    summary: {rule['summary']}",
                f"    runbook: warbler guide Runbook#{rule['name'].lower()}",
            ]
            text += textwrap.indent("\n".join(lines), " " * 6) + "\n\n"
    return text.removesuffix("\n")


def _runbook():
    """Returns the runbook with a new index. The other sections are written by hand."""

    def links(rules):
        return [f"[{rule['name']}](#{rule['name'].lower()})" for rule in rules]

    rows = [
        [
            f"`{alert['name']}`", alert["target"], alert["severity"], _inline(alert["condition"]),
            _duration(alert["minutes"]) if alert["minutes"] else "at once",
            ", ".join(links(alert["rules"])) or _inline(alert["remedy"]),
        ]
        for alert in data()["alerts"]
    ]  # fmt: skip
    blocks = [
        "## Index",
        f"<!-- {COMMAND} generates this section from AlertCatalogue.swift. -->",
        _table(["Built-in alert", "Target", "Severity", "Condition", "Fires after", "Response"], rows),
        "Only Prometheus raises these warnings:",
        "\n".join(f"- {link}" for link in links(data()["prometheus_only"])),
    ]
    before, after = re.split(r"(?ms)^## Index\n.*?(?=^## )", (DIRECTORY / "Runbook.md").read_text())
    return before + "\n\n".join([*blocks, after])


#: The function that renders each generated file, by its path from `DIRECTORY`.
PAGES = {
    "CLI.md": _cli,
    "Configuration.md": _configuration,
    "ErrorCodes.md": _error_codes,
    "Metrics.md": _metrics,
    "Permissions.md": _permissions,
    "Runbook.md": _runbook,
    "../../Deploy/Monitoring/warbler-alerts.yml": _alert_rules,
}
