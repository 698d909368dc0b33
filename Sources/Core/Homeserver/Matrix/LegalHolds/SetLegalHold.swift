package import MatrixModel
package import Primitives

extension SetLegalHold {
    /// Returns the scope of every command that reads whether a room is held.
    package static func scope(of roomID: RoomID) -> ByteString { "hold \(roomID)" }

    package var scopes: [ByteString] { [Self.scope(of: roomID)] }
    package var isAllowedOnLowDisk: Bool { true }
    package static var isUrgent: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard try decider.rows.room(roomID) != nil else {
            return .rejected(.notFound("Room \(roomID) does not exist."))
        }
        let wasHeld = try decider.rows.legalHold(on: roomID) != nil
        guard wasHeld != isHeld else {
            return isHeld ? .repeated(.done, after: .zero) : .rejected(.notHeld(roomID))
        }
        let hold = isHeld ? LegalHoldRow(placedAt: context.now) : nil
        return .append([.legalHoldSet(LegalHoldSet(roomID: roomID, hold: hold))], .done)
    }
}

extension MatrixError {
    /// Returns the error for an operation that needs a legal hold on a room.
    package static func notHeld(_ roomID: RoomID) -> MatrixError {
        .notFound("Room \(roomID) is not under a legal hold. See `warbler hold list`.")
    }
}
