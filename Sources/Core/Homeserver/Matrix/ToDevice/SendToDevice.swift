import Encryption
package import MatrixModel
package import Primitives

extension SendToDevice {
    /// The maximum number of pending messages for one device. Further messages displace the oldest
    /// messages of the sender that occupies most of the inbox.
    package static let waitingMax: UInt64 = 10_000
    /// The maximum total size of the pending messages for one device, in bytes.
    package static let waitingBytesMax: UInt64 = 20 << 20
    /// The number of messages that are dropped from a full inbox at once.
    private static let dropBatchSize = 500
    /// The limit on messages dropped by one command. Remaining full inboxes are trimmed by a later
    /// command.
    private static let droppedMax = 5_000
    /// The number of devices assumed when estimating the size of a message to all devices, before
    /// they are looked up.
    private static let everyDeviceCost = 10
    /// The maximum number of messages in one command. Each needs its own position in the log entry.
    package static let messagesMax = 1_000
    /// The wildcard that addresses all of the user's devices.
    package static let everyDevice = DeviceID(trusted: "*")

    package var bytesRecorded: Int {
        messages.reduce(Command.entryOverheadBytes) {
            let count = $1.deviceID == Self.everyDevice ? Self.everyDeviceCost : 1
            return $0 + ($1.content.count + 128) * count
        }
    }

    /// No scope is used. In-flight messages are not counted yet, so concurrent commands may
    /// slightly exceed the limit.
    package var scopes: [ByteString] { [] }

    package var account: ByteString? { ByteString(sender) }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        // Messages to a missing or deactivated user are discarded without revealing this to the
        // sender.
        let noDelivery = Decision.repeated(.done, after: .zero)
        guard let keyID = try decider.recipientKeyID(target) else {
            return decider.redirect(target) ?? noDelivery
        }
        let key: UserKey
        switch decider.userKey(keyID) {
        case .found(let found): key = found
        case .absent: return .parked
        case .destroyed, .lost: return noDelivery
        }
        let facts = try deliver(in: &decider, encryptingWith: key)
        return facts.isEmpty ? noDelivery : .append(facts, .done)
    }

    /// Returns the facts that add the messages to the inboxes of existing devices.
    ///
    /// - Parameter key: The recipient's key, or nil if the contents are already encrypted.
    func deliver(in decider: inout Decider, encryptingWith key: UserKey?) throws -> [Fact] {
        var deliveries: [ToDeviceSent.Delivery] = []
        var loads: [DeviceID: RecipientCache.Load] = [:]
        for message in messages {
            let devices =
                if message.deviceID == Self.everyDevice {
                    try decider.rows.devices(target).map(\.deviceID)
                } else {
                    try decider.hasInbox(UserDeviceID(userID: target, deviceID: message.deviceID))
                        ? [message.deviceID] : []
                }
            guard !devices.isEmpty else { continue }
            let sealed =
                key.map { decider.encrypt(message.content, .toDevice(target, type), $0) }
                ?? message.content
            for device in devices {
                loads[device, default: RecipientCache.Load()].add(sealed.count)
            }
            deliveries.append(ToDeviceSent.Delivery(deviceIDs: devices, sealed: sealed))
        }
        guard !deliveries.isEmpty else { return [] }
        var dropped: [ToDevicePosition] = []
        for (device, load) in loads.sorted(by: { $0.key < $1.key })
        where dropped.count < Self.droppedMax {
            dropped += try messagesToDrop(for: device, load, in: &decider)
        }
        let sent = ToDeviceSent(
            userID: target,
            sender: sender,
            type: type,
            deliveries: deliveries,
            dropped: dropped
        )
        return [.toDeviceSent(sent)]
    }

    /// Returns the messages to drop if a device's inbox is full: the oldest messages of the sender
    /// that occupies most of it.
    private func messagesToDrop(
        for device: DeviceID,
        _ load: RecipientCache.Load,
        in decider: inout Decider
    ) throws -> [ToDevicePosition] {
        let place = UserDeviceID(userID: target, deviceID: device)
        if decider.recipients.take(load, for: place) { return [] }
        var left = RecipientCache.Load(leftBy: try decider.rows.deviceCounts(target, device))
        guard left.isExhausted else {
            decider.recipients.setCapacity(left, for: place)
            _ = decider.recipients.take(load, for: place)
            return []
        }
        // The whole inbox is scanned, because the oldest messages may be legitimate and be followed
        // by a flood from another sender.
        var senders: [UserID: Sender] = [:]
        try decider.rows.toDevice(target, device) { position, row in
            senders[row.sender, default: Sender()].add(position, bytes: row.sealed.count)
        }
        let most = senders.max { ($0.value.all.share, $0.key) < ($1.value.all.share, $1.key) }
        guard let most = most?.value else { return [] }
        // The freed capacity is cached, so that commands decided before this one is applied do not
        // scan the inbox again.
        left.messages += most.freed.messages - load.messages
        left.bytes += most.freed.bytes - load.bytes
        decider.recipients.setCapacity(left, for: place)
        return most.oldest.map { ToDevicePosition(deviceID: device, position: $0) }
    }

    /// The messages of one sender in an inbox.
    private struct Sender {
        var all = RecipientCache.Load()
        var oldest: [StreamPosition] = []
        /// The capacity gained by dropping `oldest`.
        var freed = RecipientCache.Load()

        /// Counts a message. Returns whether another sender could still have sent more.
        mutating func add(_ position: StreamPosition, bytes: Int) -> Bool {
            all.add(bytes)
            if oldest.count < SendToDevice.dropBatchSize {
                oldest.append(position)
                freed.add(bytes)
            }
            return all.messages <= SendToDevice.waitingMax / 2
        }
    }
}
