import Accounts
import Identity
import MatrixModel
import Primitives

/// What somebody who registers asked for. Its session remembers that: the request that finishes may leave it out.
struct Registration: Sendable, Equatable {
    var name: String?
    var deviceID: DeviceID?
    var deviceName: String?
    var isLoginInhibited: Bool?
    var renewsTokens: Bool?
    /// Of the password only this is kept.
    var passwordHash: String?

    /// - Parameter memory: What the session remembers of the first request; the latest word counts.
    init(_ body: JSONView, after memory: [UInt8]) throws(MatrixError) {
        let first = try? Registration(memory)
        let device = try body.newDevice()
        name = try body.text("username") ?? first?.name
        deviceID = try body.text("device_id") == nil ? first?.deviceID : device.id
        deviceName = device.name ?? first?.deviceName
        isLoginInhibited = try body.flag("inhibit_login") ?? first?.isLoginInhibited
        renewsTokens = try body.flag("refresh_token") ?? first?.renewsTokens
        passwordHash = first?.passwordHash
    }

    private init(_ bytes: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(bytes)
        name = try reader.optionalString()
        deviceID = try reader.optionalString()
        deviceName = try reader.optionalString()
        isLoginInhibited = try reader.optionalFlag()
        passwordHash = try reader.optionalString()
        // The session may have begun before the server was upgraded.
        renewsTokens = reader.isAtEnd ? nil : try reader.optionalFlag()
    }

    var encoded: [UInt8] {
        var writer = ByteWriter(reserving: 256)
        writer.optional(name)
        writer.optional(deviceID)
        writer.optional(deviceName)
        writer.optional(isLoginInhibited)
        writer.optional(passwordHash)
        writer.optional(renewsTokens)
        return writer.bytes
    }
}

extension ByteWriter {
    fileprivate mutating func optional(_ flag: Bool?) {
        bool(flag != nil)
        if let flag { bool(flag) }
    }
}

extension ByteReader {
    fileprivate mutating func optionalFlag() throws(DecodeError) -> Bool? {
        try bool() ? try bool() : nil
    }
}
