import KeyValue
import MatrixModel
import Projections

/// A device of somebody.
struct DevicePlace: Hashable, Sendable {
    let userID: UserID
    let deviceID: DeviceID
}

/// What is counted of devices, as the folds so far left it. Every message to a device changes it, and every key of
/// theirs: so it stays in memory, and a batch has it once, however often it changed.
struct DeviceTallies: Sendable {
    /// Of one partition, between batches.
    static let max = 512

    private struct Kept {
        var row: DeviceTallyRow
        var isStored: Bool

        /// Returns whether it was what the rows say.
        mutating func change(_ body: (inout DeviceTallyRow) -> Void) -> Bool {
            defer { isStored = false }
            body(&row)
            return isStored
        }
    }

    private var kept: [DevicePlace: Kept] = [:]
    /// Those that are not in a batch yet; one that went since is among them.
    private var changed: [DevicePlace] = []

    subscript(place: DevicePlace) -> DeviceTallyRow? { kept[place]?.row }

    /// - Parameter isStored: It is what the rows say.
    mutating func keep(_ row: DeviceTallyRow, _ place: DevicePlace, isStored: Bool) {
        if !isStored { changed.append(place) }
        kept[place] = Kept(row: row, isStored: isStored)
    }

    /// Returns whether it is here.
    mutating func change(_ place: DevicePlace, _ body: (inout DeviceTallyRow) -> Void) -> Bool {
        let wasStored = kept[place]?.change(body)
        if wasStored == true { changed.append(place) }
        return wasStored != nil
    }

    mutating func forget(_ place: DevicePlace) { kept[place] = nil }

    /// Hands over what changed since the last call, each once.
    mutating func takeChanged() -> [(place: DevicePlace, row: DeviceTallyRow)] {
        guard !changed.isEmpty else { return [] }
        var rows: [(place: DevicePlace, row: DeviceTallyRow)] = []
        for place in changed {
            guard let one = kept[place], !one.isStored else { continue }
            kept[place]?.isStored = true
            rows.append((place, one.row))
        }
        changed.removeAll(keepingCapacity: true)
        if kept.count > Self.max { kept.removeAll() }
        return rows
    }
}

extension RowFolder {
    /// What is counted of a device; nil where nothing was yet.
    mutating func tally(_ place: DevicePlace) throws -> DeviceTallyRow? {
        if let known = tallies[place] { return known }
        guard let row = try self[keys.deviceTally(place.userID, place.deviceID)] else {
            return nil
        }
        tallies.keep(row, place, isStored: true)
        return row
    }

    mutating func putTally(_ row: DeviceTallyRow, _ place: DevicePlace) {
        tallies.keep(row, place, isStored: false)
    }

    /// Returns whether anything is counted of the device: if not, nothing changed.
    @discardableResult
    mutating func changeTally(
        _ place: DevicePlace,
        _ body: (inout DeviceTallyRow) -> Void
    ) throws -> Bool {
        if tallies.change(place, body) { return true }
        guard var row = try tally(place) else { return false }
        body(&row)
        putTally(row, place)
        return true
    }

    mutating func deleteTally(_ place: DevicePlace) {
        tallies.forget(place)
        delete(keys.deviceTally(place.userID, place.deviceID))
    }

    mutating func putTallies() {
        for (place, row) in tallies.takeChanged() {
            put(keys.deviceTally(place.userID, place.deviceID), row)
        }
    }
}
