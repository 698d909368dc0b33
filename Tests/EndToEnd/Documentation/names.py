"""Finds the commands, options, settings, error codes, metrics and files that a text names but that do not exist."""

import functools
import re

from harness.node import binary

import reference
from reference import ROOT

#: A command ends at the end of a line or code span, at a shell operator or comment, or with its sentence.
_ARGUMENTS = r"((?:(?! [|#] | &&|[.,:] |[;`\n]).)*)"
_FILE_EXTENSION = re.compile(r"\.(?:md|py|sh|swift|json|jsonl|yaml|yml|txt|pem|crt|key|sock|log|org|com|net|example)\b")
#: These only resemble a command, a setting or an error code.
_LOOKALIKES = {
    "warbler peers",  # The first line of the file `peers`.
    "data.url",  # A field of a Matrix pusher.
    "warbler config differences",  # A line of `warbler cluster status`.
    "warbler email address",  # Two provider IDs of stored identities.
    "warbler email kind",
    "E-KEY",  # The prefix of several codes.
}
#: In the arguments of other programs, `warbler` names a package, a unit, a product, a release or a Compose service.
_OTHER_PROGRAMS = re.compile(
    r"\b(?:apt-get|apt-mark|helm|journalctl|Deploy/build) [^`\n]*|\bcompose (?:exec|run) [^`\n]*?warbler "
)


def _options(command):
    return {"--" + name["name"] for argument in command.get("arguments", []) for name in argument.get("names", [])}


def _unknown_options(arguments, known):
    return [option for option in re.findall(r"(?<![\w-])--[a-z][a-z0-9-]*", arguments) if option not in known]


def _command_errors(program, arguments):
    command, name = reference.command_tree(program), program
    for word in arguments.split():
        known = {sub["commandName"]: sub for sub in command.get("subcommands", [])}
        if not reference.subcommands(command) or not re.fullmatch(r"[a-z][a-z|-]*", word := word.rstrip(".,:)\"'")):
            break
        # `add|drain` names several subcommands.
        if unknown := [choice for choice in word.split("|") if choice and choice not in known]:
            return [f"{name} {choice}" for choice in unknown]
        command, name = known[word.split("|")[0]], f"{name} {word}"
    default = [sub for sub in command.get("subcommands", []) if sub["commandName"] == command.get("defaultSubcommand")]
    known = set().union(*map(_options, [command, *default]))
    return [f"{name} {option}" for option in _unknown_options(arguments, known)]


@functools.cache
def _script_options(script):
    text = reference.output(ROOT / script, "--help")
    if script == "Deploy/run":
        text += reference.output(binary("warbler"), "setup", "--help")
    return {"--help", *re.findall(r"--[a-z][a-z-]*", text)}


def _commands(text):
    text = _OTHER_PROGRAMS.sub("", text)
    for program, arguments in re.findall(rf"(?:(?<![\w/.=-])|(?<=bin/))(warblerd?) (?={_ARGUMENTS})", text):
        yield from _command_errors(program, arguments)
    # A code span may omit the name of the program: `backup start`.
    groups = "|".join(sub["commandName"] for sub in reference.command_tree("warbler")["subcommands"])
    for arguments in re.findall(rf"`((?:{groups}) [a-z][a-z-]*(?: (?:--[a-z-]+|[A-Z]+))*)`", text):
        yield from _command_errors("warbler", arguments)
    for script, arguments in re.findall(rf"(Deploy/(?:run|test|check)) (?={_ARGUMENTS})", text):
        yield from (f"{script} {option}" for option in _unknown_options(arguments, _script_options(script)))


@functools.cache
def settings():
    """Returns the names of all settings. In a list section, `N` stands for the position of an entry."""
    return {setting["name"] for section in reference.data()["sections"] for setting in section["settings"]}


@functools.cache
def _dotted_names():
    """Returns the settings, and the permissions and audit actions, whose names have the same form."""
    names = settings() | {name.replace(".N.", ".") for name in settings()}
    for path in (ROOT / "Sources").rglob("*.swift"):
        if "Configuration" not in path.parts:
            names |= set(re.findall(r'"([a-z]+\.[a-z_.-]+)"', path.read_text()))
    for path in (ROOT / "Sources").rglob("*.schema"):
        names |= set(re.findall(r"(?m)^admin ([a-z_.-]+)", path.read_text()))
    return names


def _settings(text):
    sections = "|".join(section["name"] for section in reference.data()["sections"])
    for name in re.findall(rf"(?<![\w./@:$-])(?:{sections})(?:\.[\w*-]+)+", text):
        pattern = re.escape(re.sub(r"\.\d+\.", ".N.", name)).replace(r"\*", ".*")
        if not _FILE_EXTENSION.search(name) and not any(re.fullmatch(pattern, known) for known in _dotted_names()):
            yield name


def _codes_and_metrics(text):
    codes = {error["name"] for error in reference.data()["errors"]}
    yield from (code for code in re.findall(r"\bE-[A-Z]+(?:-[A-Z0-9]+)*\b(?!-)", text) if code not in codes)
    metrics = {metric["name"] for metric in reference.data()["metrics"]}
    for name, wildcard in re.findall(r"(?<![\w/.])(warbler_[a-z_]+)([*…]?)", text):
        is_prefix = wildcard and any(metric.startswith(name) for metric in metrics)
        if not is_prefix and not {name, re.sub(r"_(bucket|sum|count)$", "", name)} & metrics:
            yield name


def _paths(text):
    for path in re.findall(r"(?<![\w/])(?:Sources|Tests|Deploy|Specs)/[\w/.+-]*\w(?![\w.+-]*[*{])", text):
        if not (ROOT / path).exists():
            yield path


def unknown(text):
    """Returns the names in `text` that do not exist."""
    text = re.sub(r"\\\n\s*", "", text)
    found = [*_commands(text), *_settings(text), *_codes_and_metrics(text), *_paths(text)]
    return [name for name in found if name not in _LOOKALIKES]
