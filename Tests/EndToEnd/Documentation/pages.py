"""Reads the Markdown pages of the repository."""

import re

from harness import coverage

import reference
from reference import ROOT

MANUAL = ROOT / "Specs"
#: The specifications for contributors, which the packages do not contain.
FORMATS = MANUAL / "Formats"
#: The command that writes each generated page. Each command has a test that compares the page with its output.
GENERATED = {
    **{(reference.DIRECTORY / name).resolve(): reference.COMMAND for name in reference.PAGES if name.endswith(".md")},
    coverage.PAGE: coverage.COMMAND,
    MANUAL / "Design/Performance.md": "Tests/Benchmarks/write-page",
}

#: A fenced code block, with the groups `indent`, `language` and `code`.
FENCE = re.compile(r"^(?P<indent> *)```(?P<language>\w*)\n(?P<code>.*?)^ *```$", re.MULTILINE | re.DOTALL)


def all_pages():
    return sorted([ROOT / "README.md", *(ROOT / "Specs").rglob("*.md"), *(ROOT / "Tests").rglob("README.md")])


def hand_written():
    """Returns the README and the pages of Specs that no command generates, including the formats."""
    return [page for page in [ROOT / "README.md", *sorted(MANUAL.rglob("*.md"))] if page not in GENERATED]


def prose(page):
    """Returns the text of a page without its code blocks."""
    return FENCE.sub("", page.read_text())


def anchors(page):
    """Returns the anchors that GitHub derives from the headings of a page."""
    headings = re.findall(r"^#+ (.*)", prose(page), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def links(page):
    """Yields the target path and the anchor of each link that points into the repository."""
    for target in re.findall(r"\]\(([^)\s]+)\)", re.sub(r"`[^`\n]*`", "", prose(page))):
        if not re.match(r"[a-z]+:", target):
            path, _, anchor = target.partition("#")
            yield (page.parent / path).resolve() if path else page, anchor
