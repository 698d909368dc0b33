import Raft
import Testing

/// The first mismatch between the expected and the actual output of a data file.
struct Difference: CustomStringConvertible {
    var file: String
    var line: Int
    var command: String
    var expected: String
    var actual: String

    var description: String {
        "\(file):\(line) \(command)\n--- expected\n\(expected)\n--- actual\n\(actual)"
    }
}

/// The runner that replays data files and compares their output.
enum Interaction {
    /// Replays a file and returns the first difference, or nil. Each command runs to completion
    /// before its expected output is read.
    static func replay(
        _ file: String,
        adjusting adjust: @escaping (inout RaftSettings) -> Void = { _ in }
    ) throws -> Difference? {
        try replay(ConformanceData.load(file, in: "testdata"), of: file, adjusting: adjust)
    }

    static func replay(
        _ cases: [DataCase],
        of file: String,
        adjusting adjust: @escaping (inout RaftSettings) -> Void = { _ in }
    ) -> Difference? {
        var environment = InteractionEnvironment(adjusting: adjust)
        for data in cases {
            let actual = normalised(environment.run(data))
            let expected = withoutLogLines(data.expected)
            if actual != expected {
                return Difference(
                    file: file,
                    line: data.line,
                    command: data.command,
                    expected: expected,
                    actual: actual
                )
            }
        }
        return nil
    }

    /// Removes log lines, because their wording is specific to one implementation. All other output
    /// must match.
    static func withoutLogLines(_ text: String) -> String {
        let levels = ["DEBUG ", "INFO ", "WARN ", "ERROR ", "FATAL "]
        let kept = text.split(separator: "\n").filter { line in
            let words = line.drop { $0 == " " }
            return !levels.contains { words.hasPrefix($0) }
        }
        return kept.isEmpty ? "ok" : kept.joined(separator: "\n")
    }

    static func normalised(_ text: String) -> String {
        text.split(separator: "\n").joined(separator: "\n")
    }
}

/// Tests that Raft produces the same output as etcd-io/raft for its interaction data files.
@Suite(
    "Interaction data of etcd-io/raft",
    .enabled(if: ConformanceData.isPresent, ConformanceData.missing)
)
struct InteractionTests {
    @Test(
        "Every command produces the same output as in etcd-io/raft",
        arguments: ConformanceData.files(in: "testdata")
    )
    func replay(file: String) throws {
        let difference = try Interaction.replay(file)
        #expect(difference == nil, "\(difference.map(\.description) ?? "")")
    }

    @Test("All 28 interaction data files are present")
    func completeness() {
        #expect(ConformanceData.files(in: "testdata").count == 28)
    }
}

extension Difference: Equatable {}
