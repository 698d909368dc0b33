package import Primitives

extension KeyBlockGranted {
    package var restoreRule: RestoreRule { .undo }
    package var recoveryRule: RecoveryRule { .requestedAgain }

    package func apply(
        into rows: inout Projector,
        at position: FactPosition
    ) throws {
        var block = try rows[rows.keys.keyBlock] ?? KeyBlockRow()
        block.ranges.append(first..<first + count)
        rows.put(rows.keys.keyBlock, block)
        rows.notify(.keyBlock)
    }

    package var scopes: [ByteString] { [] }

    package func receive(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> MessageDisposition {
        let restarted = try decider.rows.restarts().last?.keyIDsBelow ?? 0
        return try first >= max(restarted, decider.untrustedKeyIDBound())
            ? .recorded : .replaced([])
    }
}
