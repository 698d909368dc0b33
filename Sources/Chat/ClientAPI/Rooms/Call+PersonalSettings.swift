import Credentials
import GatewayCore
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Queries

/// The maximum number of consecutive upgrades across which a join finds a user's settings.
private let predecessorsMax = 10
/// The maximum number of account data items that are copied for one room, apart from the tags.
private let copiedItemsMax = 50
/// The account data types that refer to the old room's timeline.
private let timelineTypes: Set<ByteString> = [
    "m.fully_read", "m.marked_unread", "com.famedly.marked_unread",
]

/// The transfer of a user's tags, push rules and other settings from an upgraded room.
extension Call {
    /// Copies the caller's settings to a room that the caller is about to join, if that room
    /// replaces another room.
    ///
    /// The copy precedes the join, so that no failure leaves a member without the settings.
    func inheritPersonalSettings(in room: RoomView, _ roomID: RoomID) async throws {
        guard var predecessor = try room.predecessor() else { return }
        switch try room.membership(of: user) {
        case .join, .ban: return
        case .invite: break
        case .leave, .knock:
            let rule = try room.joinRules().rule
            guard rule == .public || rule?.isRestricted == true else { return }
        }
        var source: RoomID?
        for _ in 0..<predecessorsMax {
            let oldID = predecessor
            // Any user can name a predecessor, so the old room must confirm the upgrade.
            guard let old = try await locally({ try await $0.latest(oldID).room(oldID) }),
                try old.replacement() == source ?? roomID
            else { break }
            source = oldID
            // Continue with an earlier room only if the user skipped this room.
            guard
                try old.stateEventID("m.room.member", ByteString(user)) == nil
                    || old.membership(of: user) == .invite,
                let earlier = try old.predecessor()
            else { break }
            predecessor = earlier
        }
        if let source { try await copyPersonalSettings(from: source, to: roomID) }
    }

    /// Copies the settings of the users who joined `new` before the tombstone of `old` named it.
    func copyMembersSettings(from old: RoomID, to new: RoomID) async throws {
        guard let room = try await locally({ try await $0.latest(new).room(new) }),
            try room.predecessor() == old
        else { return }
        let view = try await locally { try await $0.latestOfAll() }
        for member in try room.currentMembers() where try room.membership(of: member) == .join {
            guard let account = try view.account(member), !account.isDeactivated,
                gateway.reading.isReachable(member)
            else { continue }
            try await copySettings(of: account, from: old, to: new)
        }
    }

    /// Copies the caller's settings.
    func copyPersonalSettings(from old: RoomID, to new: RoomID) async throws {
        try await copySettings(of: locally { try await $0.ownAccount() }, from: old, to: new)
    }

    /// Copies those of an account's settings for `old` that `new` does not have yet. A setting is
    /// skipped if it would exceed one of the account's limits.
    private func copySettings(
        of account: AccountView,
        from old: RoomID,
        to new: RoomID
    ) async throws {
        let user = account.userID
        let others = try account.accountDataTypes(in: old)
            .filter { $0 != "m.tag" && !timelineTypes.contains($0) }
        let types: [ByteString] = ["m.tag"] + others.prefix(copiedItemsMax)
        for type in types {
            guard let content = try account.accountData(type, in: old),
                try account.accountData(type, in: new) == nil
            else { continue }
            try await ignoringRejection {
                try await store(content, type, of: user, in: new, over: .zero)
            }
        }
        // Each edit is first tried on the local view, so that a user without such a setting needs
        // no connection to the account's leader.
        if let stored = try account.accountData("m.push_rules") {
            let before = PushRules(user: user, stored: try? JSONDocument(parsing: stored).root)
            var after = before
            after.copyRules(from: old, to: new)
            if after != before {
                try await ignoringRejection {
                    _ = try await editPushRules(of: user) { $0.copyRules(from: old, to: new) }
                }
            }
        }
        guard directChats(try account.accountData("m.direct"), adding: new, beside: old) != nil
        else { return }
        try await ignoringRejection {
            try await gateway.retryingOnConflict {
                let stored = try await latest(user).ownAccount(user).storedAccountData("m.direct")
                guard let content = directChats(stored.value, adding: new, beside: old) else {
                    return
                }
                try await store(content, "m.direct", of: user, in: nil, over: stored.index)
            }
        }
    }

    private func store(
        _ content: [UInt8],
        _ type: ByteString,
        of user: UserID,
        in roomID: RoomID?,
        over index: LogIndex
    ) async throws {
        let command = SetAccountData(
            userID: user,
            roomID: roomID,
            type: type,
            content: content,
            replacing: index
        )
        try await perform(.setAccountData(command), in: partition(of: user))
    }
}

/// Returns `m.direct` content with `new` in every list that contains `old`, or nil if no list
/// changes.
private func directChats(_ content: [UInt8]?, adding new: RoomID, beside old: RoomID) -> [UInt8]? {
    guard var members = content.flatMap({ try? JSONValue(parsing: $0) })?.members else {
        return nil
    }
    var isChanged = false
    for index in members.indices {
        guard let rooms = members[index].value.elements, rooms.contains(.string(old.raw)),
            !rooms.contains(.string(new.raw))
        else { continue }
        members[index].value = .array(rooms + [.string(new.raw)])
        isChanged = true
    }
    return isChanged ? JSONValue.object(members).serialized() : nil
}
