"""The routes of the Client-Server API, read from the Matrix OpenAPI files, with a plausible request for each."""

import re

from . import openapi

_DEPTH_MAX = 6


class Route:
    """One operation: `path` with {names}, query names, and a body that would do (None: no body)."""

    __slots__ = ("method", "path", "query", "body")

    def __init__(self, method, path, query=(), body=None):
        self.method = method
        self.path = path
        self.query = list(query)
        self.body = body

    @property
    def path_names(self):
        return re.findall(r"\{(\w+)\}", self.path)

    def __str__(self):
        return f"{self.method} {self.path}"


def load():
    """Returns all routes. Raises `Missing` if the OpenAPI files are not available."""
    return list(_Schemas().routes())


class _Schemas(openapi.Files):
    def routes(self):
        for template, operations, path in self.paths():
            for method in openapi.METHODS:
                operation = operations.get(method)
                if operation is None:
                    continue
                parameters = [
                    self.resolve(each, path)[0]
                    for each in (
                        *operations.get("parameters", ()),
                        *operation.get("parameters", ()),
                    )
                ]
                query = [each["name"] for each in parameters if each["in"] == "query"]
                body = self.body(operation.get("requestBody"), path)
                yield Route(method.upper(), template, query, body)

    def body(self, request, path):
        if request is None:
            return None
        request, path = self.resolve(request, path)
        content = request.get("content", {}).get("application/json")
        if content is None:
            return None
        sample = self.sample(content.get("schema", {}), path, 0)
        return sample if isinstance(sample, dict) else {}

    def sample(self, schema, path, depth):
        """A value of this schema: its example, completed by what the example leaves out."""
        schema, path = self.resolve(schema, path)
        if depth > _DEPTH_MAX or not isinstance(schema, dict):
            return {}
        kind = schema.get("type")
        kind = kind[0] if isinstance(kind, list) else kind
        for choice in ("oneOf", "anyOf"):
            if choice in schema and kind != "object":
                return self.sample(schema[choice][0], path, depth + 1)
        if kind == "object" or "properties" in schema or "allOf" in schema:
            value = {}
            for part in schema.get("allOf", ()):
                inner = self.sample(part, path, depth + 1)
                value |= inner if isinstance(inner, dict) else {}
            for name, inner in schema.get("properties", {}).items():
                value[name] = self.sample(inner, path, depth + 1)
            example = schema.get("example")
            return value | example if isinstance(example, dict) else value
        if "example" in schema:
            return schema["example"]
        if kind == "array":
            return [self.sample(schema.get("items", {}), path, depth + 1)]
        if "enum" in schema:
            return schema["enum"][0]
        return {"integer": 1, "number": 1, "boolean": True}.get(kind, "text")
