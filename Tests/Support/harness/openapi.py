"""A reader for the OpenAPI files of the Matrix Client-Server API, which `Tests/fetch-data` provides."""

import os
import re
from pathlib import Path

from .node import Missing

try:
    import yaml
except ImportError:
    yaml = None

METHODS = ("get", "put", "post", "delete")


def folder():
    """Returns the directory of the OpenAPI files, using the same search order as `Tests/fetch-data`.

    Raises `Missing` if the files or PyYAML are not available.
    """
    if yaml is None:
        raise Missing("PyYAML is not installed: run this with .venv-tests/bin/python, which Deploy/test creates")
    root = Path(__file__).resolve().parents[3]
    for base in filter(None, (os.environ.get("WARBLER_SHARED"), root.parent / "shared", root / ".build-cache" / "data")):
        found = Path(base, "matrix-spec", "data", "api", "client-server")
        if found.is_dir():
            return found
    raise Missing("the Matrix OpenAPI files are missing: run Tests/fetch-data")


def version():
    """The newest version of the specification that the files speak of."""
    added = re.compile(r"x-addedInMatrixVersion: \"?(\d+)\.(\d+)")
    found = [
        (int(major), int(minor))
        for file in folder().rglob("*.yaml")
        for major, minor in added.findall(file.read_text())
    ]
    return "v{}.{}".format(*max(found))


class Files:
    """YAML files that refer to each other, each read once."""

    def __init__(self):
        self.files = {}

    def read(self, path):
        path = path.resolve()
        if path not in self.files:
            loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
            self.files[path] = yaml.load(path.read_text(), Loader=loader)
        return self.files[path]

    def target(self, reference, path):
        """What a $ref in the file `path` names: the node, its file, and the pointer there."""
        file, _, pointer = reference.partition("#")
        target = (path.parent / file).resolve() if file else path
        node = self.read(target)
        for part in filter(None, pointer.split("/")):
            node = node[part.replace("~1", "/").replace("~0", "~")]
        return node, target, pointer

    def resolve(self, node, path):
        """What a $ref stands for, and the file that is relative to."""
        while isinstance(node, dict) and "$ref" in node:
            node, path, _ = self.target(node["$ref"], path)
        return node, path

    def paths(self):
        """(whole path, its methods, file) of each path of the API."""
        for file in sorted(folder().glob("*.yaml")):
            document = self.read(file)
            base = document["servers"][0]["variables"]["basePath"]["default"]
            for template, methods in document.get("paths", {}).items():
                yield base + template, methods, file


def whole():
    """All files as one OpenAPI document, whose references stay inside."""
    files = Files()
    paths, parts = {}, {}

    def within(node, file):
        if isinstance(node, list):
            return [within(each, file) for each in node]
        if not isinstance(node, dict):
            return node
        if isinstance(node.get("$ref"), str):
            return {"$ref": f"#/components/x-parts/{part(node['$ref'], file)}"}
        return {key: within(value, file) for key, value in node.items()}

    def part(reference, file):
        node, target, pointer = files.target(reference, file)
        name = "".join(c if c.isalnum() else "_" for c in f"{target.parent.name}/{target.stem}{pointer}")
        if name not in parts:
            parts[name] = {}  # Some refer to themselves.
            parts[name].update(within(node, target))
        return name

    for path, methods, file in files.paths():
        paths.setdefault(path, {}).update(within(methods, file))
    return {
        "openapi": "3.1.0",
        "info": {"title": "Matrix Client-Server API", "version": "1"},
        "paths": paths,
        "components": {
            "x-parts": parts,
            "securitySchemes": {"accessTokenBearer": {"type": "http", "scheme": "bearer"}},
        },
    }
