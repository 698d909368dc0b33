import Accounts
import Credentials
import MatrixModel
import Primitives

/// The parameters of a registration. The authentication session stores them, so the final request
/// may omit them.
struct Registration: Sendable, Equatable {
    var name: String?
    var deviceID: DeviceID?
    var deviceName: String?
    var isLoginInhibited: Bool?
    var renewsTokens: Bool?
    /// The password hash. The password itself is not stored.
    var passwordHash: String?

    /// Merges a request with earlier requests of its session. The newest value of each field wins.
    ///
    /// - Parameter memory: The encoded parameters that the session has stored.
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
