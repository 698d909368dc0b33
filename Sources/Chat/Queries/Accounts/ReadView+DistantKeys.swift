package import Homeserver
package import MatrixModel
package import Primitives
import Projections

/// Reads encryption keys from the local replica of an unreachable partition.
extension ReadView {
    /// Returns those `users` of one partition whose local keys are not known to be outdated.
    ///
    /// Clients query keys once for each announced change. A client that received the old keys
    /// after the announcement would therefore keep them even after the cut.
    package func usersWithUsableKeys(_ users: [UserID]) throws -> Set<UserID> {
        guard let home = users.first.map({ home(of: $0) }), !store.withheld.contains(home.partition)
        else { return [] }
        var usable = try Set(users.filter { try account($0) != nil })
        for partition in served {
            usable.subtract(try home.usersWithNewerKeys(among: users, in: reader(partition)))
        }
        return usable
    }

    /// Returns the fallback keys for a claim, as JSON of the form `{device: {name: key}}`.
    package func fallbackKeys(for claim: ClaimKeys) throws -> String {
        try claim.fallbackKeys(in: home(of: claim.userID))
    }

    /// Returns the number of undelivered to-device messages between two sets of partitions, up to
    /// `limit`. A request counts once for each recipient. Only local replicas are read.
    package func queuedToDeviceMessages(
        from sources: [PartitionID],
        to targets: [PartitionID],
        limit: Int = 10_000
    ) throws -> Int {
        let (withheld, map) = (store.withheld, store.map)
        var count = 0
        for source in sources where !withheld.contains(source) {
            for target in targets
            where count < limit && map.areDistant(source, target) && !withheld.contains(target) {
                count += try reader(source).undeliveredCount(
                    ofKind: ToDeviceForwarded.kind,
                    to: reader(target),
                    limit: limit - count
                )
            }
        }
        return count
    }
}
