import Foundation
import Raft
import Testing

/// Warbler's own scenarios in the same format, for cases that the etcd-io/raft data lack.
///
/// `WARBLER_REWRITE=1` regenerates the expected outputs, which must then be reviewed like any other
/// change.
@Suite("Raft interaction scenarios")
struct ScenarioTests {
    static let directory = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
        .appendingPathComponent("Scenarios")

    static let files =
        ((try? FileManager.default.contentsOfDirectory(atPath: directory.path)) ?? [])
        .filter { $0.hasSuffix(".txt") }.sorted()

    static let rewrites = ProcessInfo.processInfo.environment["WARBLER_REWRITE"] == "1"

    static func cases(in file: String) throws -> [DataCase] {
        try DataCase.parse(
            String(contentsOf: directory.appendingPathComponent(file), encoding: .utf8)
        )
    }

    @Test("Every command in a scenario produces its expected output", arguments: files)
    func replay(file: String) throws {
        let cases = try Self.cases(in: file)
        if Self.rewrites {
            try rewrite(file, cases)
        } else {
            let difference = Interaction.replay(cases, of: file)
            #expect(difference == nil, "\(difference.map(\.description) ?? "")")
        }
    }

    private func rewrite(_ file: String, _ cases: [DataCase]) throws {
        var environment = InteractionEnvironment()
        var blocks: [String] = []
        for data in cases {
            let output = Interaction.normalised(environment.run(data))
            blocks.append((data.source + ["----", output]).joined(separator: "\n") + "\n")
        }
        let url = Self.directory.appendingPathComponent(file)
        try blocks.joined(separator: "\n").write(to: url, atomically: true, encoding: .utf8)
    }

    @Test(
        "A Raft core with mutated settings fails at least one scenario",
        arguments: SettingsMutation.allCases
    )
    func detectsMutation(mutation: SettingsMutation) throws {
        let failing = try Self.files.filter {
            Interaction.replay(try Self.cases(in: $0), of: $0, adjusting: mutation.adjust) != nil
        }
        #expect(!failing.isEmpty, "no scenario notices \(mutation)")
    }
}
