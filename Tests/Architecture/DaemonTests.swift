import Foundation
import Testing

/// Keeps periodic work in the job runner and the daemon's wiring readable.
@Suite("Jobs and the daemon")
struct DaemonTests {
    private static let functionLinesMax = 60

    /// Returns the Swift files in the directory of the module that has a file named `marker`.
    private static func files(ofModuleWith marker: String) throws -> [String] {
        let modules = try SourceTree.modules().map { SourceTree.sourceFiles(under: $0) }
        return try #require(modules.first { $0.contains { $0.hasSuffix("/" + marker) } })
    }

    /// Returns the first line and the length of every function, initialiser and computed property.
    /// The formatter guarantees that a closing brace has the indentation of its declaration.
    private static func functions(in source: String) -> [(line: Int, length: Int)] {
        let lines = source.split(separator: "\n", omittingEmptySubsequences: false)
        let declaration = #"^ *(@?\w+ )*(func |init[?(<]|var \w+: [^=]*\{$)"#
        return lines.indices.compactMap { start in
            guard lines[start].range(of: declaration, options: .regularExpression) != nil else {
                return nil
            }
            let indentation = lines[start].prefix { $0 == " " }
            let end = lines[start...].firstIndex {
                $0.hasSuffix("}") && $0.prefix { $0 == " " } == indentation
            }
            return end.map { (start + 1, $0 - start + 1) }
        }
    }

    @Test("The length of a function includes its signature and its nested blocks")
    func measuring() {
        let source =
            "    func a() {}\n    init(\n        b: Int\n    ) {\n        if c {\n        }\n    }\n"
        #expect(Self.functions(in: source).map(\.length) == [1, 6])
    }

    @Test("No function of the daemon exceeds 60 lines")
    func functionLength() throws {
        for file in try Self.files(ofModuleWith: "Warblerd.swift") {
            for (line, length) in Self.functions(in: try SourceTree.read(file)) {
                #expect(length <= Self.functionLinesMax, "Split the function at \(file):\(line).")
            }
        }
    }

    /// The check compares names, so it cannot detect a second job of a tested type.
    @Test("The unit tests use every type that declares a job")
    func jobTests() throws {
        let tests = ["../Tests/Unit", "../Tests/Support"].flatMap(SourceTree.sourceFiles)
        let tested = try SourceTree.words(#"\b([A-Z]\w+)"#, in: tests)
        let types = try SourceTree.files(under: ".", containing: "Job(")
            .filter { try !SourceTree.words(#"\b(Job)\("#, in: [$0]).isEmpty }
            .map { String(URL(filePath: $0).lastPathComponent.prefix { $0 != "." && $0 != "+" }) }
        // The tests reach this type through `AuditService`.
        #expect(types.filter { !tested.contains($0) } == ["SyslogShipper"])
    }

    @Test("Only Platform creates timers")
    func timers() throws {
        let platform = try Self.files(ofModuleWith: "JobRunner.swift")
        let others = try SourceTree.modules().flatMap { SourceTree.sourceFiles(under: $0) }.filter {
            !platform.contains($0)
        }
        #expect(others.count > 100)
        for file in others {
            let hasTimer = try SourceTree.read(file).containsBytes(of: "makeTimerSource")
            #expect(!hasTimer, "\(file) must declare its periodic work as a `Job`.")
        }
    }
}
