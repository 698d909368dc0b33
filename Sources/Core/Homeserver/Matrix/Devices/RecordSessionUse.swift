package import MatrixModel
package import Primitives

/// A command that records that a login is in use, for the idle timeout and for `RefreshHistory`.
package struct RecordSessionUse: UserCommand {
    package var userID: UserID
    package var tokenMAC: [UInt8]
    /// The refresh token that the client exchanged, or nil for any other request.
    package var exchange: RefreshExchange?
    package init(userID: UserID, tokenMAC: [UInt8], exchange: RefreshExchange? = nil) {
        self.userID = userID
        self.tokenMAC = tokenMAC
        self.exchange = exchange
    }

    package static var kind: UInt8 { 168 }

    /// The result is not stored, because the command is safe to repeat and a full disk must not log
    /// users out.
    package static var storesResult: Bool { false }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.blob(tokenMAC)
        writer.bool(exchange != nil)
        guard let exchange else { return }
        writer.varint(exchange.generation)
        writer.varint(exchange.parent)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        tokenMAC = Array(try reader.blob())
        guard try reader.bool() else { return }
        exchange = RefreshExchange(generation: try reader.varint(), parent: try reader.varint())
    }

    package var scopes: [ByteString] { ["renewals of \(userID)"] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard let token = try decider.rows.token(tokenMAC), token.userID == userID else {
            return .rejected(.unknownToken())
        }
        var history = token.refreshHistory
        if let exchange {
            history.record(exchange, latestUsed: token.refreshGeneration, now: context.now)
        }
        let fact = SessionUsed(tokenMAC: tokenMAC, usedAt: context.now, refreshHistory: history)
        return .append([.sessionUsed(fact)], .done)
    }
}

/// A fact that records the time at which a login was last used, and its refresh history.
package struct SessionUsed: FactPayload {
    package static var kind: UInt8 { 168 }
    package var restoreRule: RestoreRule { .undo }
    package var tokenMAC: [UInt8]
    package var usedAt: WallTime
    package var refreshHistory: RefreshHistory

    package init(tokenMAC: [UInt8], usedAt: WallTime, refreshHistory: RefreshHistory) {
        self.tokenMAC = tokenMAC
        self.usedAt = usedAt
        self.refreshHistory = refreshHistory
    }

    package func encode(into writer: inout ByteWriter) {
        writer.blob(tokenMAC)
        writer.varint(usedAt)
        refreshHistory.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        tokenMAC = Array(try reader.blob())
        usedAt = try reader.wallTime()
        refreshHistory = try RefreshHistory(from: &reader)
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        // The row is absent if the device was logged out in the meantime.
        try rows.change(rows.keys.accessToken(tokenMAC)) {
            $0.usedAt = usedAt
            $0.refreshHistory = refreshHistory
        }
    }
}
