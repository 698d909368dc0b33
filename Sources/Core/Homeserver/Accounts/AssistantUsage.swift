import MatrixModel
package import Primitives
import Projections

extension AssistantUsageSet {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.assistantUsage(userID), row)
    }
}

extension ChargeQuestion {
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
