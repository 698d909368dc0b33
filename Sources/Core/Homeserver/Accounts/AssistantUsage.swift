package import MatrixModel
package import Primitives
import Projections

/// The number of questions that one user has asked each assistant on one day.
package struct AssistantUsageRow: Row {
    /// The number of days since the Unix epoch, in UTC.
    package var day: UInt64
    package var questions: [IntegrationID: UInt64]

    package init(day: UInt64, questions: [IntegrationID: UInt64] = [:]) {
        self.day = day
        self.questions = questions
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(day)
        writer.varint(questions.count)
        for (assistant, count) in questions.sorted(by: { $0.key < $1.key }) {
            writer.string(assistant)
            writer.varint(count)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        day = try reader.varint()
        let counts = try reader.list(limit: Command.itemsMax) {
            reader throws(DecodeError) -> (IntegrationID, UInt64) in
            (try reader.string(), try reader.varint())
        }
        questions = Dictionary(counts) { $1 }
    }
}

/// A fact that replaces a user's assistant usage.
package struct AssistantUsageSet: UserRowFact {
    package static var kind: UInt8 { 165 }
    package var restoreRule: RestoreRule { .undo }
    package var userID: UserID
    package var row: AssistantUsageRow

    package init(userID: UserID, row: AssistantUsageRow) {
        self.userID = userID
        self.row = row
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.assistantUsage(userID), row)
    }
}

/// A command that charges one question to a user's daily budget for an assistant.
///
/// The command ID is derived from the question, so a repeated delivery is not charged again. The
/// command is rejected with `M_USER_LIMIT_EXCEEDED` if the budget is spent.
package struct ChargeQuestion: UserCommand {
    package static var kind: UInt8 { 165 }

    package var userID: UserID
    package var assistant: IntegrationID
    package var dailyLimit: UInt64

    package init(userID: UserID, assistant: IntegrationID, dailyLimit: UInt64) {
        self.userID = userID
        self.assistant = assistant
        self.dailyLimit = dailyLimit
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(assistant)
        writer.varint(dailyLimit)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        assistant = try reader.string()
        dailyLimit = try reader.varint()
    }

    package var scopes: [ByteString] { [ByteString(userID)] }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        guard try decider.rows.account(userID)?.isDeactivated == false else {
            return .rejected(.forbidden("The account does not exist or is deactivated"))
        }
        let today = context.logTime.milliseconds / millisecondsPerDay
        var usage = AssistantUsageRow(day: today)
        if let stored = try decider.rows[decider.rows.keys.assistantUsage(userID)],
            stored.day == today
        {
            usage = stored
        }
        guard usage.questions[assistant, default: 0] < dailyLimit else {
            return .rejected(.limitReached("The daily limit on questions has been reached"))
        }
        usage.questions[assistant, default: 0] += 1
        return .append([.assistantUsageSet(AssistantUsageSet(userID: userID, row: usage))], .done)
    }
}

extension StateKeys {
    func assistantUsage(_ user: UserID) -> RowKey<AssistantUsageRow> {
        RowKey(key(.assistantUsage).last(user))
    }
}
