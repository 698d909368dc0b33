import Foundation
import Testing

/// Bugs that the simulator must find stand between the lines of production code. These tests read the
/// sources: nothing of them may get into a build that people run.
@Suite("Planted bugs")
struct PlantedBugTests {
    private static let condition = "PLANTED_BUGS"
    private static let list = "Core/Primitives/PlantedBug.swift"

    private func sources() throws -> [(file: String, text: String)] {
        try ModuleTable.modules.flatMap { SourceTree.swiftFiles(under: $0.path) }
            .map { ($0, try SourceTree.read($0)) }
    }

    @Test("They are named only where the condition holds, and replace nothing")
    func behindTheCondition() throws {
        for (file, text) in try sources() {
            let found = Self.outsideTheCondition(text)
            #expect(found.isEmpty, "\(file): \(found.joined(separator: "; "))")
        }
    }

    @Test("Only the test variant of the build sets the condition")
    func whoSetsIt() throws {
        let flags = try PackageManifest.read().split(separator: "\n")
            .filter { $0.contains(Self.condition) }
        #expect(flags.count == 1 && flags[0].hasPrefix(#"    case "test": "#))
        let root = SourceTree.root
        var setters: [String] = []
        for folder in ["Deploy", "Tests", ".ci"] {
            let walk = FileManager.default.enumerator(
                atPath: root.appendingPathComponent(folder).path
            )
            for case let name as String in walk ?? .init() where !name.hasSuffix(".swift") {
                let path = root.appendingPathComponent(folder).appendingPathComponent(name)
                guard let text = try? String(contentsOf: path, encoding: .utf8) else { continue }
                if text.contains(Self.condition) { setters.append("\(folder)/\(name)") }
            }
        }
        #expect(setters.isEmpty)
    }

    @Test("Each stands in one place")
    func onePlaceEach() throws {
        let cases = try SourceTree.read(Self.list).split(separator: "\n").compactMap { line in
            line.firstMatch(of: #/^ *case (\w+) = /#).map { String($0.1) }
        }
        #expect(!cases.isEmpty)
        let all = try sources().map(\.text).joined()
        for bug in cases {
            let places = all.components(separatedBy: "PlantedBug.\(bug).isActive").count - 1
            #expect(places == 1, "\(bug) stands in \(places) places")
        }
    }

    @Test("The test itself sees what is left outside")
    func theTestItself() {
        let inside = "#if PLANTED_BUGS\nif PlantedBug.a.isActive { return }\n#endif\nlet a = 1"
        #expect(Self.outsideTheCondition(inside).isEmpty)
        #expect(Self.outsideTheCondition(inside + "\nPlantedBug.active = nil").count == 1)
        #expect(Self.outsideTheCondition("#if PLANTED_BUGS\n#else\n#endif").count == 1)
        #expect(Self.outsideTheCondition("#if !PLANTED_BUGS\n#endif").count == 1)
    }

    private static func outsideTheCondition(_ text: String) -> [String] {
        guard text.contains("PlantedBug") || text.contains(condition) else { return [] }
        var found: [String] = []
        /// Conditions around the line; true: this one.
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
                found.append("line \(number + 1): what is right must stand in every build")
            } else if line.contains("PlantedBug"), !open.contains(true) {
                found.append("line \(number + 1): names one")
            }
        }
        return found
    }
}
