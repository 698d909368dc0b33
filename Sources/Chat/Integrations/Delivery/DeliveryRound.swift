import MatrixModel

/// One round of the round-robin schedule that shares a receiver's time between rooms and senders.
///
/// A room or a sender that has used its quantum waits for the next round, which begins when no
/// other events are waiting.
struct DeliveryRound: Sendable {
    private static let quantumMilliseconds = 1_000.0

    private var roomMilliseconds: [RoomID: Double] = [:]
    private var senderMilliseconds: [UserID: Double] = [:]
    private(set) var exhaustedRooms: Set<RoomID> = []
    private(set) var exhaustedSenders: Set<UserID> = []

    /// Records the time that the receiver has spent on one event.
    mutating func charge(_ milliseconds: Double, room: RoomID?, sender: UserID?) {
        func add<Key>(to key: Key?, in used: inout [Key: Double], exhausted: inout Set<Key>) {
            guard let key else { return }
            used[key, default: 0] += milliseconds
            if used[key, default: 0] >= Self.quantumMilliseconds { exhausted.insert(key) }
        }
        add(to: room, in: &roomMilliseconds, exhausted: &exhaustedRooms)
        add(to: sender, in: &senderMilliseconds, exhausted: &exhaustedSenders)
    }
}
