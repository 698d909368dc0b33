import MatrixModel
package import Primitives
package import Projections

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

extension DeviceCodeSet {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        guard let approval else { return rows.delete(rows.keys.deviceCode(code)) }
        rows.put(rows.keys.deviceCode(code), approval)
    }
}

extension ApproveDeviceCode {
    /// The maximum number of unexpired approvals for each user. Each approval requires the second
    /// factor of a privileged user.
    package static let perUserMax = 32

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
