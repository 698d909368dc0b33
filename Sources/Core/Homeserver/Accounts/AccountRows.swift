package import Encryption
package import MatrixModel
package import Primitives
package import Projections

/// The stored state of an account. `encryptedCredentials` is the password hash, encrypted with the
/// user key.
package struct AccountRow: Row {
    package var keyID: UInt64
    package var createdAt: WallTime
    package var isAdministrator: Bool
    package var kind: AccountKind
    package var isDeactivated: Bool
    package var encryptedCredentials: [UInt8]
    /// A counter that increases with each new password and each logout of all devices. An increase
    /// invalidates earlier password confirmations.
    package var passwordVersion: UInt64
    /// The networks from which the user has logged in, most recent last, as opaque identifiers that
    /// only the servers can compute.
    package var networks: [UInt64] = []
    package static let networksMax = 16
    /// The lock reasons and the suspension.
    package var restrictions: AccountLocks = []
    /// The time of the latest `SessionsEnded`. Older app passwords are invalid, although the
    /// encrypted factors can still contain them.
    package var sessionsEndedAt = WallTime.zero

    /// The stored reasons for which the account is locked. See also `locks(at:)`.
    package var locks: AccountLocks { restrictions.subtracting([.suspension, .bridged]) }
    package var isBridged: Bool { restrictions.contains(.bridged) }
    package var isSuspended: Bool { restrictions.contains(.suspension) }

    /// Returns the reasons for which the account is locked, including its expiry.
    package func locks(at now: @autoclosure () -> WallTime) -> AccountLocks {
        guard let end = kind.expiresAt, end <= now() else { return locks }
        return locks.union(.expired)
    }

    package init(
        keyID: UInt64,
        createdAt: WallTime,
        isAdministrator: Bool,
        kind: AccountKind = .other,
        isDeactivated: Bool,
        encryptedCredentials: [UInt8],
        passwordVersion: UInt64 = 0
    ) {
        self.keyID = keyID
        self.createdAt = createdAt
        self.isAdministrator = isAdministrator
        self.kind = kind
        self.isDeactivated = isDeactivated
        self.encryptedCredentials = encryptedCredentials
        self.passwordVersion = passwordVersion
    }

    package static var version: UInt8 { 3 }
    package func encode(into writer: inout ByteWriter) {
        writer.varint(keyID)
        writer.varint(createdAt)
        writer.u8(isAdministrator ? 1 : 0, with: kind)
        writer.bool(isDeactivated)
        writer.blob(encryptedCredentials)
        writer.varint(passwordVersion)
        writer.networks(networks)
        writer.u8(restrictions.rawValue)
        guard sessionsEndedAt > .zero else { return }
        writer.bool(true)
        writer.varint(sessionsEndedAt)
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        keyID = try reader.varint()
        createdAt = try reader.wallTime()
        (isAdministrator, kind) = try reader.boolWithKind()
        isDeactivated = try reader.bool()
        encryptedCredentials = Array(try reader.blob())
        passwordVersion = try reader.varint()
        networks = try reader.networks()
        restrictions = AccountLocks(rawValue: try reader.u8())
        if reader.isAtEnd { return }
        // False is never written, so such a byte is not part of the row.
        guard try reader.u8() == 1 else { throw .trailingBytes(1) }
        sessionsEndedAt = try reader.wallTime()
    }
}

extension ByteWriter {
    mutating func networks(_ names: [UInt64]) {
        varint(names.count)
        for name in names { u64(name) }
    }
}

extension ByteReader {
    mutating func networks() throws(DecodeError) -> [UInt64] {
        try list(limit: AccountRow.networksMax) { reader throws(DecodeError) in try reader.u64() }
    }
}

/// An encrypted profile, account data item or filter, with the index of the log entry that set it.
package struct EncryptedRow: Row {
    package var index: LogIndex
    package var ciphertext: [UInt8]
    package init(index: LogIndex, ciphertext: [UInt8]) {
        self.index = index
        self.ciphertext = ciphertext
    }
    package func encode(into writer: inout ByteWriter) {
        writer.u64(index.raw)
        writer.blob(ciphertext)
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        index = LogIndex(try reader.u64())
        ciphertext = Array(try reader.blob())
    }
}

extension StateKeys {
    package func account(_ user: UserID) -> RowKey<AccountRow> { RowKey(key(.account).last(user)) }
    package var accounts: RowPrefix<AccountRow> { RowPrefix(key(.account)) }
    package func profile(_ user: UserID) -> RowKey<EncryptedRow> {
        RowKey(key(.profile).last(user))
    }
}

extension ItemBinding {
    package static func credentials(_ user: UserID) -> ItemBinding {
        ItemBinding(user: user.raw, kind: .credential, name: "")
    }
    package static func profile(_ user: UserID) -> ItemBinding {
        ItemBinding(user: user.raw, kind: .profile, name: "")
    }
}

extension StateReader {
    package func account(_ user: UserID) throws -> AccountRow? { try self[keys.account(user)] }
    package func profile(_ user: UserID) throws -> EncryptedRow? { try self[keys.profile(user)] }

    package func accounts(_ body: (UserID, AccountRow) -> Bool) throws {
        try rows(keys.accounts) { key, row in
            key.last(as: UserID.self).map { body($0, row) } ?? true
        }
    }
}
