import Foundation
import Testing

/// Tests that scan the sources to ensure that no planted bug reaches a production build.
///
/// Planted bugs are deliberate defects within production code that the simulator must find.
@Suite("Planted bugs")
struct PlantedBugTests {
    private static let condition = "PLANTED_BUGS"
    private static let list = "Core/Primitives/PlantedBug.swift"

    private func sources() throws -> [(file: String, text: String)] {
        try ModuleTable.modules.flatMap { SourceTree.sourceFiles(under: $0.path) }
            .map { ($0, try SourceTree.read($0)) }
    }

    @Test("Planted bugs appear only inside #if PLANTED_BUGS, with no #else branch")
    func behindTheCondition() throws {
        for (file, text) in try sources() {
            let found = Self.outsideTheCondition(text)
            #expect(found.isEmpty, "\(file): \(found.joined(separator: "; "))")
        }
    }

    @Test("Only the test build variant defines PLANTED_BUGS")
    func onlyTestBuildSetsCondition() throws {
        let flags = try ModuleTable.manifest.split(separator: "\n")
            .filter { $0.contains(Self.condition) }
        #expect(flags.count == 1 && flags[0].hasPrefix(#"    case "test": "#))
        let root = SourceTree.root
        var setters: [String] = []
        for directory in ["Deploy", "Tests", ".ci"] {
            let walk = FileManager.default.enumerator(
                atPath: root.appendingPathComponent(directory).path
            )
            for case let name as String in walk ?? .init() where !name.hasSuffix(".swift") {
                let path = root.appendingPathComponent(directory).appendingPathComponent(name)
                guard let text = try? String(contentsOf: path, encoding: .utf8) else { continue }
                if text.containsBytes(of: Self.condition) { setters.append("\(directory)/\(name)") }
            }
        }
        #expect(setters.isEmpty)
    }

    @Test("Each planted bug is used in exactly one place")
    func onePlaceEach() throws {
        let cases = try SourceTree.read(Self.list).split(separator: "\n").compactMap { line in
            line.firstMatch(of: #/^ *case (\w+) = /#).map { String($0.1) }
        }
        #expect(!cases.isEmpty)
        let all = try sources().flatMap(\.text.lines).filter { $0.containsBytes(of: "PlantedBug.") }
            .joined()
        for bug in cases {
            let occurrences = all.components(separatedBy: "PlantedBug.\(bug).isActive").count - 1
            #expect(occurrences == 1, "\(bug) is used in \(occurrences) places")
        }
    }

    @Test("The check detects planted bugs outside the compilation condition")
    func detectsUnguardedUse() {
        let inside = "#if PLANTED_BUGS\nif PlantedBug.a.isActive { return }\n#endif\nlet a = 1"
        #expect(Self.outsideTheCondition(inside).isEmpty)
        #expect(Self.outsideTheCondition(inside + "\nPlantedBug.active = nil").count == 1)
        #expect(Self.outsideTheCondition("#if PLANTED_BUGS\n#else\n#endif").count == 1)
        #expect(Self.outsideTheCondition("#if !PLANTED_BUGS\n#endif").count == 1)
    }

    private static func outsideTheCondition(_ text: String) -> [String] {
        guard text.containsBytes(of: "PlantedBug") || text.containsBytes(of: condition) else {
            return []
        }
        var found: [String] = []
        /// The enclosing `#if` conditions. An element is true if it is `PLANTED_BUGS`.
        var open: [Bool] = []
        for (number, line) in text.split(separator: "\n", omittingEmptySubsequences: false)
            .enumerated()
        {
            let words = line.trimmingCharacters(in: .whitespaces)
            if words.hasPrefix("#if") {
                open.append(words == "#if \(condition)")
                if words.contains(condition), open.last == false {
                    found.append("line \(number + 1): another condition")
                }
            } else if words.hasPrefix("#endif") {
                _ = open.popLast()
            } else if words.hasPrefix("#else"), open.last == true {
                found.append("line \(number + 1): the correct code must be in every build")
            } else if line.contains("PlantedBug"), !open.contains(true) {
                found.append("line \(number + 1): names one")
            }
        }
        return found
    }
}
