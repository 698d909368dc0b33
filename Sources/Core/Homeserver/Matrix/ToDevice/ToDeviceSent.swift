package import MatrixModel
package import Primitives
import Projections

/// One message among those that wait for a user's devices.
package struct ToDevicePlace: Hashable, Sendable {
    package var deviceID: DeviceID
    package var position: StreamPosition
    package init(deviceID: DeviceID, position: StreamPosition) {
        self.deviceID = deviceID
        self.position = position
    }
}

extension ByteWriter {
    mutating func places(_ places: [ToDevicePlace]) {
        varint(places.count)
        for place in places {
            string(place.deviceID)
            u64(place.position.raw)
        }
    }
}

extension ByteReader {
    mutating func places() throws(DecodeError) -> [ToDevicePlace] {
        try list(limit: EntryBody.factsMax) { reader throws(DecodeError) in
            ToDevicePlace(
                deviceID: try reader.string(),
                position: StreamPosition(try reader.u64())
            )
        }
    }
}

/// Messages for devices of one user, each sealed under that user's key.
package struct ToDeviceSent: FactPayload {
    package struct Delivery: Hashable, Sendable {
        package var deviceIDs: [DeviceID]
        package var sealed: [UInt8]
        package init(deviceIDs: [DeviceID], sealed: [UInt8]) {
            self.deviceIDs = deviceIDs
            self.sealed = sealed
        }
    }

    package static var kind: UInt8 { 46 }
    package static var retention: Retention { .passing }
    package var userID: UserID
    package var sender: UserID
    package var type: ByteString
    package var deliveries: [Delivery]
    /// What had to make room.
    package var dropped: [ToDevicePlace]

    package init(
        userID: UserID,
        sender: UserID,
        type: ByteString,
        deliveries: [Delivery],
        dropped: [ToDevicePlace]
    ) {
        self.userID = userID
        self.sender = sender
        self.type = type
        self.deliveries = deliveries
        self.dropped = dropped
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(sender)
        writer.string(type)
        writer.varint(deliveries.count)
        // Most of what there is: it is not to be copied again and again as it grows.
        writer.reserve(deliveries.reduce(256) { $0 + $1.sealed.count + 32 * $1.deviceIDs.count })
        for delivery in deliveries {
            writer.strings(delivery.deviceIDs)
            writer.blob(delivery.sealed)
        }
        writer.places(dropped)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        sender = try reader.string()
        type = try reader.string()
        deliveries = try reader.list(limit: SendToDevice.messagesMax) {
            reader throws(DecodeError) in
            Delivery(
                deviceIDs: try reader.strings(limit: EntryBody.factsMax),
                sealed: Array(try reader.blob())
            )
        }
        dropped = try reader.places()
    }

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        try rows.removeWaiting(dropped, of: userID, isDropped: true)
        for (ordinal, delivery) in deliveries.enumerated() {
            let row = ToDeviceRow(sender: sender, type: type, sealed: delivery.sealed)
            let position = StreamPosition(place.index, ordinal)
            func count(_ tally: inout DeviceTallyRow) {
                tally.waiting += 1
                tally.waitingBytes += UInt64(row.sealed.count)
            }
            for deviceID in delivery.deviceIDs {
                let device = DevicePlace(userID: userID, deviceID: deviceID)
                // What is counted of a device goes with it.
                if try !rows.changeTally(device, count) {
                    // It may have logged out meanwhile.
                    guard try rows[rows.keys.device(userID, deviceID)] != nil else { continue }
                    var tally = DeviceTallyRow(since: place.index)
                    count(&tally)
                    rows.putTally(tally, device)
                }
                rows.put(rows.keys.toDevice(userID, deviceID, position), row)
            }
        }
        rows.note(.user(userID: userID, .devices))
    }
}

extension RowFolder {
    /// Counts each message once, however often it is taken.
    mutating func removeWaiting(
        _ places: [ToDevicePlace],
        of user: UserID,
        isDropped: Bool
    ) throws {
        var dropped = 0
        var rest = places[...]
        while let deviceID = rest.first?.deviceID {
            let run = rest.prefix { $0.deviceID == deviceID }
            rest = rest.dropFirst(run.count)
            let device = DevicePlace(userID: user, deviceID: deviceID)
            guard let since = try tally(device)?.since else { continue }
            let removed = try removeWaiting(
                run.map(\.position).filter { $0.index >= since },
                for: device
            )
            guard removed.count > 0 else { continue }
            try changeTally(device) {
                $0.waiting -= UInt64(removed.count)
                $0.waitingBytes -= UInt64(removed.bytes)
                if isDropped { $0.dropped += UInt64(removed.count) }
            }
            if isDropped { dropped += removed.count }
        }
        if dropped > 0 { note(.messagesDropped(dropped)) }
    }

    /// Returns how many were there, and how many bytes they had.
    private mutating func removeWaiting(
        _ positions: [StreamPosition],
        for device: DevicePlace
    ) throws -> (count: Int, bytes: Int) {
        let stored = try StateReader(keys.space, store)
            .toDeviceBytes(device.userID, device.deviceID, at: positions)
        var removed = (count: 0, bytes: 0)
        for position in positions {
            let key = keys.toDevice(device.userID, device.deviceID, position)
            let bytes =
                if let found = batch.find(key.bytes) {
                    try found.map { try ToDeviceRow($0).sealed.count }
                } else {
                    stored[position]
                }
            guard let bytes else { continue }
            delete(key)
            removed.count += 1
            removed.bytes += bytes
        }
        return removed
    }
}
