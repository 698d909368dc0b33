import Foundation
import Testing

/// Tests that operators can look up every error code and search for every log message.
@Suite("Operator-facing text")
struct OperatorTextTests {
    /// Returns the first capture group of every match in the source files whose path matches.
    private func captures(_ pattern: String, in isIncluded: (String) -> Bool) throws -> Set<String>
    {
        let pattern = try NSRegularExpression(pattern: pattern)
        var found: Set<String> = []
        for file in ModuleTable.modules.flatMap({ SourceTree.sourceFiles(under: $0.path) })
        where isIncluded(file) {
            let source = try SourceTree.read(file)
            for match in pattern.matches(
                in: source,
                range: NSRange(source.startIndex..., in: source)
            ) {
                found.insert(String(source[Range(match.range(at: 1), in: source)!]))
            }
        }
        return found
    }

    @Test("Every error code is used, and a code that stops the daemon has an exit status")
    func errorCodes() throws {
        let isDefinition = { (file: String) in file.hasSuffix("/ErrorCode.swift") }
        let isCatalogue = { (file: String) in file.contains("/ErrorCatalogue") }
        #expect(try captures(#""(E-[A-Z]+(?:-[A-Z0-9]+)*)""#) { !isDefinition($0) } == [])

        // Other enums have cases with the same names, so a use counts only where the type is certain.
        let fatal = try captures(#"\b(?:StartFailure|KeyError)\(\s*\.(\w+)"#) { _ in true }
            .union(captures(#"self\.init\(\s*\.(\w+)"#) { $0.hasSuffix("/StartFailure.swift") })
        let others = try captures(#"\b(?:(?:AdminFailure|LogValue)\(\s*|ErrorCode)\.(\w+)"#) {
            !isCatalogue($0)
        }
        let defined = try captures(#"case (\w+) ="#, in: isDefinition)
        #expect(!defined.isEmpty && defined.subtracting(fatal).subtracting(others) == [])
        let withStatus = try captures(#"\.(\w+),\s*"[^"]*",\s*exit:"#, in: isCatalogue)
        #expect(fatal.subtracting(withStatus) == [])
    }

    @Test("Every declared metric is used")
    func metricsAreFed() throws {
        let definitions = SourceTree.sourceFiles(under: "System/Observability")
        let named = try SourceTree.words(#"static let (\w+) = MetricName"#, in: definitions)
        #expect(named.count > 10)
        let files = ModuleTable.modules.flatMap { SourceTree.sourceFiles(under: $0.path) }
        let fed = try SourceTree.words(
            #"\b(?:counter|gauge|histogram|family)\(\s*\.(\w+)"#,
            in: files
        )
        #expect(named.subtracting(fed).isEmpty)
    }

    @Test("Log messages are static strings without interpolation")
    func staticLogMessages() throws {
        let pattern = try NSRegularExpression(
            pattern: "\\b(?:log|logger)\\.(?:trace|debug|info|notice|warning|error|critical)"
                + "\\(\\s*\"[^\"]*\\\\\\("
        )
        for module in ModuleTable.modules {
            for file in SourceTree.sourceFiles(under: module.path) {
                let source = try SourceTree.read(file)
                let whole = NSRange(source.startIndex..., in: source)
                #expect(
                    pattern.firstMatch(in: source, range: whole) == nil,
                    "\(file) logs a message with something interpolated"
                )
            }
        }
    }
}
