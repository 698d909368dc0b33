import Homeserver
import MatrixModel
import Primitives
import Projections

/// An ordered source of events for an integration: a room, or the to-device inbox of a user.
protocol DeliveryTimeline {
    /// Returns the position of the first event at or after `start` that `bot` may receive.
    ///
    /// - Parameter isJoined: Whether `bot` is joined at `start`. Otherwise, the next such event of
    ///   a room is the bot's own member event.
    func nextDeliverable(
        to bot: UserID,
        from start: StreamPosition,
        isJoined: Bool
    ) throws -> StreamPosition?

    /// Returns the ID and sender of an event. An event without an ID has the label of its kind.
    func identity(at position: StreamPosition) throws -> (eventID: EventID, sender: UserID)?

    /// Renders an event for `bot`. Returns nil if the event no longer exists.
    func deliveredEvent(
        at position: StreamPosition,
        to bot: UserID,
        now: WallTime
    ) throws -> DeliveredEvent?
}

extension RoomID {
    /// Creates the ID under which a delivery cursor stores the inbox of a user. It maps to the
    /// user's partition, and no room can have it.
    init(inboxOf user: UserID) { self.init(trusted: user.raw) }

    var inboxOwner: UserID? { utf8.first == UInt8(ascii: "@") ? UserID(trusted: raw) : nil }
}

extension StreamPosition {
    /// Creates the position that a device list change has in a room: the last one of its log entry.
    init(deviceListAt index: LogIndex) { self.init(index, Self.eventsPerEntryMax - 1) }

    var canBeDeviceList: Bool { self == StreamPosition(deviceListAt: index) }
}

extension ReadView {
    /// Returns nil if the room does not exist, or if the inbox belongs to no bridged account.
    func deliveryTimeline(_ id: RoomID) throws -> (any DeliveryTimeline)? {
        guard let user = id.inboxOwner else { return try rows(of: id) }
        let reader = home(of: user)
        guard try reader.account(user)?.isBridged == true else { return nil }
        let devices = try reader.devices(user).map(\.deviceID)
        return Inbox(user: user, devices: devices, reader: reader, decryptor: decryptor)
    }
}

/// The to-device messages of all devices of a user. The copies of a message to several devices
/// have the same position, and count as one event.
private struct Inbox: DeliveryTimeline {
    let user: UserID
    let devices: [DeviceID]
    let reader: StateReader
    let decryptor: EventDecryptor

    func nextDeliverable(
        to _: UserID,
        from start: StreamPosition,
        isJoined _: Bool
    ) throws -> StreamPosition? {
        var first: StreamPosition?
        for device in devices {
            try reader.toDevice(user, device, from: start) { position, _ in
                first = min(first ?? .end, position)
                return false
            }
        }
        return first
    }

    func identity(at position: StreamPosition) throws -> (eventID: EventID, sender: UserID)? {
        try copies(at: position).first.map { (DeliveredEvent.Kind.toDevice.label, $0.row.sender) }
    }

    func deliveredEvent(
        at position: StreamPosition,
        to _: UserID,
        now _: WallTime
    ) throws -> DeliveredEvent? {
        let copies = try copies(at: position)
        guard let row = copies.first?.row,
            let content = try decryptor.decrypt(row.sealed, for: .toDevice(user, row.type))
        else { return nil }
        let objects = copies.map { device, _ in
            var writer = JSONWriter()
            writer.object {
                $0.member("content", raw: content)
                $0.member("sender", row.sender)
                $0.member("to_device_id", device)
                $0.member("to_user_id", user)
                $0.member("type", row.type)
            }
            return writer.finish()
        }
        return DeliveredEvent(
            .toDevice,
            at: .init(roomID: RoomID(inboxOf: user), position: position),
            sender: row.sender,
            json: Array(objects.joined(separator: ",".utf8))
        )
    }

    private func copies(at position: StreamPosition) throws -> [(id: DeviceID, row: ToDeviceRow)] {
        try devices.compactMap { device in
            try reader[reader.keys.toDevice(user, device, position)].map { (device, $0) }
        }
    }
}
