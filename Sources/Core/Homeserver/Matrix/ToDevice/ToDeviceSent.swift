import MatrixModel
import Primitives
import Projections

extension ToDeviceSent {
    package var restoreRule: RestoreRule { .undo }

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        try rows.removeWaiting(dropped, of: userID, isDropped: true)
        for (ordinal, delivery) in deliveries.enumerated() {
            let row = ToDeviceRow(sender: sender, type: type, sealed: delivery.sealed)
            let position = StreamPosition(place.index, place.ordinal + ordinal)
            func count(_ counts: inout DeviceCountsRow) {
                counts.waiting += 1
                counts.waitingBytes += UInt64(row.sealed.count)
            }
            for deviceID in delivery.deviceIDs {
                let device = UserDeviceID(userID: userID, deviceID: deviceID)
                // A device's counts are deleted with it, so their presence proves that it exists.
                if try !rows.changeDeviceCounts(device, count) {
                    // The device may have logged out in the meantime.
                    guard try rows[rows.keys.device(userID, deviceID)] != nil else { continue }
                    var counts = DeviceCountsRow(since: place.index)
                    count(&counts)
                    rows.putDeviceCounts(counts, device)
                }
                rows.put(rows.keys.toDevice(userID, deviceID, position), row)
            }
        }
        rows.notify(.user(userID: userID, .deviceCounts))
        let last = StreamPosition(place.index, place.ordinal + (deliveries.indices.last ?? 0))
        rows.notify(.toDevice(userID: userID, sender: sender, position: last))
    }
}

extension Projector {
    /// Removes pending messages and updates the counts. A message is counted once, even if its
    /// removal is repeated.
    mutating func removeWaiting(
        _ toDevicePositions: [ToDevicePosition],
        of user: UserID,
        isDropped: Bool
    ) throws {
        var dropped = 0
        var rest = toDevicePositions[...]
        while let deviceID = rest.first?.deviceID {
            let run = rest.prefix { $0.deviceID == deviceID }
            rest = rest.dropFirst(run.count)
            let device = UserDeviceID(userID: user, deviceID: deviceID)
            guard let since = try countsRow(device)?.since else { continue }
            let removed = try removeWaiting(
                run.map(\.position).filter { $0.index >= since },
                for: device
            )
            guard removed.count > 0 else { continue }
            try changeDeviceCounts(device) {
                $0.waiting -= UInt64(removed.count)
                $0.waitingBytes -= UInt64(removed.bytes)
                if isDropped { $0.dropped += UInt64(removed.count) }
            }
            if isDropped { dropped += removed.count }
        }
        if dropped > 0 { notify(.messagesDropped(dropped)) }
    }

    /// Removes messages of one device, and returns the number and total size of those that existed.
    private mutating func removeWaiting(
        _ positions: [StreamPosition],
        for device: UserDeviceID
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
