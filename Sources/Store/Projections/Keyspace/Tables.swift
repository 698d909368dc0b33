import Primitives

/// The tables of the `state` database. The table is the byte of a key that follows the partition
/// and the generation.
///
/// `Specs/Formats/Keyspace.md` describes each row.
package enum Table: UInt8, Sendable, CaseIterable {
    /// The list of a partition's generations, stored outside all of them.
    case generations = 0x00
    // Per partition
    case applied = 0x01
    case outboxRow = 0x02
    case outboxNext = 0x03
    case inboxSequence = 0x04
    case keyBlock = 0x05
    case commandResult = 0x06
    case outboxFloor = 0x07
    case group = 0x08
    case reconciliation = 0x09
    case restart = 0x69
    case snapshot = 0xD0
    // Rooms
    case roomByID = 0x10
    case roomHead = 0x11
    case timeline = 0x12
    case eventByID = 0x13
    case currentState = 0x14
    case stateHistory = 0x15
    case stateLog = 0x16
    case receiptLog = 0x17
    case receipt = 0x18
    case publicRoom = 0x19
    case relation = 0x1B
    case report = 0x1C
    case relationBy = 0x1D
    case relationSummary = 0x1E
    case threadOrder = 0x1F
    case linkedMember = 0x5B
    case linkedRoom = 0x5C
    case relationTargets = 0xD5
    case pendingMember = 0xD6
    case eventByTimestamp = 0x3A
    case earlyExpiry = 0x3B
    // Accounts
    case account = 0x20
    case queuedLock = 0x3E
    case userSpelling = 0xE9
    case accountHome = 0x34
    case device = 0x21
    case accessToken = 0x22
    case profile = 0x23
    case accountData = 0x24
    case filter = 0x25
    case membership = 0x26
    case loginToken = 0x27
    case accountDataCounts = 0x28
    case openIDTokens = 0x29
    case accountDataLog = 0x2A
    case pusher = 0x2B
    case pusherOwner = 0x2C
    case pushed = 0x2D
    case spentCodes = 0x2E
    case credentialHashes = 0xC5
    case factors = 0x2F
    case emailDigest = 0x48
    case email = 0x61
    case delayedEvent = 0x33
    case scimUser = 0x43
    case queuedEmail = 0x44
    case inviteeKey = 0x45
    case emailCharges = 0x46
    case assistantUsage = 0xE3
    case agentGrants = 0xE5
    case proposal = 0xE6
    case deliveryCursor = 0xE2
    case setAsideEvent = 0xB5
    // Directory
    case alias = 0x30
    case aliasOfRoom = 0x31
    case externalAccount = 0x32
    // Key partition
    case wrappedKey = 0x40
    case keyAllocation = 0x41
    case keyErasure = 0x42
    case serverKeyGeneration = 0xC2
    // Control partition
    case node = 0x50
    case joinToken = 0x51
    case backupPlan = 0x52
    case backupWindow = 0xDF
    case backupDrill = 0x53
    case earlierDrills = 0xD2
    case mediaStore = 0x5E
    case restoration = 0x54
    case placement = 0x55
    case regionRecovery = 0x62
    case featureLevel = 0x56
    case stopLease = 0x57
    case retentionPolicy = 0xD3
    case expiryPause = 0xD4
    case alertSilences = 0xBA
    case policy = 0x66
    case importState = 0x6A
    case importedToken = 0x6B
    case integration = 0xE0
    case agentsStopped = 0xE1
    case role = 0xA0
    case approval = 0xA1
    case userGroup = 0x58
    case groupMember = 0x59
    case groupLink = 0x5A
    case removal = 0x47
    case invitation = 0xB8
    case serviceToken = 0xB4
    case ipRuleSet = 0xA8
    case pendingRuleChange = 0xA9
    case cliLoginCode = 0xAA
    // Logins of the `warbler` CLI, stored with the accounts
    case cliLogins = 0xAB
    // Data about the log itself
    case record = 0x60
    // Device keys and to-device messages: account tables, then room tables
    case deviceKeys = 0x70
    case deviceCounts = 0x71
    case oneTimeKey = 0x72
    case oneTimeKeyName = 0x73
    case toDevice = 0x74
    case keyUpdates = 0x75
    case crossSigning = 0x76
    case keySignature = 0x77
    case keyBackup = 0x7A
    case backedUpKey = 0x7B
    case dehydratedDevice = 0x7C
    case deviceList = 0x78
    case deviceListLog = 0x79
    case deviceListSequence = 0x8A
    // Uploaded files, stored with the accounts
    case media = 0x80
    case mediaOfUser = 0x81
    case mediaCounts = 0x82
    case blobLog = 0x83
    // Legal holds: room tables, then an account table
    case legalHold = 0xD9
    case heldOriginal = 0xDA
    case holdGrace = 0xB0
    case deferredPurge = 0xDB
    // Audit partition
    case detection = 0xC9
    case baseline = 0xCA

    case auditEntry = 0x90
    case auditTree = 0x91
    case auditCheckpoint = 0x92
    case auditMonth = 0x93
    case auditMetadata = 0x94
    #if TEST_FEATURE_LEVEL
    case testMarker = 0xFC
    #endif
}

/// A builder for keys of the `state` database.
package struct KeyBuilder: Sendable {
    package private(set) var bytes: [UInt8]

    package init(_ table: Table, in space: RowSpace, reserving: Int = 48) {
        bytes = []
        bytes.reserveCapacity(reserving)
        bytes.append(UInt8(space.partition.raw >> 8))
        bytes.append(UInt8(truncatingIfNeeded: space.partition.raw))
        bytes.append(space.generation.raw)
        bytes.append(table.rawValue)
    }

    package consuming func u16(_ value: UInt16) -> KeyBuilder {
        bytes.append(UInt8(value >> 8))
        bytes.append(UInt8(truncatingIfNeeded: value))
        return self
    }

    package consuming func u64(_ value: UInt64) -> KeyBuilder {
        withUnsafeBytes(of: value.bigEndian) { bytes.append(contentsOf: $0) }
        return self
    }

    /// Appends text that ends the key and therefore needs no terminator.
    package consuming func last(_ text: String) -> KeyBuilder {
        bytes.append(contentsOf: text.utf8)
        return self
    }

    /// Appends text that other components follow, escaped so that the sort order is preserved. The
    /// terminator is 0x00 0x01, and a NUL byte becomes 0x00 0xFF.
    package consuming func text(_ text: String) -> KeyBuilder {
        for byte in text.utf8 {
            bytes.append(byte)
            if byte == 0 { bytes.append(0xFF) }
        }
        bytes.append(0)
        bytes.append(1)
        return self
    }

    package consuming func raw(_ value: [UInt8]) -> KeyBuilder {
        bytes.append(contentsOf: value)
        return self
    }
}

/// A parser for keys written by `KeyBuilder`.
package struct KeyParser {
    private let bytes: UnsafeRawBufferPointer
    private var position: Int

    /// Creates a parser.
    ///
    /// - Parameter skipping: The number of leading bytes that the caller already knows, such as the
    ///   partition, generation and table.
    package init(_ bytes: UnsafeRawBufferPointer, skipping: Int) {
        self.bytes = bytes
        position = skipping
    }

    package mutating func u16() -> UInt16? {
        guard position + 2 <= bytes.count else { return nil }
        defer { position += 2 }
        return UInt16(bytes[position]) << 8 | UInt16(bytes[position + 1])
    }

    package mutating func u64() -> UInt64? {
        guard position + 8 <= bytes.count else { return nil }
        defer { position += 8 }
        return bytes.loadUnaligned(fromByteOffset: position, as: UInt64.self).bigEndian
    }

    package mutating func raw(_ count: Int) -> [UInt8]? {
        guard position + count <= bytes.count else { return nil }
        defer { position += count }
        return Array(bytes[position..<(position + count)])
    }

    /// Returns the bytes that have not been parsed yet.
    package mutating func rest() -> [UInt8] { raw(bytes.count - position) ?? [] }

    package mutating func text() -> String? {
        var found: [UInt8] = []
        while position < bytes.count {
            let byte = bytes[position]
            if byte == 0 {
                guard position + 1 < bytes.count else { return nil }
                let escape = bytes[position + 1]
                position += 2
                if escape == 1 { return String(validating: found, as: UTF8.self) }
                guard escape == 0xFF else { return nil }
                found.append(0)
            } else {
                found.append(byte)
                position += 1
            }
        }
        return nil
    }

    package mutating func last() -> String? {
        defer { position = bytes.count }
        return String(validating: bytes[position...], as: UTF8.self)
    }
}

/// Returns the first key after all keys that start with `prefix`.
package func keyAfter(prefix: [UInt8]) -> [UInt8] {
    var end = prefix
    while let final = end.last {
        if final < 0xFF {
            end[end.count - 1] = final + 1
            return end
        }
        end.removeLast()
    }
    return [UInt8](repeating: 0xFF, count: 64)
}
