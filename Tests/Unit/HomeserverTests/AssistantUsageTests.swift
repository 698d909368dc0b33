import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

private let first = IntegrationID(trusted: "i")
private let second = IntegrationID(trusted: "j")

/// The golden bytes of the fact, command and row of assistant budgets.
enum GoldenAssistantUsage {
    static let row = AssistantUsageRow(day: 300, questions: [second: 1, first: 2])
    static let rowHex = "ac02" + "02" + "016902" + "016a01"

    static let fact = GoldenFact(
        fact: .assistantUsageSet(AssistantUsageSet(userID: "@a:t", row: row)),
        hex: "a501" + "0440613a74" + rowHex
    )

    static let command = GoldenCommand(
        action: .chargeQuestion(ChargeQuestion(userID: "@a:t", assistant: first, dailyLimit: 300)),
        hex: "a501" + "0440613a74" + "0169" + "ac02"
    )
}

/// Tests the daily budgets of assistants.
@Suite("Assistant budgets")
struct AssistantUsageTests {
    private let user: UserID = "@a:t.example"

    private func charge(_ assistant: IntegrationID) -> Command.Action {
        .chargeQuestion(ChargeQuestion(userID: user, assistant: assistant, dailyLimit: 2))
    }

    @Test("A question above the daily limit is rejected, and each assistant has its own budget")
    func limit() throws {
        var leader = try Leader(withAccount: user)
        for _ in 0..<2 { #expect(try leader.run(charge(first)).facts != nil) }
        #expect(try leader.run(charge(first)).rejection?.code == .userLimitExceeded)
        #expect(try leader.run(charge(second)).facts != nil)
    }

    @Test("The questions of an earlier day do not count")
    func nextDay() throws {
        var leader = try Leader(withAccount: user)
        // The leader's clock starts on day 19,675.
        for (day, isAccepted) in [(19_675, false), (19_674, true)] as [(UInt64, Bool)] {
            let spent = AssistantUsageRow(day: day, questions: [first: 2])
            try leader.record([.assistantUsageSet(AssistantUsageSet(userID: user, row: spent))])
            #expect(try (leader.run(charge(first)).facts != nil) == isAccepted)
        }
    }
}
