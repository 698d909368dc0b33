package import MatrixModel
package import Primitives

/// A room in a sliding sync response: its `RoomSection` and the fields specific to sliding sync.
package struct SlidingRoom: Sendable {
    /// A member from which a client can derive the room's name and avatar.
    package struct Hero: Hashable, Sendable {
        package var userID: UserID
        package var name: String?
        package var avatar: String?
        package init(userID: UserID, name: String?, avatar: String?) {
            self.userID = userID
            self.name = name
            self.avatar = avatar
        }
    }

    package var section: RoomSection
    /// Whether the client has no valid earlier data for the room.
    package var isInitial = false
    package var isDirect = false
    /// The room's name and avatar. An empty string means that the value was removed.
    package var name: String?
    package var avatar: String?
    /// The number of timeline events that the client should treat as new, or nil for all.
    package var liveCount: Int?
    package var heroes: [Hero] = []
    /// The time of the latest event that moves the room to the top of a list.
    package var bumpedAt: WallTime?

    package init(_ section: RoomSection) { self.section = section }
}

/// The event types that move a room to the top of a room list.
package enum BumpingEvents {
    private static let types: Set<ByteString> = [
        "m.room.create", "m.room.message", "m.room.encrypted", "m.sticker", "m.call.invite",
        "m.poll.start", "org.matrix.msc3381.poll.start", "m.beacon_info",
        "org.matrix.msc3672.beacon_info",
    ]

    package static func has(_ type: ByteString) -> Bool { types.contains(type) }
}

extension RoomSection {
    /// Writes the members of the room's JSON object that are the same for all users.
    ///
    /// - Parameter liveCount: The number of live events, or nil if all events are live.
    fileprivate func writeSliding(into writer: inout JSONWriter, now: WallTime, liveCount: Int?) {
        if !state.isEmpty {
            writer.key("required_state")
            writer.array { writer in
                for event in state { event.writeState(into: &writer, roomID: nil, now: now) }
            }
        }
        if !timeline.isEmpty {
            writer.key("timeline")
            writer.array { writer in
                for event in timeline { event.write(into: &writer, roomID: nil, now: now) }
            }
        }
        if isLimited { writer.member("limited", true) }
        if !previousBatch.isEmpty { writer.member("prev_batch", previousBatch) }
        writer.member("num_live", liveCount ?? timeline.count)
        if let bumpedAt { writer.member("bump_stamp", Int64(clamping: bumpedAt.milliseconds)) }
    }

    private var bumpedAt: WallTime? {
        timeline.lazy.filter { BumpingEvents.has($0.event.type) }.map(\.event.receivedAt).max()
    }

    fileprivate var includesBumpStamp: Bool { bumpedAt != nil }
}

/// A builder that serialises a sliding sync response room by room.
package struct SlidingBody: Sendable {
    private var writer: JSONWriter
    private let now: WallTime
    /// Whether the response has no updates yet that would end a long poll.
    package private(set) var isEmpty = true
    package var byteCount: Int { writer.bytes.count }

    /// - Parameter now: The current time, used for the `age` of events.
    /// - Parameter lists: The name and room count of each list.
    package init(
        now: WallTime,
        lists: [(name: ByteString, count: Int)],
        reserving capacity: Int = 1_024
    ) {
        self.now = now
        writer = JSONWriter(reserving: capacity)
        writer.beginObject()
        if !lists.isEmpty {
            writer.key("lists")
            writer.object { writer in
                for list in lists {
                    writer.key(list.name)
                    writer.object { $0.member("count", list.count) }
                }
            }
        }
        writer.key("rooms")
        writer.beginObject()
    }

    package mutating func add(_ room: SlidingRoom) {
        isEmpty = false
        let section = room.section
        writer.key(section.roomID)
        writer.beginObject()
        section.writeSliding(into: &writer, now: now, liveCount: room.liveCount)
        if room.isInitial { writer.member("initial", true) }
        if room.isDirect { writer.member("is_dm", true) }
        write("name", room.name, isInitial: room.isInitial)
        write("avatar", room.avatar, isInitial: room.isInitial)
        if !section.includesBumpStamp, let bumpedAt = room.bumpedAt {
            writer.member("bump_stamp", Int64(clamping: bumpedAt.milliseconds))
        }
        if let summary = section.summary {
            writer.member("joined_count", summary.joined)
            writer.member("invited_count", summary.invited)
        }
        if !room.heroes.isEmpty { writeHeroes(room.heroes) }
        if let total = section.unread?.total {
            writer.member("notification_count", total.notifications)
            writer.member("highlight_count", total.highlights)
        }
        writer.endObject()
    }

    /// Writes null for a removed value, because an update without the field means "unchanged".
    private mutating func write(_ key: StaticString, _ value: String?, isInitial: Bool) {
        guard let value, !value.isEmpty || !isInitial else { return }
        writer.key(key)
        if value.isEmpty { writer.null() } else { writer.string(value) }
    }

    private mutating func writeHeroes(_ heroes: [SlidingRoom.Hero]) {
        writer.key("heroes")
        writer.array { writer in
            for hero in heroes {
                writer.object { writer in
                    writer.member("user_id", hero.userID)
                    if let name = hero.name { writer.member("displayname", name) }
                    if let avatar = hero.avatar { writer.member("avatar_url", avatar) }
                }
            }
        }
    }

    /// Adds an invitation or a knock. The user's member event in the stripped state distinguishes
    /// the two.
    package mutating func add(_ room: StrippedRoom) {
        isEmpty = false
        writer.key(room.roomID)
        writer.object { writer in
            writer.member("initial", true)
            writer.key("invite_state")
            writer.array { writer in
                for event in room.events { event.writeStripped(into: &writer) }
            }
            if let last = room.events.map(\.receivedAt).max() {
                writer.member("bump_stamp", Int64(clamping: last.milliseconds))
            }
        }
    }

    package consuming func finish(position: String, _ extensions: SlidingExtensions) -> [UInt8] {
        writer.endObject()
        writer.key("extensions")
        extensions.write(into: &writer)
        writer.member("pos", position)
        writer.endObject()
        return writer.finish()
    }
}

/// The extensions of a sliding sync response. An extension is nil if the client did not request it.
package struct SlidingExtensions: Sendable {
    /// The global and per-room account data of a response.
    package struct AccountData: Sendable {
        package var global: [AccountDataItem] = []
        package var rooms: [(roomID: RoomID, items: [AccountDataItem])] = []
        package init() {}
    }

    /// The to-device messages of a response and the token that follows them.
    package struct ToDevice: Sendable {
        package var next: String
        package var messages: [DeviceSection.Message]
        package init(next: String, messages: [DeviceSection.Message]) {
            self.next = next
            self.messages = messages
        }
    }

    package var toDevice: ToDevice?
    package var keys: DeviceSection?
    package var accountData: AccountData?
    /// The serialised receipt event of each room.
    package var receipts: [(roomID: RoomID, event: [UInt8])]?
    package var typing: [(roomID: RoomID, event: [UInt8])]?

    package init() {}

    /// A copy without updates, to send if nothing has changed since this response.
    package var idle: SlidingExtensions {
        var idle = self
        idle.toDevice?.messages = []
        idle.keys = keys?.counts
        if accountData != nil { idle.accountData = AccountData() }
        if receipts != nil { idle.receipts = [] }
        if typing != nil { idle.typing = [] }
        return idle
    }

    /// Whether there are no updates that would end a long poll.
    package var isEmpty: Bool {
        toDevice?.messages.isEmpty != false && keys?.isEmpty != false
            && accountData.map { $0.global.isEmpty && $0.rooms.isEmpty } != false
            && receipts?.isEmpty != false && typing?.isEmpty != false
    }

    fileprivate func write(into writer: inout JSONWriter) {
        writer.object { writer in
            if let toDevice {
                writer.key("to_device")
                writer.object { writer in
                    writer.member("next_batch", toDevice.next)
                    writer.key("events")
                    DeviceSection.write(toDevice.messages, into: &writer)
                }
            }
            if let keys {
                writer.key("e2ee")
                writer.object { keys.writeKeys(into: &$0) }
            }
            if let accountData {
                writer.key("account_data")
                writer.object { writer in
                    writer.key("global")
                    write(accountData.global, into: &writer)
                    writer.key("rooms")
                    writer.object { writer in
                        for room in accountData.rooms {
                            writer.key(room.roomID)
                            write(room.items, into: &writer)
                        }
                    }
                }
            }
            if let receipts {
                writer.key("receipts")
                write(receipts, into: &writer)
            }
            if let typing {
                writer.key("typing")
                write(typing, into: &writer)
            }
        }
    }

    private func write(_ items: [AccountDataItem], into writer: inout JSONWriter) {
        writer.array { writer in for item in items { item.write(into: &writer) } }
    }

    private func write(_ events: [(roomID: RoomID, event: [UInt8])], into writer: inout JSONWriter)
    {
        writer.object { writer in
            writer.key("rooms")
            writer.object { writer in
                for room in events {
                    writer.key(room.roomID)
                    writer.raw(room.event)
                }
            }
        }
    }
}
