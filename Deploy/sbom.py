#!/usr/bin/env python3
"""Usage: sbom.py cyclonedx|notices PROGRAMS

Lists the third-party components of the programs for Deploy/package, either as a CycloneDX 1.6 software
bill of materials or as licence notices. The programs' symbols show which components are linked. The versions come
from Package.resolved, the sources in .build/variants/active/checkouts and the Swift toolchain that built the programs.
"""

import json
import re
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parents[1]
CHECKOUTS = ROOT / ".build/variants/active/checkouts"
PROGRAMS = ("warblerd", "warbler", "warbler-convert")
SWIFT_LICENCE = "Apache-2.0 WITH Swift-exception"

#: The licence of each Swift package, and a part of a symbol that only this package defines.
PACKAGES = {
    "swift-argument-parser": (SWIFT_LICENCE, "$s14ArgumentParser"),
    "swift-asn1": ("Apache-2.0", "$s9SwiftASN1"),
    "swift-atomics": (SWIFT_LICENCE, "$s7Atomics"),
    "swift-collections": (SWIFT_LICENCE, "$s11DequeModule"),
    "swift-crypto": ("Apache-2.0", "$s6Crypto"),
    "swift-log": ("Apache-2.0", "$s7Logging"),
    "swift-nio": ("Apache-2.0", "$s7NIOCore"),
    "swift-nio-http2": ("Apache-2.0", "$s8NIOHTTP2"),
    "swift-nio-ssl": ("Apache-2.0", "$s6NIOSSL"),
    "swift-system": (SWIFT_LICENCE, "$s13SystemPackage"),
}


class Component(NamedTuple):
    name: str
    version: str
    licence: str
    #: OWNER/NAME on GitHub.
    repository: str
    symbol: str


def run(*command):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def find(pattern, path):
    """Returns the matches of a pattern in a file of a Swift package, joined with dots."""
    return ".".join(re.findall(pattern, (CHECKOUTS / path).read_text())) or sys.exit(f"{path} has no {pattern}.")


def candidates(symbols):
    """Yields every component that the linker may have included."""
    for pin in json.loads((ROOT / "Package.resolved").read_text())["pins"]:
        if pin["identity"] not in PACKAGES:
            sys.exit(f"The Swift package {pin['identity']} is unknown. Add it to PACKAGES in Deploy/sbom.py.")
        licence, symbol = PACKAGES[pin["identity"]]
        repository = pin["location"].removeprefix("https://github.com/").removesuffix(".git")
        yield Component(pin["identity"], pin["state"]["version"], licence, repository, symbol)

    # Two Swift packages each contain their own copy of BoringSSL.
    for package, symbol in (("swift-nio-ssl", "CNIOBoringSSL_"), ("swift-crypto", "CCryptoBoringSSL_")):
        commit = find(r"BoringSSL Commit: (\w+)", f"{package}/Package.swift")
        yield Component("BoringSSL", commit, "Apache-2.0", "google/boringssl", symbol)
    version = find(r"define LLHTTP_VERSION_\w+ (\d+)", "swift-nio/Sources/CNIOLLHTTP/include/c_nio_llhttp.h")
    yield Component("llhttp", version, "MIT", "nodejs/llhttp", "c_nio_llhttp_")
    commit = find(r"-g([0-9a-f]+)\)", "swift-crypto/Sources/CXKCP/vendored-sources.txt")
    yield Component("XKCP", commit, "CC0-1.0", "XKCP/XKCP", "KeccakP1600_")

    # Only the release build contains the toolchain's libraries.
    if " swift_retain\n" not in symbols:
        return
    swift = re.search(r"Swift version (\S+)", json.loads(run("swift", "-print-target-info"))["compilerVersion"])[1]
    for name, repository, symbol in (
        ("swift-runtime", "swift", "swift_retain"),
        ("swift-foundation", "swift-foundation", "$s20FoundationEssentials"),
        ("swift-corelibs-foundation", "swift-corelibs-foundation", "$s10Foundation"),
        ("swift-corelibs-libdispatch", "swift-corelibs-libdispatch", "dispatch_async"),
    ):
        yield Component(name, swift, SWIFT_LICENCE, f"swiftlang/{repository}", symbol)
    if icu := re.search(r"icudt(\d+)_dat", symbols):
        yield Component("ICU", icu[1], "Unicode-3.0", "unicode-org/icu", icu[0])


def linked_components(programs):
    """Returns the statically linked components of each program."""
    symbols = {name: run("nm", "--defined-only", "--no-sort", programs / name) for name in PROGRAMS}
    if not all(symbols.values()):
        sys.exit(f"The programs in {programs} have no symbols. Package them before you strip them.")
    known = list(candidates("".join(symbols.values())))
    return {name: [item for item in known if item.symbol in text] for name, text in symbols.items()}


def static_entry(component):
    is_package = component.name in PACKAGES
    purl = f"pkg:{'swift/github.com' if is_package else 'github'}/{component.repository}@{component.version}"
    return {
        "type": "library", "bom-ref": purl, "name": component.name, "version": component.version, "purl": purl,
        "licenses": [{"expression": component.licence}],
        "externalReferences": [{"type": "vcs", "url": f"https://github.com/{component.repository}"}],
        "properties": [{"name": "warbler:linkage", "value": "static"}],
    }  # fmt: skip


def shared_entries(program):
    """Yields the shared libraries. They have no version, because the operating system provides them."""
    for name in re.findall(r"NEEDED +(lib\S+)", run("objdump", "--private-headers", program)):
        properties = [{"name": "warbler:linkage", "value": "dynamic"}]
        yield {"type": "library", "bom-ref": name, "name": name, "properties": properties}


def cyclonedx(programs):
    version = run(programs / "warblerd", "--version").split()[1]

    def application(name):
        licences = [{"expression": "Apache-2.0"}]
        return {"type": "application", "bom-ref": name, "name": name, "version": version, "licenses": licences}

    linked = linked_components(programs)
    components, dependencies = {}, [{"ref": "Warbler", "dependsOn": list(linked)}]
    for name, static in linked.items():
        entries = {entry["bom-ref"]: entry for entry in (*map(static_entry, static), *shared_entries(programs / name))}
        components |= {name: application(name), **entries}
        dependencies.append({"ref": name, "dependsOn": list(entries)})
    document = {
        "bomFormat": "CycloneDX", "specVersion": "1.6", "version": 1,
        "metadata": {"component": application("Warbler") | {"purl": f"pkg:generic/warbler@{version}"}},
        "components": list(components.values()), "dependencies": dependencies,
    }  # fmt: skip
    print(json.dumps(document, indent=2))


def notices(programs):
    for component in sorted({item for items in linked_components(programs).values() for item in items}):
        print(f"{'=' * 79}\n{component.name} {component.version}, licensed under {component.licence}")
        print(f"https://github.com/{component.repository}\n")
        for name in ("NOTICE.txt", "LICENSE.txt"):
            if (path := CHECKOUTS / component.name / name).exists():
                sys.stdout.flush()
                sys.stdout.buffer.write(path.read_bytes() + b"\n")


if __name__ == "__main__":
    if not (CHECKOUTS.is_dir() and (ROOT / "Package.resolved").exists()):
        sys.exit(f"The sources of the Swift packages are missing in {CHECKOUTS}. Run `swift package resolve`.")
    {"cyclonedx": cyclonedx, "notices": notices}[sys.argv[1]](Path(sys.argv[2]))
