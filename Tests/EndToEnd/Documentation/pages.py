"""Reads the Markdown pages of the repository."""

import re

from reference import ROOT

#: A fenced code block, with the groups `indent`, `language` and `code`.
FENCE = re.compile(r"^(?P<indent> *)```(?P<language>\w*)\n(?P<code>.*?)^ *```$", re.MULTILINE | re.DOTALL)


def all_pages():
    return sorted([ROOT / "README.md", *(ROOT / "Specs").rglob("*.md"), *(ROOT / "Tests").rglob("README.md")])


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
