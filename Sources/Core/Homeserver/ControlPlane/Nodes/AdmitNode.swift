import MatrixModel
package import Primitives

extension AdmitNode {
    package var scopes: [ByteString] { ["nodes"] }
    package var isAllowedOnLowDisk: Bool { true }
    /// A full disk must not prevent the move to larger nodes.
    package static var isUrgent: Bool { true }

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
            return try refusal(in: decider) ?? .append([], .text("\(known.id.raw)"))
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
        if let refusal = try refusal(in: decider) { return refusal }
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

    /// Returns a rejection if the machine's release cannot run at the cluster's feature level.
    private func refusal(in decider: Decider) throws -> Decision? {
        let level = try decider.rows.featureLevel()
        guard !levels.contains(level) else { return nil }
        let (age, limit) =
            level > levels.upperBound
            ? ("old", "level \(levels.upperBound) or lower")
            : ("new", "level \(levels.lowerBound) or higher")
        return .rejected(
            .forbidden(
                "The release of Warbler on this machine is too \(age): it runs at \(limit), but the "
                    + "cluster is at feature level \(level). Install the release that the other "
                    + "nodes run, then join again."
            )
        )
    }
}
