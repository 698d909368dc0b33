import Foundation
import Testing

/// Keeps the conditions on the feature level in one place, so that a release can delete them at once.
///
/// The general mechanism compares the cluster's level with a declared one, and names no level.
@Suite("Conditions on the feature level")
struct FeatureLevelTests {
    private static let level =
        #"(FeatureLevel\(\d+\)|(?<![\w\])?])\.(first|lowest|latest)\b(?![.(\[?!])"#
        + #"|FeatureLevel\.(first|lowest|latest)\b|\b[A-Z]\w+\.introduced\b)"#
    private static let comparison = #" (<|<=|==|!=|>=|>) "#

    /// The files that may compare with a particular level. The simulator checks the mechanism itself.
    private static let exempt = [
        "Core/Primitives/FeatureLevel.swift", "Operations/NodeStorage/Migrations/",
        "Programs/Simulator/",
    ]

    private static func conditions(in source: String) throws -> [String] {
        let rule = try NSRegularExpression(
            pattern: "\(comparison)\(level)|\(level)\(comparison)|(?i:level)\\.raw\(comparison)\\d"
        )
        return source.lines.filter { line in
            (line.containsBytes(of: "evel") || line.containsBytes(of: ".introduced"))
                && rule.firstMatch(in: line, range: NSRange(line.startIndex..., in: line)) != nil
        }
    }

    @Test(
        "The rule detects a comparison with a particular level",
        arguments: [
            "if node.featureLevel >= .latest {", "guard FeatureLevel(3) <= level else {",
            "level == FeatureLevel.lowest", "featureLevel < QueueLock.introduced",
            "if level.raw > 2 {",
        ]
    )
    func examples(line: String) throws {
        #expect(try Self.conditions(in: line) == [line])
    }

    @Test("Only `FeatureLevel.swift` and the migrations compare with a particular level")
    func sources() throws {
        let files = try SourceTree.modules().flatMap { SourceTree.sourceFiles(under: $0) }
        #expect(files.contains(Self.exempt[0]))
        for file in files where !Self.exempt.contains(where: file.hasPrefix) {
            #expect(
                try Self.conditions(in: SourceTree.read(file)) == [],
                "\(file): declare the level, or name the condition in FeatureLevel.swift"
            )
        }
    }
}
