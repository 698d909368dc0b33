import KeyValue
import MatrixModel
import Primitives
import Projections

/// The leader's cache of to-device recipients.
///
/// Room keys are sent to the same devices repeatedly, and the cache avoids a lookup for each
/// message. `Decider` evicts a user's entry when a command changes that user.
struct RecipientCache: Sendable {
    /// The maximum number of cached users for one partition.
    static let max = 256

    struct Recipient: Sendable {
        let keyID: UInt64
        /// A lower bound on the remaining capacity of each device's inbox. Removed messages are not
        /// reflected here, so the row is read again when the capacity is exhausted.
        var left: [UserDeviceID: Load] = [:]
    }

    /// A number of messages and their total size in bytes.
    struct Load: Sendable {
        var messages = 0
        var bytes = 0

        mutating func add(_ count: Int) {
            messages += 1
            bytes += count
        }
    }

    private var known: [UserID: Recipient] = [:]

    subscript(userID: UserID) -> Recipient? { known[userID] }

    mutating func insert(_ recipient: Recipient, _ userID: UserID) {
        if known.count >= Self.max { known.removeAll() }
        known[userID] = recipient
    }

    mutating func forget(_ userID: UserID) {
        if !known.isEmpty { known[userID] = nil }
    }

    /// Records the remaining capacity of an inbox, if its owner is cached.
    mutating func setCapacity(_ left: Load, for device: UserDeviceID) {
        known[device.userID]?.left[device] = left
    }

    /// Subtracts `load` from the cached capacity of an inbox. Returns false if no capacity was left
    /// or none is cached.
    mutating func take(_ load: Load, for device: UserDeviceID) -> Bool {
        known[device.userID]?.left[device]?.take(load) ?? false
    }
}

extension RecipientCache.Load {
    /// Creates the remaining capacity of an inbox with the given counts.
    init(leftBy counts: DeviceCountsRow) {
        messages = Int(clamping: SendToDevice.waitingMax) - Int(clamping: counts.waiting)
        bytes = Int(clamping: SendToDevice.waitingBytesMax) - Int(clamping: counts.waitingBytes)
    }

    /// A comparable measure of how much of an inbox this load fills, by count or by size, whichever
    /// is greater.
    var share: Int {
        max(messages * Int(SendToDevice.waitingBytesMax / SendToDevice.waitingMax), bytes)
    }

    var isExhausted: Bool { messages <= 0 || bytes <= 0 }

    fileprivate mutating func take(_ load: Self) -> Bool {
        guard !isExhausted else { return false }
        messages -= load.messages
        bytes -= load.bytes
        return true
    }
}

extension Decider {
    /// Returns the ID of the key that encrypts messages for a user, or nil if the account does not
    /// exist or is deactivated.
    mutating func recipientKeyID(_ userID: UserID) throws -> UInt64? {
        if let known = recipients[userID] { return known.keyID }
        guard let account = try rows.account(userID), !account.isDeactivated else { return nil }
        // The account is not cached while a change to it is in flight, because the state store is
        // stale.
        if busyScopes[ByteString(userID)] == nil {
            recipients.insert(RecipientCache.Recipient(keyID: account.keyID), userID)
        }
        return account.keyID
    }

    /// Returns whether the device exists.
    mutating func hasInbox(_ device: UserDeviceID) throws -> Bool {
        if recipients[device.userID]?.left[device] != nil { return true }
        // A device's counts are deleted with it, so their presence proves that it exists.
        let counts = rows.keys.deviceCounts(device.userID, device.deviceID)
        if let counts = try rows[counts] {
            recipients.setCapacity(RecipientCache.Load(leftBy: counts), for: device)
            return true
        }
        return try rows.device(device.userID, device.deviceID) != nil
    }
}
