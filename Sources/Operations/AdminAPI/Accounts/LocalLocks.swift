import AuditLog
import Commands
package import GatewayCore
import Homeserver
package import KeyFiles
package import MatrixModel
package import Platform
import Primitives
import Queries
import Synchronization

/// The locks that root has placed on a node of a multi-region cluster that reaches no quorum. Each
/// applies to this node alone, and becomes an ordinary lock when a quorum returns.
///
/// The file is not encrypted, so it names each account by the ID of its key.
package final class LocalLocks: Sendable {
    private let gateway: Gateway
    private let seal: DirectorySeal
    /// The locked accounts. The mutex also orders an unlock after a running `submit`.
    private let keyIDs = Mutex<Set<UInt64>>([])

    package init(_ gateway: Gateway, _ seal: DirectorySeal) {
        (self.gateway, self.seal) = (gateway, seal)
    }

    /// Whether this node can neither store nor queue a lock.
    var isIsolated: Bool {
        gateway.reading.isUnreachable(.control) && gateway.node.lockQueue() == nil
    }

    /// Applies the stored locks. Call this before the node serves requests or commands.
    ///
    /// - Throws: `E-NODE-TAMPERED` if the file was changed or deleted.
    package func load() throws {
        var reader = ByteReader(try seal.read(.localLocks) ?? [])
        var stored: Set<UInt64> = []
        while !reader.isAtEnd { stored.insert(try reader.varint()) }
        keyIDs.withLock { [stored] in $0 = stored }
        gateway.reading.setLocalLocks(stored, changing: nil)
    }

    /// The job that turns the locks into ordinary ones.
    package var job: Job { Job("local-locks", every: .seconds(2), work: submit) }

    /// Durably places or removes a lock. An unknown user is ignored.
    package func setLocked(_ isLocked: Bool, for user: UserID) throws {
        guard let keyID = try gateway.reading.keyID(of: user) else { return }
        try keyIDs.withLock { stored in
            let changed = isLocked ? stored.union([keyID]) : stored.subtracting([keyID])
            if changed != stored { try store(changed, changing: user) }
            stored = changed
        }
    }

    private func store(_ keyIDs: Set<UInt64>, changing user: UserID) throws {
        var writer = ByteWriter()
        for keyID in keyIDs.sorted() { writer.varint(keyID) }
        try seal.write(keyIDs.isEmpty ? nil : writer.bytes, to: .localLocks)
        gateway.reading.setLocalLocks(keyIDs, changing: user)
    }

    private func submit(_ run: JobRun) throws {
        let reading = gateway.reading
        guard keyIDs.withLock({ !$0.isEmpty }),
            !isIsolated || !reading.accountPartitions.allSatisfy(reading.isUnreachable)
        else { return }
        for account in try reading.localView().accounts() {
            let (user, keyID) = (account.userID, account.keyID)
            run.attempt {
                try keyIDs.withLock { stored in
                    guard stored.contains(keyID), !isIsolated || reading.isReachable(user)
                    else { return }
                    try gateway.waiting { [self] in try await submitLock(of: user) }
                    try store(stored.subtracting([keyID]), changing: user)
                    stored.remove(keyID)
                }
            }
        }
    }

    private func submitLock(of user: UserID) async throws {
        guard try await gateway.account(user, .confirmedIfReachable)?.isDeactivated == false else {
            return
        }
        let node = AuditDetail("placed_on_node", "\(gateway.node.number())")
        try await AuditScope.recording(AuditEvent("user.lock", subject: user, details: [node])) {
            try await RoleDirectory(self.gateway).apply(
                LockAccount(userID: user, for: .byAdministrator, isLocked: true)
            )
        }
        // The local lock must remain until this node has the stored one.
        if gateway.reading.isReachable(user) { _ = try await gateway.account(user) }
    }
}
