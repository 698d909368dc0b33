import Foundation
import Testing

/// Tests that operators can look up every error code and search for every log message.
@Suite("Operator-facing text")
struct OperatorTextTests {
    @Test("The error catalogue lists exactly the error codes that the sources use")
    func errorCodes() throws {
        let pattern = try NSRegularExpression(pattern: "\"(E-[A-Z]+(?:-[A-Z0-9]+)*)\"")
        let catalogue = "System/Observability/ErrorCatalogue"
        var used: [String: String] = [:]
        var listed: Set<String> = []
        for module in ModuleTable.modules {
            for file in SourceTree.swiftFiles(under: module.path) {
                let source = try SourceTree.read(file)
                let whole = NSRange(source.startIndex..., in: source)
                for match in pattern.matches(in: source, range: whole) {
                    let code = String(source[Range(match.range(at: 1), in: source)!])
                    if file.hasPrefix(catalogue) {
                        listed.insert(code)
                    } else {
                        used[code] = file
                    }
                }
            }
        }
        for (code, file) in used {
            let isListed = listed.contains(code)
            #expect(isListed, "\(code) in \(file) is not in ErrorCatalogue")
        }
        #expect(listed.subtracting(used.keys).isEmpty, "codes that nothing says")
    }

    @Test("No message refers to the Deploy directory, which an installed server does not have")
    func messagesNeedNoCheckout() throws {
        for file in ModuleTable.modules.flatMap({ SourceTree.swiftFiles(under: $0.path) }) {
            let mentions = try SourceTree.read(file).split(separator: "\n").filter { line in
                // `warbler setup` may read a file of the checkout in which it was built.
                line.contains("Deploy/") && !line.contains("/../Deploy/")
                    && !line.drop(while: \.isWhitespace).hasPrefix("//")
            }
            #expect(mentions.isEmpty, "\(file) must name a `warbler` command instead")
        }
    }

    @Test("Every declared metric is used")
    func metricsAreFed() throws {
        let namesFile = "System/Observability/MetricNames.swift"
        let named = try SourceTree.words(#"static let (\w+) = MetricName"#, in: [namesFile])
        #expect(named.count > 10)
        let files = ModuleTable.modules.flatMap { SourceTree.swiftFiles(under: $0.path) }
        let fed = try SourceTree.words(
            #"\b(?:counter|gauge|histogram|family)\(\s*\.(\w+)"#,
            in: files.filter { $0 != namesFile }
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
            for file in SourceTree.swiftFiles(under: module.path) {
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
