import MatrixModel
package import Primitives
import Projections

/// A machine shows a join token, and becomes a node. Answered with its number, however often it asks.
package struct AdmitNode: CommandPayload {
    /// SHA-256 of the token's secret.
    package var tokenHash: [UInt8]
    /// The machine's public key, which it was seen to have: others know it by that.
    package var key: [UInt8]
    package var address: String

    package init(tokenHash: [UInt8], key: [UInt8], address: String) {
        self.tokenHash = tokenHash
        self.key = key
        self.address = address
    }

    package static var kind: UInt8 { 72 }

    package func encode(into writer: inout ByteWriter) {
        writer.blob(tokenHash)
        writer.blob(key)
        writer.string(address)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        tokenHash = Array(try reader.blob())
        key = Array(try reader.blob())
        address = try reader.string()
    }

    package var scopes: [ByteString] { ["nodes"] }
    package var relieves: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let nodes = try decider.rows.nodes()
        // It did not hear the answer, or was given two lines. That it has the key is proved.
        if let known = nodes.first(where: {
            $0.row.description.key == key && !$0.row.standing.isGone
        }) {
            return .append([], .text("\(known.id.raw)"))
        }
        let token = try decider.rows.joinTokens().first { $0.token.hash == tokenHash }
        guard decider.partition == .control, !key.isEmpty, let (name, found) = token,
            found.expiresAt > context.now
        else {
            return .rejected(
                .forbidden(
                    "The join token has expired, was revoked or has already been used. Create a new token with "
                        + "warbler cluster add"
                )
            )
        }
        // Node 1 founded the cluster. A number is never given twice: it is in the replicas' IDs.
        let node = NodeID(max(1, nodes.last?.id.raw ?? 1) + 1)
        let description = NodeDescription(name: name, address: address, key: key)
        return .append(
            [
                .nodeChanged(
                    NodeChanged(node: node, standing: .member, description: description)
                ),
                .joinTokenSet(JoinTokenSet(name: name, token: nil)),
            ],
            .text("\(node.raw)")
        )
    }
}
