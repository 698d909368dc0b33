import Keyspace
package import MatrixModel
package import Primitives
package import Projections

/// Somebody said on the login page that the `warbler` with a certain user code is theirs. It is kept in the control
/// plane, since who brings the code does not know whose it became.
package struct DeskApproval: Row, Hashable {
    package var userID: UserID
    /// Of the password that they showed.
    package var passwordVersion: UInt64
    /// Not earlier than the expiry of the code itself.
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
    func deskCode(_ code: String) -> RowKey<DeskApproval> { RowKey(key(.deskCode).last(code)) }
    var deskCodes: RowPrefix<DeskApproval> { RowPrefix(key(.deskCode)) }
}

extension StateReader {
    /// It may have expired.
    package func deskApproval(of code: String) throws -> DeskApproval? {
        try self[keys.deskCode(code)]
    }
}

/// A user code was approved of, or is forgotten.
package struct DeskCodeSet: FactPayload {
    package static var kind: UInt8 { 152 }
    package static var retention: Retention { .passing }
    package var code: String
    package var approval: DeskApproval?

    package init(_ code: String, _ approval: DeskApproval?) {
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
        approval = try reader.bool() ? try DeskApproval(from: &reader) : nil
    }

    package func fold(into rows: inout RowFolder, at place: FactPlace) throws {
        guard let approval else { return rows.delete(rows.keys.deskCode(code)) }
        rows.put(rows.keys.deskCode(code), approval)
    }
}

/// Gives a user code to the first who approves of it, and forgets those that are over.
package struct ApproveDeskCode: CommandPayload {
    /// At one time. Each rests on a second factor of somebody with a role.
    package static let perUserMax = 32

    package var code: String
    package var approval: DeskApproval

    package init(_ code: String, _ approval: DeskApproval) {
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
        approval = try DeskApproval(from: &reader)
    }

    package var scopes: [ByteString] { ["desk codes"] }
    /// Who is to make room has to get in.
    package var relieves: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        if let known = try decider.rows.deskApproval(of: code) {
            return known.userID == approval.userID
                ? .repeated(.done, after: .zero)
                : .rejected(.forbidden("This code has already been used."))
        }
        let all = try decider.rows.named(decider.rows.keys.deskCodes, as: ByteString.self)
        let now = context.now
        let own = all.count { $0.row.expiresAt > now && $0.row.userID == approval.userID }
        guard own < Self.perUserMax else {
            return .rejected(.limitExceeded(retryAfterMilliseconds: 60_000))
        }
        let over = all.filter { $0.row.expiresAt <= now }.map {
            Fact.deskCodeSet(DeskCodeSet($0.name.raw, nil))
        }
        return .append(over + [.deskCodeSet(DeskCodeSet(code, approval))], .done)
    }
}
