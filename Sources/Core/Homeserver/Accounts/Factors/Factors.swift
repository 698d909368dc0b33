package import MatrixModel
package import Primitives

/// The second factors and alternative credentials of an account.
///
/// All of them are stored as one value, encrypted with the user key. Every change sees the whole
/// value, so a code works only once across the cluster.
package struct Factors: Versioned {
    package static let passkeysMax = 20
    package static let appPasswordsMax = 50
    package static let identitiesMax = 10
    package static let nameBytesMax = 100

    package var authenticator: Authenticator?
    package var passkeys: [Passkey] = []
    /// The MACs of the unused recovery codes.
    package var recoveryCodes: [[UInt8]] = []
    package var appPasswords: [AppPassword] = []
    package var identities: [ExternalIdentity] = []
    /// The subset of `identities` that was linked on the account page, and therefore possibly by an
    /// intruder. The other identities created the account or were linked by an administrator.
    package var userLinks: [ExternalIdentity] = []
    /// At most one status for each of `identities`.
    package var identityStatuses: [IdentityStatus] = []
    /// How often `RevokeCredentials` has run for the account. Unlike `passwordVersion`, this count
    /// does not change with a routine logout at a provider.
    package var revocationCount: UInt64 = 0
    /// The unexpired WebAuthn challenges that have already been used, kept to prevent replay.
    package var usedChallenges: [ExpiringName] = []
    /// The actions that the user has temporarily approved, such as replacing their cross-signing
    /// keys.
    package var approvals: [ExpiringName] = []

    package init() {}

    /// Whether a login needs more than a password.
    package var requiresSecondFactor: Bool { authenticator != nil || !passkeys.isEmpty }

    /// A TOTP authenticator app that shows six-digit codes (RFC 6238).
    package struct Authenticator: Sendable, Hashable {
        /// The secret, in the form that `TOTP.stored` returns.
        package var secret: [UInt8]
        /// The time step of the last code used. Codes for this and earlier steps are rejected.
        package var lastStep: UInt64
        package init(secret: [UInt8], lastStep: UInt64) {
            self.secret = secret
            self.lastStep = lastStep
        }
    }

    /// A WebAuthn credential whose private key stays in a device or security key.
    package struct Passkey: Sendable, Hashable {
        package var id: [UInt8]
        /// The public key in COSE format.
        package var publicKey: [UInt8]
        /// The signature counter, which increases with every use unless the authenticator always
        /// reports 0.
        package var signCount: UInt32
        package var name: String
        package var createdAt: WallTime
        package init(
            id: [UInt8],
            publicKey: [UInt8],
            signCount: UInt32,
            name: String,
            createdAt: WallTime
        ) {
            self.id = id
            self.publicKey = publicKey
            self.signCount = signCount
            self.name = name
            self.createdAt = createdAt
        }
    }

    /// A generated password for clients that cannot present a second factor, such as bots and
    /// clients that predate the login page.
    package struct AppPassword: Sendable, Hashable {
        package var mac: [UInt8]
        package var name: String
        package var createdAt: WallTime
        /// `.zero` if the password never expires.
        package var expiresAt: WallTime
        /// The devices that logged in with this password. Removing the password logs them out.
        package var devices: [DeviceID] = []
        package init(mac: [UInt8], name: String, createdAt: WallTime, expiresAt: WallTime) {
            self.mac = mac
            self.name = name
            self.createdAt = createdAt
            self.expiresAt = expiresAt
        }

        package func isValid(at now: WallTime) -> Bool {
            expiresAt == .zero || expiresAt > now
        }
    }

    // MARK: Encoding

    package static var version: UInt8 { 3 }

    package func encode(into writer: inout ByteWriter) {
        writer.bool(authenticator != nil)
        if let authenticator {
            writer.blob(authenticator.secret)
            writer.varint(authenticator.lastStep)
        }
        writer.varint(passkeys.count)
        for passkey in passkeys { passkey.encode(into: &writer) }
        writer.blobs(recoveryCodes)
        writer.varint(appPasswords.count)
        for password in appPasswords { password.encode(into: &writer) }
        writer.varint(identities.count)
        for identity in identities { identity.encode(into: &writer) }
        writer.names(usedChallenges)
        writer.names(approvals)
        writer.varint(userLinks.count)
        for identity in userLinks { identity.encode(into: &writer) }
        writer.varint(revocationCount)
        writer.varint(identityStatuses.count)
        for status in identityStatuses { status.encode(into: &writer) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        if try reader.bool() {
            authenticator = Authenticator(
                secret: Array(try reader.blob()),
                lastStep: try reader.varint()
            )
        }
        let limit = Command.itemsMax
        passkeys = try reader.list(limit: limit) { reader throws(DecodeError) in
            try Passkey(from: &reader)
        }
        recoveryCodes = try reader.blobs()
        appPasswords = try reader.list(limit: limit) { reader throws(DecodeError) in
            try AppPassword(from: &reader)
        }
        identities = try reader.list(limit: limit) { reader throws(DecodeError) in
            try ExternalIdentity(from: &reader)
        }
        usedChallenges = try reader.names()
        approvals = try reader.names()
        userLinks = try reader.list(limit: Command.itemsMax) { reader throws(DecodeError) in
            try ExternalIdentity(from: &reader)
        }
        revocationCount = try reader.varint()
        identityStatuses = try reader.list(limit: limit) { reader throws(DecodeError) in
            try IdentityStatus(from: &reader)
        }
    }
}

extension Factors.Passkey {
    func encode(into writer: inout ByteWriter) {
        writer.blob(id)
        writer.blob(publicKey)
        writer.u32(signCount)
        writer.string(name)
        writer.varint(createdAt)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        id = Array(try reader.blob())
        publicKey = Array(try reader.blob())
        signCount = try reader.u32()
        name = try reader.string()
        createdAt = try reader.wallTime()
    }
}

extension Factors.AppPassword {
    func encode(into writer: inout ByteWriter) {
        writer.blob(mac)
        writer.string(name)
        writer.varint(createdAt)
        writer.varint(expiresAt)
        writer.strings(devices)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        mac = Array(try reader.blob())
        name = try reader.string()
        createdAt = try reader.wallTime()
        expiresAt = try reader.wallTime()
        devices = try reader.strings(limit: Command.itemsMax)
    }
}

extension ByteWriter {
    mutating func blobs(_ blobs: [[UInt8]]) {
        varint(blobs.count)
        for blob in blobs { self.blob(blob) }
    }
}

extension ByteReader {
    mutating func blobs() throws(DecodeError) -> [[UInt8]] {
        try list(limit: Command.itemsMax) { reader throws(DecodeError) in
            Array(try reader.blob())
        }
    }
}
