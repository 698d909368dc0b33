#!/usr/bin/env python3
"""Usage: manual.py PROGRAM SECTION VERSION

Prints the manual page of a Warbler program, which it generates from the program's own help.
"""

import json
import subprocess
import sys

_SEE_ALSO = {"warbler": "warblerd (8)", "warblerd": "warbler (1)", "warbler-convert": "warbler (1)"}


def escape(text):
    text = text.replace("\\", r"\e").replace("-", r"\-").replace("'", r"\(aq").replace("`", r"\(ga")
    text = "".join(character if character.isascii() else rf"\[u{ord(character):04X}]" for character in text)
    return "\n".join(r"\&" + line if line.startswith(".") else line for line in text.split("\n"))


def paragraphs(text, separator=".PP"):
    """Yields the paragraphs of a help text. A paragraph with indented lines is a list and keeps its layout."""
    for index, paragraph in enumerate(filter(None, text.split("\n\n"))):
        if index:
            yield separator
        is_list = any(line.startswith(" ") for line in paragraph.split("\n"))
        yield from (".nf", escape(paragraph), ".fi") if is_list else (escape(paragraph),)


def description(item):
    return "\n\n".join(item[key] for key in ("abstract", "discussion") if item.get(key))


def arguments(command):
    """Returns the visible arguments, without the two that every command has."""
    return [
        argument for argument in command.get("arguments", [])
        if argument["shouldDisplay"] and (argument["kind"], argument["valueName"]) not in
        (("flag", "help"), ("flag", "version"))
    ]  # fmt: skip


def label(argument):
    value = rf"\fI{escape(argument['valueName'])}\fR" + ("..." if argument["isRepeating"] else "")
    if argument["kind"] == "positional":
        return f"[{value}]" if argument["isOptional"] else value
    names = (("--" if name["kind"] == "long" else "-") + name["name"] for name in argument["names"])
    return ", ".join(rf"\fB{escape(name)}\fR" for name in names) + (f" {value}" if argument["kind"] == "option" else "")


def synopsis(command, path):
    required = [label(item) for item in arguments(command) if item["kind"] == "positional" or not item["isOptional"]]
    subcommand = [r"\fIcommand\fR"] if any(subcommands(command, path)) else []
    return " ".join([rf"\fB{escape(path)}\fR", *subcommand, r"[\fIoptions\fR]", *required])


def options(items):
    for argument in items:
        default = f" The default is {argument['defaultValue']}." if argument.get("defaultValue") else ""
        yield from (".TP", label(argument), *paragraphs(description(argument) + default, ".IP"))


def subcommands(command, path):
    """Yields the visible commands below `command` with their full names, depth first."""
    for child in command.get("subcommands", []):
        if child["shouldDisplay"] and child["commandName"] != "help":
            yield child, f"{path} {child['commandName']}"
            yield from subcommands(child, f"{path} {child['commandName']}")


def page(root, section, version):
    name = root["commandName"]
    yield from (f'.TH {name.upper()} {section} "" "Warbler {version}"', ".nh", ".ad l")
    yield from (".SH NAME", rf"{name} \- {escape(root['abstract'].rstrip('.'))}")
    yield from (".SH SYNOPSIS", synopsis(root, name), ".SH DESCRIPTION", *paragraphs(description(root)))
    yield from (".SH OPTIONS", *options(item for item in root["arguments"] if item["shouldDisplay"]))
    if commands := list(subcommands(root, name)):
        yield ".SH COMMANDS"
    for command, path in commands:
        yield from (f'.SS "{escape(path)}"', synopsis(command, path), ".PP", *paragraphs(description(command)))
        yield from options(arguments(command))
    yield from (".SH SEE ALSO", f".BR {_SEE_ALSO[name]}")


if __name__ == "__main__":
    program, section, version = sys.argv[1:]
    root = json.loads(subprocess.check_output([program, "--experimental-dump-help"]))["command"]
    print(*page(root, section, version), sep="\n")
