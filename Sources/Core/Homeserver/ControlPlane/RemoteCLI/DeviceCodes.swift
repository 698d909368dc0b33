package import MatrixModel
package import Primitives
package import Projections

/// A user's approval, given on the login page, of the user code that `warbler login` displayed (RFC
/// 8628).
///
/// It is stored in the control partition, because the CLI that presents the code does not know
/// which user approved it.
package struct DeviceCodeApproval: Row, Hashable {
    package var userID: UserID
    /// The version of the password with which the user authenticated.
    package var passwordVersion: UInt64
    /// The expiry of the approval, which is never earlier than the expiry of the code.
    package var expiresAt: WallTime

    package init(userID: UserID, passwordVersion: UInt64, expiresAt: WallTime) {
        self.userID = userID
        self.passwordVersion = passwordVersion
        self.expiresAt = expiresAt
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.varint(passwordVersion)
        writer.varint(expiresAt)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        passwordVersion = try reader.varint()
        expiresAt = try reader.wallTime()
    }
}

extension StateKeys {
    func deviceCode(_ code: String) -> RowKey<DeviceCodeApproval> {
        RowKey(key(.cliLoginCode).last(code))
    }
    var deviceCodes: RowPrefix<DeviceCodeApproval> { RowPrefix(key(.cliLoginCode)) }
}

extension StateReader {
    /// Returns the approval of a user code. The approval may have expired.
    package func deviceCodeApproval(of code: String) throws -> DeviceCodeApproval? {
        try self[keys.deviceCode(code)]
    }
}

/// A fact that stores the approval of a user code, or deletes it if `approval` is nil.
package struct DeviceCodeSet: FactPayload {
    package static var kind: UInt8 { 152 }
    package var restoreRule: RestoreRule { .undo }
    package var code: String
    package var approval: DeviceCodeApproval?

    package init(_ code: String, _ approval: DeviceCodeApproval?) {
        self.code = code
        self.approval = approval
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(code)
        writer.bool(approval != nil)
        approval?.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        code = try reader.string()
        approval = try reader.bool() ? try DeviceCodeApproval(from: &reader) : nil
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        guard let approval else { return rows.delete(rows.keys.deviceCode(code)) }
        rows.put(rows.keys.deviceCode(code), approval)
    }
}

/// A command that assigns a user code to the first user who approves it, and deletes expired codes.
package struct ApproveDeviceCode: CommandPayload {
    /// The maximum number of unexpired approvals for each user. Each approval requires the second
    /// factor of a privileged user.
    package static let perUserMax = 32

    package var code: String
    package var approval: DeviceCodeApproval

    package init(_ code: String, _ approval: DeviceCodeApproval) {
        self.code = code
        self.approval = approval
    }

    package static var kind: UInt8 { 152 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(code)
        approval.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        code = try reader.string()
        approval = try DeviceCodeApproval(from: &reader)
    }

    package var scopes: [ByteString] { ["desk codes"] }
    /// An administrator must be able to log in to free disk space.
    package var isAllowedOnLowDisk: Bool { true }

    package var account: ByteString? { ByteString(approval.userID) }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        if let known = try decider.rows.deviceCodeApproval(of: code) {
            return known.userID == approval.userID
                ? .repeated(.done, after: .zero)
                : .rejected(.forbidden("This code has already been used."))
        }
        let all = try decider.rows.named(decider.rows.keys.deviceCodes, as: ByteString.self)
        let now = context.now
        let own = all.count { $0.row.expiresAt > now && $0.row.userID == approval.userID }
        guard own < Self.perUserMax else {
            return .rejected(.limitExceeded(retryAfterMilliseconds: 60_000))
        }
        let expired = all.filter { $0.row.expiresAt <= now }.map {
            Fact.deviceCodeSet(DeviceCodeSet($0.name.raw, nil))
        }
        return .append(expired + [.deviceCodeSet(DeviceCodeSet(code, approval))], .done)
    }
}
