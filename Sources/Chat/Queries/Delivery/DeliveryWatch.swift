package import Homeserver
package import MatrixModel
import Primitives
import Projections
import Synchronization

/// A collector of the change feed's reports for one integration. It stores one position per
/// room, however many events arrive while the integration is down.
package final class DeliveryWatch: Sendable {
    /// The changes since the previous call of `take`.
    struct Updates {
        /// The position of the first new event in each room.
        var rooms: [RoomID: StreamPosition] = [:]
        /// The position in each partition before which all events have been reported.
        var ends: [PartitionID: StreamPosition] = [:]
        /// Whether the scan must start again, after skipped changes or a repair of the cursor.
        var isIncomplete = false
        var typingRooms: Set<RoomID> = []
        /// The index of the first new receipt in each room.
        var receipts: [RoomID: LogIndex] = [:]
    }

    private struct State {
        /// The rooms in which the bot has ever had a membership.
        var rooms: Set<RoomID> = []
        /// Whether `rooms` is complete.
        var isLoaded = false
        var updates = Updates()
        var devices = DeviceActivity()
    }

    private let bot: UserID
    let namespaces: DeliveryNamespaces?
    private let directory: AccountDirectory
    private let state = Mutex(State())

    /// - Parameter namespaces: The namespaces of an application service, for which all rooms are
    ///   watched. If nil, only the rooms of `bot` are watched.
    package init(bot: UserID, namespaces: DeliveryNamespaces? = nil, _ reading: ReadService) {
        self.namespaces = namespaces
        self.bot = bot
        directory = reading.directory
    }

    /// Records a batch from the change feed, and returns whether the scan has new work.
    package func receive(_ changes: [Change]) -> Bool {
        state.withLock { state in
            var hasWork = false
            for change in changes {
                switch change {
                // A room reports a membership before the member event itself.
                case .membership(bot, let room, _): state.rooms.insert(room)
                case .room(let room, let position):
                    let isWatched = namespaces != nil || state.rooms.contains(room)
                    guard isWatched || !state.isLoaded else { continue }
                    state.updates.ends[directory.partition(of: room)] = position.next
                    if isWatched, state.updates.rooms[room] == nil {
                        state.updates.rooms[room] = position
                    }
                    hasWork = true
                case .deviceLists(let room, let index) where namespaces?.ownsDevices != nil:
                    let position = StreamPosition(deviceListAt: index)
                    state.updates.ends[directory.partition(of: room)] = position.next
                    state.updates.rooms[room] = state.updates.rooms[room] ?? position
                    hasWork = true
                case .toDevice(let user, let sender, let position) where ownsDevices(of: user):
                    state.updates.ends[directory.partition(of: user)] = position.next
                    state.devices.recordMessage(from: sender, to: user, at: position)
                    state.devices.partitions.insert(directory.partition(of: user))
                    hasWork = true
                case .user(let user, .devices) where ownsDevices(of: user),
                    .user(let user, .deviceCounts) where ownsDevices(of: user):
                    state.devices.partitions.insert(directory.partition(of: user))
                case .keysClaimed(let user) where ownsDevices(of: user):
                    state.devices.staleKeyCounts.insert(user)
                    hasWork = true
                case .receipts(let room, let index, let readers)
                where namespaces?.includesEphemeralEvents == true && !readers.isEmpty:
                    state.updates.receipts[room] = state.updates.receipts[room] ?? index
                    hasWork = true
                case .partitionReplaced, .deliveryCursor(bot):
                    state.updates.isIncomplete = true
                    hasWork = true
                default: break
                }
            }
            return hasWork
        }
    }

    /// Records a typing notification, and returns whether the scan has new work.
    package func receiveTyping(in room: RoomID) -> Bool {
        guard namespaces?.includesEphemeralEvents == true else { return false }
        return state.withLock { $0.updates.typingRooms.insert(room).inserted }
    }

    func beginLoading() {
        state.withLock { ($0.isLoaded, $0.updates) = (false, Updates()) }
    }

    /// Adds the rooms that were found in the state store, and returns all rooms.
    func finishLoading(_ rooms: [RoomID]) -> Set<RoomID> {
        state.withLock { state in
            state.rooms.formUnion(rooms)
            state.isLoaded = true
            return state.rooms
        }
    }

    private func ownsDevices(of user: UserID) -> Bool { namespaces?.ownsDevices?(user) == true }

    func takeDeviceActivity() -> DeviceActivity {
        state.withLock { exchange(&$0.devices, with: DeviceActivity()) }
    }

    func take() -> Updates {
        state.withLock { state in
            defer { state.updates = Updates() }
            return state.updates
        }
    }
}
