"""MkDocs hooks that build the site from the same pages that a Git forge and the console show."""

import importlib.metadata
import posixpath
from pathlib import Path
from xml.etree import ElementTree

from markdown import Extension
from markdown.blockprocessors import BlockProcessor
from markdown_it import MarkdownIt
from mkdocs.exceptions import PluginError
from mkdocs.structure.files import File
from mkdocs.utils import get_relative_url

_MERMAID = "assets/mermaid.js"
_FORMATS = "Formats/README.md"


def _parse(text):
    """Returns the elements of a page, without its comments."""
    parser = MarkdownIt("commonmark").enable("table")
    # MkDocs would not find a Chinese anchor in its percent-encoded form.
    parser.normalizeLink = str
    html = parser.render(text)
    try:
        return ElementTree.fromstring(f"<div>{html}</div>")
    except ElementTree.ParseError as error:
        line = html.splitlines()[error.position[0] - 1]
        raise PluginError(f"The page contains unbalanced HTML. Put angle brackets in backticks, near: {line}") from None


class _CommonMark(BlockProcessor):
    """A parser for the whole page. The parser of MkDocs needs four spaces for everything that is nested in a list."""

    def test(self, parent, block):
        return True

    def run(self, parent, blocks):
        page = _parse("\n\n".join(blocks))
        blocks.clear()
        for element in page.iter():
            # The serializer would keep text that looks like an entity as it is.
            element.text, element.tail = (text and text.replace("&", "&amp;") for text in (element.text, element.tail))
            if element.tag == "pre" and element[0].get("class") == "language-mermaid":
                element.set("class", "mermaid")
        parent.extend(page)


class _CommonMarkExtension(Extension):
    def extendMarkdown(self, md):
        for name in ("fenced_code_block", "html_block"):
            md.preprocessors.deregister(name)
        md.treeprocessors.deregister("inline")
        md.parser.blockprocessors.register(_CommonMark(md.parser), "commonmark", 1000)


def _entry(title, path, guides):
    """Returns the navigation entry for a link. The index of a directory becomes a section with the pages it lists."""
    folder, name = posixpath.split(path)
    if name != "README.md" or not (guides / path).exists():
        return {title: path}
    targets = [each.get("href").partition("#")[0] for each in _parse((guides / path).read_text()).iter("a")]
    pages = dict.fromkeys(f"{folder}/{target}" for target in targets if target and "/" not in target)
    return {title: [path, *pages]}


def _navigation(guides):
    """Reads the index, in which a heading starts a chapter and each link below the heading names one of its pages."""
    navigation, chapter = [{"Home": "README.md"}], []
    for block in _parse((guides / "README.md").read_text()):
        if block.tag == "h2":
            chapter = []
            navigation.append({block.text: chapter})
        else:
            chapter.extend(_entry("".join(link.itertext()), link.get("href"), guides) for link in block.iter("a"))
    # The index cannot link to the formats, because the packages do not contain them.
    if (guides / _FORMATS).exists():
        navigation.append(_entry("Formats", _FORMATS, guides))
    return navigation


def on_config(config):
    config.nav = _navigation(Path(config.docs_dir))
    config.markdown_extensions.append(_CommonMarkExtension())


def on_files(files, config):
    source = importlib.metadata.distribution("mermaidx").locate_file("mermaidx/assets/mermaid.js")
    files.append(File.generated(config, _MERMAID, abs_src_path=str(source)))


def on_post_page(html, page, config):
    # Unless Mermaid is loaded already, the theme fetches it from another host. Only pages with diagrams need its 3 MB.
    if '<pre class="mermaid">' in html:
        html = html.replace("</head>", f'<script src="{get_relative_url(_MERMAID, page.url)}"></script></head>', 1)
    if page.url.startswith("zh-CN/"):
        html = html.replace('<html lang="en"', '<html lang="zh-CN"', 1)
    return html
