package import MatrixModel
package import Primitives
import Projections

extension ReserveSpelling {
    package var scopes: [ByteString] { [ByteString(userID.lowercased)] }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        let name = userID.lowercased
        let reserved = try decider.rows.reservedSpelling(of: name)
        if reserved == userID { return .repeated(.done, after: .zero) }
        guard reserved == nil, try decider.rows.account(name) == nil,
            decider.forwardingTarget(name) == nil
        else {
            return .rejected(.differsOnlyByCase)
        }
        return .append([.spellingReserved(SpellingReserved(userID: userID))], .done)
    }
}

extension SpellingReserved {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.userSpelling(userID.lowercased), BareRow(userID.raw))
    }
}

extension StateKeys {
    func userSpelling(_ name: UserID) -> RowKey<BareRow> { RowKey(key(.userSpelling).last(name)) }
}

extension StateReader {
    /// Returns the ID with capital letters for which a lower-case ID is reserved, or nil.
    package func reservedSpelling(of name: UserID) throws -> UserID? {
        try self[keys.userSpelling(name)].map {
            UserID(trusted: String(decoding: $0.bytes, as: UTF8.self))
        }
    }
}

extension MatrixError {
    /// The refusal of a user ID that is another spelling of an existing one.
    package static let differsOnlyByCase = MatrixError(
        .userInUse,
        "This user ID differs from an existing one only by case. Choose another name."
    )
}
