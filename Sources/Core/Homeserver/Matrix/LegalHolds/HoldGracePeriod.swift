import MatrixModel
package import Primitives
package import Projections

extension SetHoldGrace {
    /// The length of the grace period: seven days.
    package static let periodMilliseconds = 7 * millisecondsPerDay

    package var scopes: [ByteString] { [SetLegalHold.scope(of: roomID)] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        let rows = decider.rows
        let isHeld = try rows.legalHold(on: roomID) != nil
        if starts {
            guard isHeld else { return .rejected(.notHeld(roomID)) }
            let end = context.now.adding(milliseconds: Self.periodMilliseconds)
            return .append([.holdGraceSet(HoldGraceSet(roomID: roomID, endsAt: end))], .done)
        }
        guard let grace = try rows[rows.keys.holdGrace(roomID)], grace.endsAt <= context.now else {
            return .repeated(.done, after: .zero)
        }
        var facts = [Fact.holdGraceSet(HoldGraceSet(roomID: roomID, endsAt: nil))]
        if !isHeld { facts.append(.legalHoldSet(LegalHoldSet(roomID: roomID, hold: nil))) }
        return .append(facts, .done)
    }
}

extension HoldGraceSet {
    package var restoreRule: RestoreRule { .dropLaterHold(self) }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        if let endsAt {
            rows.delete(rows.keys.legalHold(roomID))
            rows.put(rows.keys.holdGrace(roomID), HoldGraceRow(endsAt: endsAt))
        } else {
            rows.delete(rows.keys.holdGrace(roomID))
        }
    }
}

extension StateKeys {
    func holdGrace(_ roomID: RoomID) -> RowKey<HoldGraceRow> {
        RowKey(key(.holdGrace).last(roomID))
    }
    var holdGraces: RowPrefix<HoldGraceRow> { RowPrefix(key(.holdGrace)) }
}

extension StateReader {
    /// Returns the commands that end this partition's grace periods that are over.
    package func holdGraceCommands(at now: WallTime) throws -> [SetHoldGrace] {
        try named(keys.holdGraces, as: RoomID.self).filter { $0.row.endsAt <= now }
            .map { SetHoldGrace(roomID: $0.name, starts: false) }
    }
}
