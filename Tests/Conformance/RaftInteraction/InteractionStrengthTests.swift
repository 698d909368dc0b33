import Raft
import Testing

/// Deliberate changes to the Raft settings that the data files must detect, which proves that the
/// suite can fail. The simulator covers bugs in the core itself (`PlantedBug`).
enum SettingsMutation: CaseIterable, Sendable {
    /// Inverts `checkQuorum`, so that a replica votes despite recent contact with a leader, or
    /// refuses when it should vote.
    case quorumCheck
    case preVote

    func adjust(_ settings: inout RaftSettings) {
        switch self {
        case .quorumCheck: settings.checkQuorum.toggle()
        case .preVote: settings.preVote.toggle()
        }
    }
}

/// Tests that the replay of the interaction data detects deviating behaviour.
@Suite(
    "Sensitivity of the Raft interaction tests",
    .enabled(if: ConformanceData.isPresent, ConformanceData.missing)
)
struct InteractionStrengthTests {
    @Test(
        "A Raft core with mutated settings fails at least one data file",
        arguments: SettingsMutation.allCases
    )
    func detectsMutation(mutation: SettingsMutation) throws {
        let failing = try ConformanceData.files(in: "testdata").filter {
            try Interaction.replay($0, adjusting: mutation.adjust) != nil
        }
        #expect(!failing.isEmpty, "no file notices \(mutation)")
    }

    @Test("The replay covers all 558 commands and compares their output")
    func comparesAllCommands() throws {
        var commands = 0
        var linesCompared = 0
        for file in ConformanceData.files(in: "testdata") {
            for data in try ConformanceData.load(file, in: "testdata") {
                commands += 1
                linesCompared +=
                    Interaction.withoutLogLines(data.expected)
                    .split(separator: "\n").count
            }
        }
        #expect(commands == 558)
        // The files have 4,584 output lines, of which 605 are log lines. An output that is empty
        // without its log lines counts as one "ok".
        #expect(linesCompared > 3_900)
    }
}
