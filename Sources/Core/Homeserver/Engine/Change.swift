package import MatrixModel
package import Primitives

/// What folding an entry changed, for whoever waits on this node (a hint, never the truth).
package enum Change: Sendable, Hashable {
    case room(roomID: RoomID, position: StreamPosition)
    /// An event of the room was emptied by another one. Nothing else changes what is in a timeline.
    case redaction(roomID: RoomID, index: LogIndex)
    case receipts(roomID: RoomID, index: LogIndex)
    /// Members have other devices, or other keys.
    case deviceLists(roomID: RoomID, index: LogIndex)
    case membership(userID: UserID, roomID: RoomID, membership: String)
    case user(userID: UserID, AccountPart)
    /// So many messages to devices had to make room for others.
    case messagesDropped(Int)
    /// Tokens that these devices had are void: they logged out, or in anew.
    case tokensVoided(userID: UserID, deviceIDs: [DeviceID])
    case role(userID: UserID, given: Role)
    /// An account was made with `--admin`.
    case founder(userID: UserID)
    case deactivated(userID: UserID)
    /// It is locked for another reason than before, or open again.
    case locked(userID: UserID)
    case outbox(target: PartitionID, sequence: UInt64, message: [UInt8])
    /// From where some may come, for good or on trial.
    indirect case list(AccessList)
    indirect case listTrial(ListTrial)
    case keyBlock
    case keysDestroyed([UInt64])
    /// An uploaded file came, is gone, or may not be had.
    case media(mediaID: String)
}

/// What of an account changed: a sync reads no other part of it again.
package enum AccountPart: Sendable, Hashable {
    /// Which rooms its user is in, invited to, or was in.
    case memberships
    case accountData
    /// Keys of its devices, and messages that wait for them.
    case devices
    /// Account data by which others' events are judged: push rules, and whom the user ignores.
    case wishes
    /// No sync tells of it.
    case pushers
}
