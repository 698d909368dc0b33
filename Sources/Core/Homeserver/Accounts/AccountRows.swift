package import Encryption
import Keyspace
package import MatrixModel
package import Primitives
package import Projections

/// An account. `sealedCredentials` holds the password hash, sealed under the user's key.
package struct AccountRow: Row {
    package var keyID: UInt64
    package var createdAt: WallTime
    package var isAdministrator: Bool
    package var isDeactivated: Bool
    package var sealedCredentials: [UInt8]
    /// Rises with every new password, and when somebody logs out everywhere: what was confirmed before is void.
    package var passwordVersion: UInt64
    /// Networks that the user logged in from, the latest last, under names that only the servers know.
    package var networks: [UInt64] = []
    package static let networksMax = 16
    package var locks: AccountLocks = []

    package init(
        keyID: UInt64,
        createdAt: WallTime,
        isAdministrator: Bool,
        isDeactivated: Bool,
        sealedCredentials: [UInt8],
        passwordVersion: UInt64 = 0
    ) {
        self.keyID = keyID
        self.createdAt = createdAt
        self.isAdministrator = isAdministrator
        self.isDeactivated = isDeactivated
        self.sealedCredentials = sealedCredentials
        self.passwordVersion = passwordVersion
    }

    package static var version: UInt8 { 3 }
    package func encode(into writer: inout ByteWriter) {
        writer.varint(keyID)
        writer.varint(createdAt)
        writer.bool(isAdministrator)
        writer.bool(isDeactivated)
        writer.blob(sealedCredentials)
        writer.varint(passwordVersion)
        writer.networks(networks)
        writer.u8(locks.rawValue)
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        keyID = try reader.varint()
        createdAt = try reader.wallTime()
        isAdministrator = try reader.bool()
        isDeactivated = try reader.bool()
        sealedCredentials = Array(try reader.blob())
        passwordVersion = try reader.varint()
        networks = try reader.networks()
        locks = AccountLocks(rawValue: try reader.u8())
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

/// A profile, an item of account data or a filter: sealed, with the log index that set it.
package struct SealedRow: Row {
    package var index: LogIndex
    package var sealed: [UInt8]
    package init(index: LogIndex, sealed: [UInt8]) {
        self.index = index
        self.sealed = sealed
    }
    package func encode(into writer: inout ByteWriter) {
        writer.u64(index.raw)
        writer.blob(sealed)
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        index = LogIndex(try reader.u64())
        sealed = Array(try reader.blob())
    }
}

extension StateKeys {
    package func account(_ user: UserID) -> RowKey<AccountRow> { RowKey(key(.account).last(user)) }
    package var accounts: RowPrefix<AccountRow> { RowPrefix(key(.account)) }
    package func profile(_ user: UserID) -> RowKey<SealedRow> { RowKey(key(.profile).last(user)) }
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
    package func profile(_ user: UserID) throws -> SealedRow? { try self[keys.profile(user)] }

    package func accounts(_ body: (UserID, AccountRow) -> Bool) throws {
        try rows(keys.accounts) { key, row in
            key.last(as: UserID.self).map { body($0, row) } ?? true
        }
    }
}
