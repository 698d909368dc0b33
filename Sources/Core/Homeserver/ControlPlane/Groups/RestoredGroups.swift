import Primitives

/// The calculation of the groups after a restore.
///
/// A group, member or link remains only if it exists both at the restore point and in the latest
/// state. The dictionaries identify a row by the fact that deletes it.
struct RestoredGroups: Sendable {
    private var restored: [GroupChanged: GroupChanged] = [:]
    private var later: [GroupChanged: GroupChanged] = [:]

    /// The facts that would delete all restored rows.
    var removals: [Fact] { restored.keys.map(Fact.groupChanged) }

    /// The links that open a private room unless the restore pauses them, as their removals.
    var pausableLinks: [GroupChanged] {
        restored.compactMap { key, change in
            guard case .link(_, _, let old?) = change,
                case .link(_, _, let new?) = later[key] ?? change
            else { return nil }
            return old.opensPrivateRoom && new.opensPrivateRoom ? key : nil
        }
    }

    mutating func recordRestored(_ change: GroupChanged) {
        restored[change.removal] = change == change.removal ? nil : change
    }

    mutating func recordLater(_ change: GroupChanged) {
        if restored[change.removal] != nil { later[change.removal] = change }
    }

    /// Returns the facts to append to the restored log of the control partition.
    ///
    /// - Parameter pausing: Whether later removals are unknown, so that the links must add no user
    ///   to private rooms.
    func facts(pausing: Bool) -> [Fact] {
        var changes = later.values.filter { $0 == $0.removal }
        for (key, change) in restored {
            guard case .link(let id, let room, let old?) = change,
                id == UserGroupRow.allStaff.id || restored[.deletion(id)] != nil,
                case .link(_, _, let new?) = later[key] ?? change
            else { continue }
            var row = old
            row.powerLevel = min(old.powerLevel, new.powerLevel)
            row.opensPrivateRoom = old.opensPrivateRoom && new.opensPrivateRoom && !pausing
            if row != old { changes.append(.link(id, room, row)) }
        }
        // In the order of the encodings, the deletion of a group follows the changes of its links.
        return changes.map { (bytes: $0.withVersion(), change: $0) }
            .sorted { $0.bytes.lexicographicallyPrecedes($1.bytes) }
            .map { Fact.groupChanged($0.change) }
    }
}
