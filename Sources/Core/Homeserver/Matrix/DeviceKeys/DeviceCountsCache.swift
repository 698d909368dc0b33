import KeyValue
import MatrixModel
import Projections

/// A user ID and a device ID that together identify a device.
struct UserDeviceID: Hashable, Sendable {
    let userID: UserID
    let deviceID: DeviceID
}

/// A write-back cache of `DeviceCountsRow` values.
///
/// Every to-device message and every key changes the counts of a device. The cache lets a batch
/// write each row once, however often it changed.
struct DeviceCountsCache: Sendable {
    /// The maximum number of entries that one partition retains between batches.
    static let max = 512

    private struct CachedCounts {
        var row: DeviceCountsRow
        var isStored: Bool

        /// Modifies the row and returns whether it previously matched the state store.
        mutating func change(_ body: (inout DeviceCountsRow) -> Void) -> Bool {
            defer { isStored = false }
            body(&row)
            return isStored
        }
    }

    private var entries: [UserDeviceID: CachedCounts] = [:]
    /// The devices whose changes are not in a batch yet. The list may include devices that have
    /// since been removed.
    private var changed: [UserDeviceID] = []

    subscript(place: UserDeviceID) -> DeviceCountsRow? { entries[place]?.row }

    /// Caches a row.
    ///
    /// - Parameter isStored: Whether the row matches the state store.
    mutating func insert(_ row: DeviceCountsRow, _ place: UserDeviceID, isStored: Bool) {
        if !isStored { changed.append(place) }
        entries[place] = CachedCounts(row: row, isStored: isStored)
    }

    /// Modifies a cached row. Returns false if the row is not cached.
    mutating func change(_ place: UserDeviceID, _ body: (inout DeviceCountsRow) -> Void) -> Bool {
        let wasStored = entries[place]?.change(body)
        if wasStored == true { changed.append(place) }
        return wasStored != nil
    }

    mutating func forget(_ place: UserDeviceID) { entries[place] = nil }

    /// Returns each row that changed since the last call, once, and marks it as stored.
    mutating func takeChanged() -> [(place: UserDeviceID, row: DeviceCountsRow)] {
        guard !changed.isEmpty else { return [] }
        var rows: [(place: UserDeviceID, row: DeviceCountsRow)] = []
        for place in changed {
            guard let one = entries[place], !one.isStored else { continue }
            entries[place]?.isStored = true
            rows.append((place, one.row))
        }
        changed.removeAll(keepingCapacity: true)
        if entries.count > Self.max { entries.removeAll() }
        return rows
    }
}

extension Projector {
    /// Returns the counts of a device, or nil if it has none yet.
    mutating func countsRow(_ place: UserDeviceID) throws -> DeviceCountsRow? {
        if let known = deviceCounts[place] { return known }
        guard let row = try self[keys.deviceCounts(place.userID, place.deviceID)] else {
            return nil
        }
        deviceCounts.insert(row, place, isStored: true)
        return row
    }

    mutating func putDeviceCounts(_ row: DeviceCountsRow, _ place: UserDeviceID) {
        deviceCounts.insert(row, place, isStored: false)
        hashDeferred(keys.deviceCounts(place.userID, place.deviceID), row)
    }

    /// Modifies the counts of a device. Returns false, and changes nothing, if the device has no
    /// counts.
    @discardableResult
    mutating func changeDeviceCounts(
        _ place: UserDeviceID,
        _ body: (inout DeviceCountsRow) -> Void
    ) throws -> Bool {
        if deviceCounts.change(place, body), let row = deviceCounts[place] {
            hashDeferred(keys.deviceCounts(place.userID, place.deviceID), row)
            return true
        }
        guard var row = try countsRow(place) else { return false }
        body(&row)
        putDeviceCounts(row, place)
        return true
    }

    mutating func deleteDeviceCounts(_ place: UserDeviceID) {
        deviceCounts.forget(place)
        delete(keys.deviceCounts(place.userID, place.deviceID))
    }

    mutating func flushDeviceCounts() {
        for (place, row) in deviceCounts.takeChanged() {
            put(keys.deviceCounts(place.userID, place.deviceID), row)
        }
    }
}
