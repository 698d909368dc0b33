import MatrixModel
package import Primitives
import Projections

/// Makes a join token for a node of this name, in the place of an earlier one; or revokes it.
package struct SetJoinToken: CommandPayload {
    /// Each waits for a machine that somebody is about to set up.
    package static let openMax = 100
    /// Longer than anybody needs to set up a machine.
    package static let lifetimeMax: UInt64 = 48 * 3_600 * 1_000

    package var name: String
    /// Nil revokes.
    package var token: JoinToken?

    package init(name: String, token: JoinToken?) {
        self.name = name
        self.token = token
    }

    package static var kind: UInt8 { 71 }

    package func encode(into writer: inout ByteWriter) {
        JoinTokenSet(name: name, token: token).encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let fact = try JoinTokenSet(from: &reader)
        self.init(name: fact.name, token: fact.token)
    }

    package var scopes: [ByteString] { ["nodes"] }
    package var relieves: Bool { token == nil }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let tokens = try decider.rows.joinTokens()
        guard let token else {
            guard tokens.contains(where: { $0.name == name }) else {
                return .rejected(.notFound("No join token exists for node \(name)"))
            }
            return .append([.joinTokenSet(JoinTokenSet(name: name, token: nil))], .done)
        }
        guard NodeName.isValid(name) else {
            return .rejected(
                .invalidParam(
                    "A node name must be 1 to \(NodeName.bytesMax) characters long, may contain only a-z, digits, "
                        + "dots and hyphens, and must not consist only of digits"
                )
            )
        }
        guard token.expiresAt <= context.now.adding(milliseconds: Self.lifetimeMax) else {
            return .rejected(.invalidParam("A join token may be valid for at most two days"))
        }
        let isTaken = try decider.rows.nodes().contains {
            $0.row.description.name == name && !$0.row.standing.isGone
        }
        guard !isTaken else {
            return .rejected(
                .invalidParam(
                    "A node named \(name) already exists. Remove that node or choose another name."
                )
            )
        }
        let others = tokens.filter { $0.name != name }
        let expired = others.filter { $0.token.expiresAt <= context.now }
        guard others.count - expired.count < Self.openMax else {
            return .rejected(.limitReached("Too many unused join tokens exist. Revoke one first."))
        }
        return .append(
            expired.map { .joinTokenSet(JoinTokenSet(name: $0.name, token: nil)) }
                + [.joinTokenSet(JoinTokenSet(name: name, token: token))],
            .done
        )
    }
}
