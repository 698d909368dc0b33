import Foundation
import Testing

/// Tests that scan the sources to enforce module boundaries.
///
/// The compiler lets a target import an undeclared sibling that has already been built, and it
/// cannot check that the core modules are free of side effects.
@Suite("Module boundaries")
struct BoundaryTests {
    @Test("The manifest declares exactly the modules in Sources")
    func tableIsComplete() throws {
        let directories = try SourceTree.modules()
        let rows = Set(ModuleTable.modules.map(\.path))
        #expect(directories.subtracting(rows).isEmpty, "modules that Package.swift lacks")
        #expect(rows.subtracting(directories).isEmpty, "targets without sources")
        #expect(rows.count == ModuleTable.modules.count, "two targets for one module")
    }

    @Test("A module imports only its dependencies and theirs", arguments: ModuleTable.modules)
    func imports(module: ModuleTable.Module) throws {
        guard module.kind != .foreign else { return }
        for file in SourceTree.sourceFiles(under: module.path) {
            let violations = BoundaryRules.importViolations(try SourceTree.read(file), in: module)
            #expect(violations.isEmpty, "\(file): \(violations.joined(separator: "; "))")
        }
    }

    @Test("A module imports each of its dependencies", arguments: ModuleTable.modules)
    func noIdleImports(module: ModuleTable.Module) throws {
        guard module.kind != .foreign else { return }
        var imported: Set<String> = []
        for file in SourceTree.sourceFiles(under: module.path) {
            let lines = SourceScanner.codeLines(try SourceTree.read(file))
            imported.formUnion(SourceScanner.imports(lines).map(\.module))
        }
        #expect(Set(module.dependencies).subtracting(imported).isEmpty)
    }

    @Test("Pure modules do not await, read a clock or print", arguments: ModuleTable.modules)
    func purity(module: ModuleTable.Module) throws {
        for file in SourceTree.sourceFiles(under: module.path) {
            let violations = BoundaryRules.purityViolations(try SourceTree.read(file), in: module)
            #expect(violations.isEmpty, "\(file): \(violations.joined(separator: "; "))")
        }
    }

    @Test("No source file exceeds 600 lines")
    func fileLengths() throws {
        for module in ModuleTable.modules {
            for file in SourceTree.sourceFiles(under: module.path) {
                let lines = try SourceTree.read(file).lines.count
                #expect(lines <= 600, "\(file) has \(lines) lines")
            }
        }
    }
}

@Suite("Module boundary rules")
struct BoundaryRulesTests {
    private let raft = ModuleTable.Module(
        "Core/Raft",
        .pure,
        ["Primitives"]
    )

    @Test(
        "A forbidden import is detected",
        arguments: [
            "import Foundation", "package import KeyValue", "@preconcurrency import Homeserver",
            "import struct Foundation.Date", "import Raft\nimport NIOCore",
        ]
    )
    func plantedImport(source: String) {
        #expect(BoundaryRules.importViolations(source, in: raft).count == 1)
    }

    @Test("Allowed imports and imports in comments or strings are accepted")
    func allowedImports() {
        let source = """
            package import Primitives  // not Foundation
            /* import Foundation
               /* nested */ import NIOCore */
            let text = "import Foundation"
            """
        #expect(BoundaryRules.importViolations(source, in: raft).isEmpty)
    }

    @Test(
        "A forbidden word in pure code is detected",
        arguments: [
            "let x = await y()", "Task { }", "let c = ContinuousClock()", "Int.random(in: 0..<3)",
            "print(1)", "  debugPrint(x)", "let d = Foundation.Date()", "Task.detached { }",
            "let s = \"a\\\"b\"; print(s)", "let t = #\"\\\"#; await f()",
            "let u = \"\"\"\n  await\n  \"\"\"; print(u)", "let e = \"\"; print(e)",
            "let v = \"\\(f(\"x\"))\"; print(v)",
        ]
    )
    func plantedWord(source: String) {
        #expect(BoundaryRules.purityViolations(source, in: raft).count == 1, "\(source)")
    }

    @Test(
        "Forbidden words inside identifiers, strings and comments are accepted",
        arguments: [
            "let awaited = 1", "// await the sync", "/* print( */ let a = 1", "fingerprint(x)",
            "let s = \"print(x) await Task\"", "let t = \"\"\"\nawait\nTask\n\"\"\"",
            "struct TaskTable {}", "let r = #\"await \"Task\" \"#", "value.print()",
        ]
    )
    func harmlessWords(source: String) {
        #expect(BoundaryRules.purityViolations(source, in: raft).isEmpty, "\(source)")
    }

    @Test("Effectful modules may await and print")
    func effectfulMayWait() {
        let gateway = ModuleTable.Module("Chat/GatewayCore", .effectful)
        #expect(BoundaryRules.purityViolations("await f(); print(1)", in: gateway).isEmpty)
    }

    @Test("The kind and the dependencies of each module are read from the manifest")
    func manifest() {
        let manifest = """
            func pure(_ path: String, _ names: [String]) -> Target { effectful(path, names) }
            pure("Core/Raft", []),
            effectful(
                "Store/Log",
                ["Raft", "NIOCore"]
            ),
            library("CLibraries/CFace", linking: ["face"]),
            program("Programs/daemon", ["Log"]),
            tests("LogTests", ["Log"]),
            """
        let expected: [ModuleTable.Module] = [
            .init("Core/Raft", .pure), .init("Store/Log", .effectful, ["Raft", "NIOCore"]),
            .init("CLibraries/CFace", .foreign), .init("Programs/daemon", .effectful, ["Log"]),
        ]
        #expect(ModuleTable.parse(manifest) == expected)
    }

    @Test("A violation reports the correct line after multi-line strings and comments")
    func lineNumbers() {
        let source = "let a = \"\"\"\n\n\"\"\"\n/*\n*/\nlet b = await c"
        let violations = BoundaryRules.purityViolations(source, in: raft)
        #expect(violations == ["line 6 says await"])
    }
}

/// The checks that find forbidden imports and side effects in a source file.
enum BoundaryRules {
    private static let graph = ModuleGraph(ModuleTable.modules)

    static func importViolations(_ source: String, in module: ModuleTable.Module) -> [String] {
        let allowed = graph.reachable(from: Set(module.dependencies))
            .union(module.dependencies + module.system + ["Swift", module.name])
        return SourceScanner.imports(SourceScanner.codeLines(source))
            .filter { !allowed.contains($0.module) }
            .map { "line \($0.line) imports \($0.module)" }
    }

    static func purityViolations(_ source: String, in module: ModuleTable.Module) -> [String] {
        guard module.kind == .pure else { return [] }
        return SourceScanner.refusedWords(SourceScanner.codeLines(source))
            .map { "line \($0.line) says \($0.word)" }
    }
}
