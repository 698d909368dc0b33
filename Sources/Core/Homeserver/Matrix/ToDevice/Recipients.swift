import KeyValue
import MatrixModel
import Primitives
import Projections

/// What a leader remembers of those who are written to: a room's keys go to the same devices again and again, and none
/// of them is looked up for each message. A command that changes something of a user has them forgotten
/// (`Decider.carryOut`).
struct Recipients: Sendable {
    /// Of one partition.
    static let max = 256

    struct Recipient: Sendable {
        let keyID: UInt64
        /// How much more the inbox of each device takes, or less than that: nothing here hears of what was taken
        /// out. Where nothing is left, its row is asked again.
        var left: [DevicePlace: Load] = [:]
    }

    /// Messages, and their bytes.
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

    mutating func keep(_ recipient: Recipient, _ userID: UserID) {
        if known.count >= Self.max { known.removeAll() }
        known[userID] = recipient
    }

    mutating func forget(_ userID: UserID) {
        if !known.isEmpty { known[userID] = nil }
    }

    /// Takes note of what an inbox takes, where its owner is known.
    mutating func note(_ left: Load, for device: DevicePlace) {
        known[device.userID]?.left[device] = left
    }

    /// Takes so much of what is left. Returns whether anything was.
    mutating func take(_ load: Load, for device: DevicePlace) -> Bool {
        known[device.userID]?.left[device]?.take(load) ?? false
    }
}

extension Recipients.Load {
    /// What an inbox takes beside what is in it.
    init(leftBy tally: DeviceTallyRow) {
        messages = Int(clamping: SendToDevice.waitingMax) - Int(clamping: tally.waiting)
        bytes = Int(clamping: SendToDevice.waitingBytesMax) - Int(clamping: tally.waitingBytes)
    }

    /// How much of an inbox it fills, by number or by bytes: for comparing.
    var share: Int {
        max(messages * Int(SendToDevice.waitingBytesMax / SendToDevice.waitingMax), bytes)
    }

    var isNothing: Bool { messages <= 0 || bytes <= 0 }

    fileprivate mutating func take(_ load: Self) -> Bool {
        guard !isNothing else { return false }
        messages -= load.messages
        bytes -= load.bytes
        return true
    }
}

extension Decider {
    /// The ID of the key for what a user is sent; nil where there is no account, or none any more.
    mutating func recipientKeyID(_ userID: UserID) throws -> UInt64? {
        if let known = recipients[userID] { return known.keyID }
        guard let account = try rows.account(userID), !account.isDeactivated else { return nil }
        // Not while something of theirs changes: the rows say what was.
        if busy[ByteString(userID)] == nil {
            recipients.keep(Recipients.Recipient(keyID: account.keyID), userID)
        }
        return account.keyID
    }

    /// Whether a user has this device.
    mutating func hasInbox(_ device: DevicePlace) throws -> Bool {
        if recipients[device.userID]?.left[device] != nil { return true }
        // What is counted of a device goes with it.
        let tally = rows.keys.deviceTally(device.userID, device.deviceID)
        if let tally = try rows[tally] {
            recipients.note(Recipients.Load(leftBy: tally), for: device)
            return true
        }
        return try rows.device(device.userID, device.deviceID) != nil
    }
}
