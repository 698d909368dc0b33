import AdminProtocol
import Configuration
import Dispatch
import Encryption
import GatewayCore
import Homeserver
import KeyFiles
package import Logging
import MultiRaft
import NodeStorage
import Observability
import Partitions
import Primitives
import Queries

/// The rotation of the server keys, and the removal of a compromised node.
extension AdminCommands {
    private static var rotationStepSeconds: Int { 60 }
    private static var confirmationSeconds: Int { 15 }

    /// Adds a server key generation, and waits until this node uses it.
    func rotateServerKeys(
        _ request: ServerKeyRotationRequest
    ) throws -> ServerKeyRotationResponse {
        try waiting { [node] in try await node.readBarrier([.control]) }
        let removed = UInt32(try node.formerNodes().count)
        try waitForWrapKey(without: removed)
        // The attacker may have copied the key ring of a node that was never removed.
        if request.compromised { try replaceWrapKey(without: removed) }
        let number = try addGeneration(isCompromised: request.compromised, removedNodes: removed)
        var advice: CompromiseAdvice?
        if request.compromised {
            // The keys are replaced, so no failure may keep the CLI from reissuing the recovery file.
            var warnings: [String] = []
            do { try deleteEndedCredentials() } catch {
                warnings.append(
                    "Some ended credentials are still listed. \(failure(for: error).message)"
                )
            }
            do {
                warnings += try nodesWithOldKeys(removedNodes: removed).map {
                    "Node \($0) has not confirmed the new keys and may still trust the stolen "
                        + "ones. Keep clients away from it until `warbler keys status` on that "
                        + "node shows generation \(number)."
                }
            } catch {
                warnings.append(
                    "Other nodes may still trust the stolen keys. Check that `warbler keys status` "
                        + "shows generation \(number) on each node. "
                        + "\(failure(for: error).message)"
                )
            }
            advice = CompromiseAdvice.advice
            advice?.warnings = warnings.isEmpty ? nil : warnings
        }
        return ServerKeyRotationResponse(serverKeyGeneration: Int64(number), compromise: advice)
    }

    /// Marks the server keys as compromised again if the log has lost the entry that did so. Call
    /// this before the node serves clients. A member of a cluster receives the entry from its peers.
    package func replaceLostServerKeys(_ logger: Logger) throws {
        let required = files.keyRings.seal.firstTrustedGeneration
        guard node.firstTrustedGeneration < required else { return }
        try waiting { [node] in try await node.readBarrier([.keys]) }
        let rows = try node.view().reader(.keys).serverKeyGenerations()
        guard (rows.firstTrusted?.number ?? 0) < required else { return }
        try waitForWrapKey(without: 0)
        // Passwords and authenticator apps can record any earlier number.
        while try addGeneration(isCompromised: true, removedNodes: 0) < required {}
        logger.log(
            .warning,
            "lost server keys replaced",
            [.status: "All sessions have ended. Reissue the recovery file."]
        )
    }

    /// Adds a generation, and returns its number once this node uses it.
    private func addGeneration(
        isCompromised: Bool,
        removedNodes: UInt32
    ) throws -> UInt32 {
        let command = RotateServerKeys(isCompromised: isCompromised, removedNodes: removedNodes)
        _ = try submit(.rotateServerKeys(command), to: .keys)
        try waiting { [node] in try await node.readBarrier([.keys]) }
        let rows = try node.view().reader(.keys).serverKeyGenerations()
        let number = rows.last?.number ?? 0
        try wait(for: "the new server keys to reach this node") {
            node.serverKeyGenerations.contains { $0.number == number }
        }
        try files.keyRings.seal.distrustGenerations(before: node.firstTrustedGeneration)
        return number
    }

    /// Waits until all reachable nodes have applied the newest generation, and returns the names of
    /// the nodes that have not.
    private func nodesWithOldKeys(removedNodes: UInt32) throws -> [String] {
        guard !node.isSingleNode else { return [] }
        // Every node reports the latest re-wrap that it has applied, and this one follows the
        // generation in the log.
        try replaceWrapKey(without: removedNodes)
        let epoch = try node.keyErasure().epoch
        _ = try waitForKeys(seconds: Self.confirmationSeconds) {
            try keyRings.loop.peers(behindRewrapUnder: epoch).allSatisfy {
                node.cluster()?.isUp($0) == false
            }
        }
        return try keyRings.loop.peers(behindRewrapUnder: epoch).map {
            try node.view().reader(.control).node($0)?.description.name ?? "\($0)"
        }
    }

    /// Deletes the credentials that a compromise has made invalid. Devices remain, because their
    /// clients would otherwise delete their encryption keys.
    private func deleteEndedCredentials() throws {
        let now = gateway.time
        try waiting { [node] in try await node.readBarrier([.control]) }
        let view = node.view()
        var deletions: [Command.Action] = []
        for token in try view.reader(.control).serviceTokens() {
            deletions.append(
                .setServiceToken(SetServiceToken(ServiceTokenSet(id: token.id, row: nil)))
            )
        }
        // Each deletion of an invitation or a join token can also delete the expired ones.
        for (user, row) in try view.reader(.control).invitations() where row.expiresAt > now {
            deletions.append(.setInvitation(SetInvitation(InvitationSet(userID: user, row: nil))))
        }
        for join in try view.reader(.control).joinTokens() where join.token.expiresAt > now {
            deletions.append(.setJoinToken(SetJoinToken(name: join.name, token: nil)))
        }
        for deletion in deletions { _ = try submit(deletion, to: .control) }
        try waiting { [gateway] in
            for account in try await gateway.reading.latestOfAccounts().accounts() {
                let ended = try account.factors().appPasswords.filter { $0.createdAt <= now }
                guard !ended.isEmpty, gateway.reading.isReachable(account.userID) else { continue }
                let changes = ended.map { FactorChange.discardAppPassword($0.mac) }
                _ = try await gateway.perform(
                    .changeFactors(ChangeFactors(of: account.userID, changes)),
                    in: gateway.node.partition(of: account.userID)
                )
            }
        }
    }

    /// Removes a node, unless it is already removed, and then replaces the server keys. Repeating
    /// the command completes an interrupted run.
    func removeCompromisedNode(
        _ request: NodeRemoveRequest
    ) throws -> NodeChangeResponse {
        try waiting { [node] in try await node.readBarrier([.control]) }
        let (id, row) = try compromisedNode(request.name)
        let name = row.description.name
        var warning: String?
        if !row.state.isRemoved {
            let found = try prepareRemoval(request)
            warning = removalWarning(without: id)
            if !configuration.cluster.seeds.isEmpty {
                // This ends the trust in the join secret, with which the node would join again.
                let command = RotateServerKeys(isCompromised: true, removedNodes: 0)
                _ = try submit(.rotateServerKeys(command), to: .keys)
            }
            try submitRemoval(of: found)
        }
        var response = NodeChangeResponse(name: name, removed: true, warning: warning)
        do { response.compromise = try rotateServerKeys(.init(compromised: true)).compromise } catch
        {
            let error = failure(for: error)
            throw AdminFailure(
                code: error.code,
                message: "Node \(name) is removed, but its keys may still be valid until you "
                    + "repeat this command. \(error.message)"
            )
        }
        return response
    }

    /// Finds a current or former member other than this node, by name or by ID.
    private func compromisedNode(_ name: String) throws -> (NodeID, NodeRow) {
        let nodes = try node.view().reader(.control).nodes()
        let named = nodes.filter { $0.row.description.name == name }
        // A replacement often has the name of the stolen node.
        guard named.count <= 1 else {
            let ids = named.map { "\($0.id) (\($0.row.state.isRemoved ? "removed" : "member"))" }
            throw AdminFailure.badArgument(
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
            throw AdminFailure.badArgument(
                "A compromised node cannot remove itself. Run the command on another node."
            )
        }
        return (found.id, found.row)
    }

    private func waitForWrapKey(without removedNodes: UInt32) throws {
        try waiting { [node] in try await node.readBarrier([.keys]) }
        try wait(for: "the replacement of the wrap key") {
            try node.keyErasure().excludes(removedNodes: removedNodes)
        }
    }

    private func replaceWrapKey(without removedNodes: UInt32) throws {
        let epoch = try node.keyErasure().epoch
        let newest = max(epoch, node.keys.ring.epochs.last?.epoch.number ?? 0)
        let retired = WrapKeysRetired(epoch: newest, removedNodes: removedNodes)
        _ = try submit(.retireWrapKeys(RetireWrapKeys(retired)), to: .keys)
        try waitForWrapKey(without: removedNodes)
    }

    private func wait(for step: String, _ isDone: () throws -> Bool) throws {
        guard try waitForKeys(seconds: Self.rotationStepSeconds, until: isDone) else {
            throw AdminFailure(
                .clusterQuorum,
                "Timed out while waiting for \(step). Check `warbler cluster status`, "
                    + "start the nodes that are down, and repeat the command."
            )
        }
    }

    /// Evaluates `isDone` after each step of the key ring loop. Returns false after a timeout.
    private func waitForKeys(
        seconds: Int,
        until isDone: () throws -> Bool
    ) throws -> Bool {
        let progressed = DispatchSemaphore(value: 0)
        let observer = keyRings.thread.addObserver { _ in progressed.signal() }
        defer { keyRings.thread.removeObserver(observer) }
        let deadline = DispatchTime.now() + .seconds(seconds)
        while try !isDone() {
            guard progressed.wait(timeout: deadline) == .success else { return try isDone() }
        }
        return true
    }
}

extension CompromiseAdvice {
    fileprivate static let advice = CompromiseAdvice(
        done: [
            "New content, backups and audit checkpoints use keys that the attacker does not have.",
            "All sessions, tokens, app passwords, pushers and links have ended. Integrations are paused.",
        ],
        attackerCanStillRead: [
            "All messages, files and audit entries on the stolen disk, even if you erase them now.",
            "The members and metadata of end-to-end encrypted rooms, but not their messages.",
            "Account data, password hashes and the secrets of authenticator apps.",
            "The node's configuration, and the credentials of integrations and backup targets.",
        ],
        youMustReplace: [
            "The recovery file: use the reissued file. Keep the old one only for old snapshots.",
            "The storage credentials of each backup target. Then run "
                + "`warbler backup start TARGET --recovery-file FILE`.",
            "The join secret, if you use seeds: `warbler keys rotate --join-secret`.",
            "The root key of each node that shares the stolen one: `warbler keys rotate --root`.",
            "The administrators' passwords and authenticator apps, now: `warbler user recover NAME`.",
            "All other passwords. Ask the users in `warbler user list --exposed` to change theirs.",
            "The passwords that remain after a short deadline: `warbler user recover --exposed`.",
            "The tokens and secrets of integrations. Then run `warbler integration resume NAME`.",
            "The TLS key, and the OIDC, LDAP, TURN and other secrets in the configuration.",
            "The audit log's verification key in witnesses and scripts: `warbler audit status`.",
        ],
        guide: "warbler guide Incidents#respond-to-a-stolen-node"
    )
}
