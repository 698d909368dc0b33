import Encryption
package import MatrixModel
package import Primitives

/// Sends a message to devices of one user. Whoever sends to several sends one of these to each, so that
/// one who cannot be reached stands in nobody's way.
package struct SendToDevice: CommandPayload {
    /// Messages that wait for one device at most. One more takes the place of the oldest of whoever sent most.
    package static let waitingMax: UInt64 = 10_000
    /// The same for their bytes.
    package static let waitingBytesMax: UInt64 = 20 << 20
    /// So many go at once.
    private static let droppedTogether = 500
    /// Of one command: what is left has to make room the next time.
    private static let droppedMax = 5_000
    /// What a message to every device counts for, whose number nobody has looked up yet.
    private static let everyDeviceCost = 10
    /// Of one command: each has a place of its own in the entry.
    package static let messagesMax = 1_000
    /// To every device that the user has.
    package static let everyDevice = DeviceID(trusted: "*")

    package struct Message: Hashable, Sendable {
        package var deviceID: DeviceID
        /// A JSON object.
        package var content: [UInt8]
        package init(deviceID: DeviceID, content: [UInt8]) {
            self.deviceID = deviceID
            self.content = content
        }
    }

    package var sender: UserID
    package var target: UserID
    package var type: ByteString
    package var messages: [Message]
    package init(sender: UserID, target: UserID, type: ByteString, messages: [Message]) {
        self.sender = sender
        self.target = target
        self.type = type
        self.messages = messages
    }

    package static var kind: UInt8 { 36 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(sender)
        writer.string(target)
        writer.string(type)
        writer.varint(messages.count)
        for message in messages {
            writer.string(message.deviceID)
            writer.blob(message.content)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        sender = try reader.string()
        target = try reader.string()
        type = try reader.string()
        messages = try reader.list(limit: Self.messagesMax) { reader throws(DecodeError) in
            Message(deviceID: try reader.string(), content: Array(try reader.blob()))
        }
    }

    package var bytesRecorded: Int {
        messages.reduce(Command.bytesAround) {
            let count = $1.deviceID == Self.everyDevice ? Self.everyDeviceCost : 1
            return $0 + ($1.content.count + 128) * count
        }
    }

    /// What is under way is not counted yet: a few may pass the cap together.
    package var scopes: [ByteString] { [] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        // Nobody who is gone is written to, and nobody is told that they are.
        let nobody = Decision.repeated(.done, after: .zero)
        guard let keyID = try decider.recipientKeyID(target) else { return nobody }
        let key: UserKey
        switch decider.userKey(keyID) {
        case .found(let found): key = found
        case .absent: return .parked
        case .destroyed, .lost: return nobody
        }
        var deliveries: [ToDeviceSent.Delivery] = []
        var loads: [DeviceID: Recipients.Load] = [:]
        for message in messages {
            let devices =
                if message.deviceID == Self.everyDevice {
                    try decider.rows.devices(target).map(\.deviceID)
                } else {
                    try decider.hasInbox(DevicePlace(userID: target, deviceID: message.deviceID))
                        ? [message.deviceID] : []
                }
            guard !devices.isEmpty else { continue }
            let sealed = decider.seal(message.content, .toDevice(target, type), key)
            for device in devices {
                loads[device, default: Recipients.Load()].add(sealed.count)
            }
            deliveries.append(ToDeviceSent.Delivery(deviceIDs: devices, sealed: sealed))
        }
        guard !deliveries.isEmpty else { return nobody }
        var dropped: [ToDevicePlace] = []
        for (device, load) in loads.sorted(by: { $0.key < $1.key })
        where dropped.count < Self.droppedMax {
            dropped += try tooMany(for: device, load, in: &decider)
        }
        let sent = ToDeviceSent(
            userID: target,
            sender: sender,
            type: type,
            deliveries: deliveries,
            dropped: dropped
        )
        return .append([.toDeviceSent(sent)], .done)
    }

    /// What makes room: the oldest messages of whoever fills most of the inbox.
    private func tooMany(
        for device: DeviceID,
        _ load: Recipients.Load,
        in decider: inout Decider
    ) throws -> [ToDevicePlace] {
        let place = DevicePlace(userID: target, deviceID: device)
        if decider.recipients.take(load, for: place) { return [] }
        var left = Recipients.Load(leftBy: try decider.rows.deviceTally(target, device))
        guard left.isNothing else {
            decider.recipients.note(left, for: place)
            _ = decider.recipients.take(load, for: place)
            return []
        }
        // All are looked at: the oldest may be a friend's, with a stranger's flood behind them.
        var senders: [UserID: Sender] = [:]
        try decider.rows.toDevice(target, device) { position, row in
            senders[row.sender, default: Sender()].add(position, bytes: row.sealed.count)
        }
        let most = senders.max { ($0.value.all.share, $0.key) < ($1.value.all.share, $1.key) }
        guard let most = most?.value else { return [] }
        // Those who come before this is in the rows do not look through it all again.
        left.messages += most.freed.messages - load.messages
        left.bytes += most.freed.bytes - load.bytes
        decider.recipients.note(left, for: place)
        return most.oldest.map { ToDevicePlace(deviceID: device, position: $0) }
    }

    /// What one sender has in an inbox.
    private struct Sender {
        var all = Recipients.Load()
        var oldest: [StreamPosition] = []
        /// When the oldest go.
        var freed = Recipients.Load()

        /// Returns whether anybody else may have sent more.
        mutating func add(_ position: StreamPosition, bytes: Int) -> Bool {
            all.add(bytes)
            if oldest.count < SendToDevice.droppedTogether {
                oldest.append(position)
                freed.add(bytes)
            }
            return all.messages <= SendToDevice.waitingMax / 2
        }
    }
}
