"""The schema compiler names the file and the line of each mistake."""

import subprocess

import pytest

from harness.node import binary

pytestmark = pytest.mark.ci


def _compile(directory, schema):
    file = directory / "Sources/Core/Homeserver/Notes/Notes.schema"
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(schema)
    command = [binary("schema-compiler"), directory / "Sources", "Homeserver", directory / "Schemas.swift"]
    return file, subprocess.run(command, capture_output=True, text=True)


@pytest.mark.parametrize(
    "schema, line, message",
    [
        ("fact 1 A\n\nfact 1 B\n", 3, "fact 1 is already declared at"),
        ("table 0x10 a\ntable 16 b\n", 2, "table 16 is already declared at"),
        ("fact 256 A\n", 1, "expected a kind from 0 to 255"),
        ("facts 1 A\n", 1, "`facts` is not a kind of declaration"),
        ("fact 1 A; sinse 3\n", 1, "expected one of"),
        ("row A\n  a: String\n", 2, "indent this line by"),
        ("row A\n    a String\n", 2, "expected `:`"),
        ("row A\n    a: Int\n", 2, "an `Int` needs `max`"),
        ("row A\n    a: String as sealed\n", 2, "`as sealed` needs `[UInt8]`"),
        ("row A\n    a: String? as tail\n    b: Bool\n", 2, "only the last field"),
        ("row A\n    a: String\n    init(b)\n", 3, "A has no field `b`"),
        ("union A\n    1 a\n    1 b\n", 3, "tag 1 already belongs to a"),
        ("fact 1 A; since three\n", 1, "expected a feature level"),
        ("fact 1 A; since 3\n", 1, "a new fact needs `implies`"),
        ("table 1 a; since 3\n", 1, "expected one of"),
        ("row A; implies nil\n", 1, "expected one of"),
        ("admin a.b -> C; since test\n    .read\n", 1, "expected a feature level"),
        ("section a: A\n    setting b: flag = true\n", 2, "describe b"),
    ],
)
def test_a_mistake_is_reported_at_its_line(tmp_path, schema, line, message):
    file, result = _compile(tmp_path, schema)
    assert result.returncode == 1 and result.stderr.startswith(f"{file}:{line}: error: ") and message in result.stderr
    assert not (tmp_path / "Schemas.swift").exists()


def test_sealed_fields_in_a_union_are_listed(tmp_path):
    union = "union U\n    1 plain(Bool)\n    2 nested(Bool, s: S)\n    3 direct([UInt8] as sealed)\n"
    _compile(tmp_path, f"struct S\n    secret: [UInt8] as sealed\n{union}fact 1 A\n    all: [U]\n")
    [items] = [line for line in (tmp_path / "Schemas.swift").read_text().splitlines() if "encryptedItems" in line]
    assert ".nested(_, let value1) = value { return [value1.secret] }" in items
    assert ".direct(let value0) = value { return [value0] }" in items and ".plain" not in items


def test_an_unchanged_output_is_not_written_again(tmp_path):
    _compile(tmp_path, "fact 1 A\n    a: String\n")
    before = (tmp_path / "Schemas.swift").stat()
    _compile(tmp_path, "fact 1 A\n    a: String\n// A remark.\n")
    assert (tmp_path / "Schemas.swift").stat().st_mtime_ns == before.st_mtime_ns
