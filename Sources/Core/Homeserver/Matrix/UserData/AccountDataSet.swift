import Primitives
import Projections

extension AccountDataSet {
    /// The types with which a user blocks the messages and invitations of other users.
    static let blockTypes: Set<ByteString> = ["m.ignored_user_list", "m.invite_permission_config"]

    package var restoreRule: RestoreRule {
        roomID == nil && Self.blockTypes.contains(type) ? .keepLatest(.blocks(userID, type)) : .undo
    }

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        let key = rows.keys.accountData(userID, roomID, type)
        let before = try rows[key]
        rows.put(key, EncryptedRow(index: place.index, ciphertext: sealed))
        if let before {
            rows.delete(rows.keys.accountDataLog(userID, before.index, roomID, type))
        }
        rows.put(rows.keys.accountDataLog(userID, place.index, roomID, type), .empty)
        let usageKey = rows.keys.accountDataUsage(userID)
        var usage = try rows[usageKey] ?? AccountDataUsageRow()
        usage.replace(before?.ciphertext.count, with: sealed.count)
        rows.put(usageKey, usage)
        let affectsNotifications = roomID == nil && Self.notificationTypes.contains(type)
        rows.notify(.user(userID: userID, affectsNotifications ? .pushSettings : .accountData))
    }

    private static let notificationTypes: Set<ByteString> = blockTypes.union(["m.push_rules"])
}
