import MatrixModel
package import Primitives

extension SetJoinToken {
    /// The maximum number of unused tokens. Each one is for a machine that is about to be set up.
    package static let unusedMax = 100
    /// The maximum lifetime of a token in milliseconds, which is ample for setting up a machine.
    package static let lifetimeMax: UInt64 = 48 * 3_600 * 1_000

    package var scopes: [ByteString] { ["nodes"] }
    package var isAllowedOnLowDisk: Bool { token == nil }
    /// A full disk must not prevent the move to larger nodes.
    package static var isUrgent: Bool { true }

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
            $0.row.description.name == name && !$0.row.state.isRemoved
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
        guard others.count - expired.count < Self.unusedMax else {
            return .rejected(.limitReached("Too many unused join tokens exist. Revoke one first."))
        }
        return .append(
            expired.map { .joinTokenSet(JoinTokenSet(name: $0.name, token: nil)) }
                + [.joinTokenSet(JoinTokenSet(name: name, token: token))],
            .done
        )
    }
}
