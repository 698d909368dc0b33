import MatrixModel
package import Primitives
import Projections

/// A command that admits a machine with a valid join token as a new node. It is idempotent, and its
/// result is the node ID.
package struct AdmitNode: CommandPayload {
    /// The SHA-256 hash of the token's secret.
    package var tokenHash: [UInt8]
    /// The machine's public key, by which other nodes identify it. The machine has proved that it
    /// holds the private key.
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
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let nodes = try decider.rows.nodes()
        // The machine did not receive the earlier result, or was given two join tokens. It has
        // proved that it holds the key.
        if let known = nodes.first(where: {
            $0.row.description.key == key && !$0.row.state.isRemoved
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
        // Node 1 bootstrapped the cluster. Node IDs are never reused, because they are part of
        // replica IDs.
        let node = NodeID(max(1, nodes.last?.id.raw ?? 1) + 1)
        let description = NodeDescription(name: name, address: address, key: key)
        return .append(
            [
                .nodeChanged(
                    NodeChanged(node: node, state: .member, description: description)
                ),
                .joinTokenSet(JoinTokenSet(name: name, token: nil)),
            ],
            .text("\(node.raw)")
        )
    }
}
