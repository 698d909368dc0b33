import Commands
import Homeserver
package import MatrixModel
package import Primitives
import Projections
import Queries

/// Chooses the partitions of new accounts.
extension Gateway {
    /// Binds an unused name to a region, and returns the partition in which to create its account.
    /// Call this before every creation, and before minting the account's first token.
    ///
    /// The first binding of a name is final, even if no account follows it. The account belongs to
    /// the home region if `region` has no partitions of its own.
    ///
    /// - Parameter region: The region of the account. The default is the region of this node.
    package func placeAccount(
        _ user: UserID,
        in region: String? = nil
    ) async throws(MatrixError) -> PartitionID {
        guard !node.topology().regions.isEmpty else { return node.partition(of: user) }
        do {
            // An interrupted creation may have bound the name, and the policy may be new.
            _ = try await reading.latest([user])
            let hashed = node.map.hashPartition(of: user)
            guard node.partition(of: user) == hashed else { return node.partition(of: user) }
            _ = try await reading.latest(in: .control)
            let topology = node.topology()
            let wanted = region ?? topology.region(of: node.number())
            guard let home = topology.accountPartition(for: user, in: wanted, map: node.map)
            else { return hashed }
            // A creation that is certain to fail must not bind the name.
            try await checkNotReserved(user)
            guard (try? await reading.latest(in: home)) != nil else {
                throw MatrixError.unreachable
            }
            let command = AssignAccountHome(AccountHome(of: user, in: home))
            _ = try await AuditScope.recording(nil) {
                try await commands.perform(.assignAccountHome(command), in: hashed)
            }
            _ = try await reading.latest(in: hashed)
            return node.partition(of: user)
        } catch {
            throw matrixError(of: error, "accounts")
        }
    }

    /// Like `placeAccount`, for a bot or a bridged user. These accounts belong to the home region,
    /// as their integrations do.
    package func placeServiceAccount(_ user: UserID) async throws(MatrixError) -> PartitionID {
        try await placeAccount(user, in: node.topology().policy?.homeRegion)
    }
}
