package import MatrixModel
package import Primitives

/// A notification of what applying a log entry changed, used to wake waiting requests on this node.
///
/// A change is only a hint. The state store is the source of truth.
package enum Change: Sendable, Hashable {
    case room(roomID: RoomID, position: StreamPosition)
    /// Events of the room were redacted or have expired. Existing timeline content changes in no
    /// other way.
    case redaction(roomID: RoomID, index: LogIndex)
    /// The receipts of `readers` moved. The array is empty if unread counts changed for another
    /// reason.
    case receipts(roomID: RoomID, index: LogIndex, readers: [UserID])
    /// The devices or device keys of room members changed.
    case deviceLists(roomID: RoomID, index: LogIndex)
    /// The room has a new member event or `m.room.encryption` event, so clients may have to encrypt
    /// for different users.
    case recipients(roomID: RoomID, index: LogIndex)
    case membership(userID: UserID, roomID: RoomID, membership: String)
    case user(userID: UserID, AccountPart)
    /// A log entry stored to-device messages for a user, of which the last has this position.
    case toDevice(userID: UserID, sender: UserID, position: StreamPosition)
    /// One-time keys or fallback keys of the user's devices were claimed.
    case keysClaimed(userID: UserID)
    /// The given number of to-device messages were dropped to make room for newer ones.
    case messagesDropped(Int)
    /// The existing tokens of these devices are invalid, because the devices logged out or logged
    /// in again.
    case tokensRevoked(userID: UserID, deviceIDs: [DeviceID])
    case role(userID: UserID, given: Role)
    /// An account was created as an owner.
    case initialOwner(userID: UserID)
    /// A name was bound to a partition of a region.
    case accountHome(AccountHome)
    /// An account was created, or its profile changed.
    case profile(userID: UserID)
    case deactivated(userID: UserID)
    /// The reasons for which the account is locked changed, or the account was unlocked.
    case locked(userID: UserID)
    case outbox(target: PartitionID, sequence: UInt64, message: [UInt8])
    /// An IP rule set changed permanently. The next case reports a change that is pending
    /// confirmation.
    indirect case ipRules(IPRuleSet)
    indirect case pendingIPRuleChange(PendingRuleChange)
    /// All initial owners in a partition whose rows were replaced.
    indirect case initialOwnersReplaced(PartitionID, Set<UserID>)
    /// All assigned roles and IP rules, after the rows of the control partition were replaced.
    indirect case accessReplaced([UserID: Role], IPRules)
    indirect case policy(PolicyRow)
    /// All stored policies, after the rows of the control partition were replaced.
    case policiesReplaced([PolicyRow])
    /// A delayed event was scheduled or restarted, or was removed if the timing is nil.
    case delayedEvent(DelayedEventID, DelayTiming?)
    /// An integration was added, changed or removed, or all agents were stopped or resumed.
    case integrations
    /// An administrator has changed the delivery cursor of a bot account.
    case deliveryCursor(userID: UserID)
    /// A group, a link or a decision about a removal changed.
    case groups
    /// A user left a linked room, or its rules or the records of its linked members changed.
    case linkedRoom(RoomID)
    /// A room was created, or was added to or removed from the public directory.
    case roomListing(RoomID)
    case keyBlock
    case keysDestroyed([UInt64])
    /// An uploaded file was stored, removed or quarantined.
    case media(mediaID: String)
    /// A Raft snapshot or a new replica replaced the partition's rows, or a recovery restarted its
    /// log. Everything that was derived from the partition must be read again.
    case partitionReplaced(PartitionID)
}

extension Change {
    /// Whether the change carries a role, an IP rule or a policy, which caches adopt without
    /// reading any row.
    package var replacesAccess: Bool {
        switch self {
        case .role, .initialOwner, .initialOwnersReplaced, .ipRules, .pendingIPRuleChange,
            .accessReplaced, .policy, .policiesReplaced:
            true
        case .room, .redaction, .receipts, .deviceLists, .recipients, .membership, .user,
            .messagesDropped, .toDevice, .keysClaimed,
            .groups, .linkedRoom, .roomListing, .accountHome,
            .tokensRevoked, .profile, .deactivated, .locked, .outbox, .delayedEvent, .integrations,
            .deliveryCursor, .keyBlock, .keysDestroyed, .media, .partitionReplaced:
            false
        }
    }

    /// Whether uploaded files may have been added or removed.
    package var mayAffectMedia: Bool {
        switch self {
        case .media, .partitionReplaced: true
        default: false
        }
    }
}

/// The part of an account that changed. A waiting sync reads only that part again.
package enum AccountPart: Sendable, Hashable {
    /// The rooms that the user has joined, is invited to or has left.
    case memberships
    case accountData
    /// The keys of the user's devices. This includes `deviceCounts`.
    case devices
    /// Only the unclaimed one-time keys or the pending to-device messages of the user's devices.
    case deviceCounts
    /// Like `deviceCounts`, but a device has only acknowledged its last pending to-device messages.
    /// No sync has anything new to send.
    case emptiedInbox
    /// Account data that is applied to other users' events: push rules and the ignore list.
    case pushSettings
    /// The user's pushers, which are not included in sync responses.
    case pushers
}
