import AdminDefinitions
import AdminProtocol
import Configuration
import Encryption
import Glibc
import Homeserver
import MultiRaft
import NodeRuntime
import Platform
import Primitives

/// The rotation of the server keys, and the removal of a compromised node.
extension AdminCommands {
    private static var rotationStepSeconds: UInt64 { 60 }

    /// Adds a server key generation, and waits until this node uses it.
    func rotateServerKeys(
        _ request: ServerKeyRotationRequest
    ) throws(AdminFailure) -> ServerKeyRotationResponse {
        try waiting { [node] in try await node.readBarrier([.control]) }
        try requireKeyRotation()
        let removed = UInt32(try reading { try node.formerNodes().count })
        try waitForWrapKey(without: removed)
        if request.compromised {
            // The attacker may have copied the key ring of a node that was never removed.
            let epoch = try reading { try node.keyErasure().epoch }
            let newest = max(epoch, node.keys.ring.epochs.last?.epoch.number ?? 0)
            let retired = WrapKeysRetired(epoch: newest, removedNodes: removed)
            _ = try submit(.retireWrapKeys(RetireWrapKeys(retired)), to: .keys)
            try waitForWrapKey(without: removed)
        }
        let command = RotateServerKeys(isCompromised: request.compromised, removedNodes: removed)
        _ = try submit(.rotateServerKeys(command), to: .keys)
        try waiting { [node] in try await node.readBarrier([.keys]) }
        let rows = try reading { try node.view().reader(.keys).serverKeyGenerations() }
        let number = rows.last?.number ?? 0
        try wait(for: "the new server keys to reach this node") {
            node.serverKeyGenerations.contains { $0.number == number }
        }
        return ServerKeyRotationResponse(
            serverKeyGeneration: Int64(number),
            compromise: request.compromised ? .advice : nil
        )
    }

    /// Removes a node, unless it is already removed, and then replaces the server keys. Repeating
    /// the command completes an interrupted run.
    func removeCompromisedNode(
        _ request: NodeRemoveRequest
    ) throws(AdminFailure) -> NodeChangeResponse {
        try waiting { [node] in try await node.readBarrier([.control]) }
        let (id, row) = try compromisedNode(request.name)
        let name = row.description.name
        var warning: String?
        if !row.state.isRemoved {
            _ = try removableNode(request)
            warning = placementWarning(without: id)
            if !configuration.cluster.seeds.isEmpty, node.featureLevel >= .integrations {
                // This ends the trust in the join secret, with which the node would join again.
                let command = RotateServerKeys(isCompromised: true, removedNodes: 0)
                _ = try submit(.rotateServerKeys(command), to: .keys)
            }
            _ = try submit(.changeNode(ChangeNode(id, .remove)), to: .control)
        }
        var response = NodeChangeResponse(name: name, removed: true, warning: warning)
        do { response.compromise = try rotateServerKeys(.init(compromised: true)).compromise } catch
        {
            throw AdminFailure(
                code: error.code,
                message: "Node \(name) is removed, but its keys may still be valid until you "
                    + "repeat this command. \(error.message)"
            )
        }
        return response
    }

    /// Finds a current or former member other than this node, by name or by ID.
    private func compromisedNode(_ name: String) throws(AdminFailure) -> (NodeID, NodeRow) {
        let nodes = try reading { try node.view().reader(.control).nodes() }
        let named = nodes.filter { $0.row.description.name == name }
        // A replacement often has the name of the stolen node.
        guard named.count <= 1 else {
            let ids = named.map { "\($0.id) (\($0.row.state.isRemoved ? "removed" : "member"))" }
            throw .badArgument(
                "Several nodes have had the name \(name). Specify one of these IDs instead: "
                    + ids.joined(separator: ", ") + "."
            )
        }
        guard let found = named.first ?? nodes.first(where: { "\($0.id)" == name }) else {
            throw AdminFailure(
                code: "M_NOT_FOUND",
                message: "Node \(name) does not exist. If it was stolen before a restore or a "
                    + "recovery, run `warbler keys rotate --cluster --compromised`."
            )
        }
        guard found.id != node.number else {
            throw .badArgument(
                "A compromised node cannot remove itself. Run the command on another node."
            )
        }
        return (found.id, found.row)
    }

    private func requireKeyRotation() throws(AdminFailure) {
        guard node.featureLevel < .integrations else { return }
        throw .badArgument(
            "Cannot rotate the server keys during an upgrade. Upgrade all nodes, and run "
                + "`warbler cluster finalize`."
        )
    }

    private func waitForWrapKey(without removedNodes: UInt32) throws(AdminFailure) {
        try waiting { [node] in try await node.readBarrier([.keys]) }
        try wait(for: "the replacement of the wrap key") {
            try node.keyErasure().excludes(removedNodes: removedNodes)
        }
    }

    private func wait(for step: String, _ isDone: () throws -> Bool) throws(AdminFailure) {
        let end = WallTime.now.adding(milliseconds: Self.rotationStepSeconds * 1_000)
        while try !reading(isDone) {
            guard WallTime.now < end else {
                throw AdminFailure(
                    code: "E-CLUSTER-QUORUM",
                    message: "Timed out while waiting for \(step). Check `warbler cluster status`, "
                        + "start the nodes that are down, and repeat the command."
                )
            }
            usleep(100_000)
        }
    }
}

extension CompromiseAdvice {
    fileprivate static let advice = CompromiseAdvice(
        done: [
            "New content, backups and audit checkpoints use keys that the attacker does not have.",
            "All sessions, tokens, app passwords and links have ended. Integrations are paused.",
        ],
        attackerCanStillRead: [
            "All messages, files and audit entries on the stolen disk, even if you erase them now.",
            "The members and metadata of end-to-end encrypted rooms, but not their messages.",
            "Account data, password hashes and the secrets of authenticator apps.",
            "The node's configuration, and the credentials of integrations and backup targets.",
        ],
        youMustReplace: [
            "The recovery file: use the reissued file. Keep the old one only for old snapshots.",
            "The storage credentials of each backup target. Then run `warbler backup start TARGET`.",
            "The join secret, if you use seeds: `warbler keys rotate --join-secret`.",
            "The root key of each node that shares the stolen one: `warbler keys rotate --root`.",
            "Passwords and authenticator apps, administrators first: `warbler user recover NAME`.",
            "The tokens and secrets of integrations. Then run `warbler integration resume NAME`.",
            "The TLS key, and the OIDC, LDAP, TURN and other secrets in the configuration.",
            "The audit log's verification key in witnesses and scripts: `warbler audit status`.",
        ],
        guide: "Specs/HowTo/RespondToStolenNode.md"
    )
}
