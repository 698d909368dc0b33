import Homeserver
import MatrixModel
import Primitives
import Queries

/// The deliveries that gateways have accepted and that the log does not contain yet. It has at most
/// one position for each pusher and room partition.
struct PushProgress {
    private struct Key: Hashable {
        let user: UserID
        let id: PusherID
        let roomPartition: PartitionID
    }

    /// The positions by the partition of the account.
    private var positions: [PartitionID: [Key: StreamPosition]] = [:]

    mutating func record(_ push: PushNotification, to id: PusherID, in home: PartitionID) {
        let key = Key(user: push.userID, id: id, roomPartition: push.partition)
        guard push.position > positions[home]?[key] ?? .zero else { return }
        positions[home, default: [:]][key] = push.position
    }

    /// Returns the positions of one pusher, by room partition.
    func pushed(
        to id: PusherID,
        of user: UserID,
        in home: PartitionID
    ) -> [PartitionID: StreamPosition] {
        var found: [PartitionID: StreamPosition] = [:]
        for (key, position) in positions[home] ?? [:] where key.user == user && key.id == id {
            found[key.roomPartition] = position
        }
        return found
    }

    mutating func remove(_ id: PusherID, of user: UserID, in home: PartitionID) {
        positions[home] = positions[home]?.filter { $0.key.user != user || $0.key.id != id }
    }

    /// Returns the facts to commit in some account partitions.
    ///
    /// - Parameter led: The partitions whose positions remain until `confirm`, so that the next call
    ///   repeats a failed commit. All other partitions are returned only once, because their new
    ///   leader records later positions.
    /// - Parameter includesLed: Whether to return the partitions in `led` too.
    mutating func facts(
        keeping led: Set<PartitionID>,
        includesLed: Bool
    ) -> [PartitionID: [EventsPushed]] {
        var facts: [PartitionID: [EventsPushed]] = [:]
        for (home, pending) in positions where includesLed || !led.contains(home) {
            facts[home] = pending.map { key, position in
                EventsPushed(
                    userID: key.user,
                    id: key.id,
                    partition: key.roomPartition.raw,
                    position: position.raw
                )
            }
            if pending.isEmpty || !led.contains(home) { positions[home] = nil }
        }
        return facts
    }

    /// Removes the positions that have been committed and have not advanced since.
    mutating func confirm(_ facts: [EventsPushed], in home: PartitionID) {
        for fact in facts {
            let key = Key(
                user: fact.userID,
                id: fact.id,
                roomPartition: PartitionID(fact.partition)
            )
            if positions[home]?[key]?.raw == fact.position { positions[home]?[key] = nil }
        }
    }
}
