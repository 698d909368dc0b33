import Keyspace
package import MatrixModel
package import Primitives
import Projections

extension StateKeys {
    func deskLogins(_ user: UserID) -> RowKey<ExpiringNamesRow> {
        RowKey(key(.deskLogins).last(user))
    }
}

extension StateReader {
    /// Expired ones may be among them.
    package func deskLogins(of user: UserID) throws -> [ExpiringName] {
        try self[keys.deskLogins(user)]?.names ?? []
    }
}

/// Where somebody's `warbler` is logged in, by the MACs of the tokens. None of them is a device. A lock ends them all.
package struct DeskLoginsSet: FactPayload {
    package static var kind: UInt8 { 153 }
    package static var retention: Retention { .passing }
    package var userID: UserID
    /// The latest last.
    package var logins: [ExpiringName]

    package init(userID: UserID, logins: [ExpiringName]) {
        self.userID = userID
        self.logins = logins
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.names(logins)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        logins = try reader.names()
    }

    package func fold(into rows: inout RowFolder, at place: FactPlace) throws {
        guard !logins.isEmpty else { return rows.delete(rows.keys.deskLogins(userID)) }
        rows.put(rows.keys.deskLogins(userID), ExpiringNamesRow(logins))
    }
}

/// Logs a `warbler` in by a user code that was approved of, which is used up by that.
package struct OpenDeskLogin: CommandPayload {
    /// With one more, the oldest ends.
    package static let perUserMax = 16

    package var code: String
    package var approval: DeskApproval
    package var login: ExpiringName

    package init(_ code: String, _ approval: DeskApproval, login: ExpiringName) {
        self.code = code
        self.approval = approval
        self.login = login
    }

    package static var kind: UInt8 { 153 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(code)
        approval.encode(into: &writer)
        login.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        code = try reader.string()
        approval = try DeskApproval(from: &reader)
        login = try ExpiringName(from: &reader)
    }

    package var scopes: [ByteString] { [ByteString(approval.userID)] }
    /// Who is to make room has to get in.
    package var relieves: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let (user, now) = (approval.userID, context.now)
        let spent = try decider.rows.spentCodes(of: user).alive(at: now)
        let used = ExpiringName(Array(code.utf8), until: approval.expiresAt)
        guard used.expiresAt > now, !spent.contains(used.name),
            let account = try decider.rows.account(user), !account.isDeactivated,
            account.locks.isEmpty, account.passwordVersion == approval.passwordVersion
        else {
            return .rejected(
                .forbidden(
                    "The code has expired or has already been used. Run `warbler login` again."
                )
            )
        }
        let others = try decider.rows.deskLogins(of: user).alive(at: now).suffix(
            Self.perUserMax - 1
        )
        return .append(
            [
                .codesSpent(CodesSpent(userID: user, codes: spent + [used])),
                .deskLoginsSet(DeskLoginsSet(userID: user, logins: others + [login])),
            ],
            .done
        )
    }
}

/// Logs one out.
package struct CloseDeskLogin: CommandPayload {
    package var userID: UserID
    package var tokenMAC: [UInt8]

    package init(userID: UserID, tokenMAC: [UInt8]) {
        self.userID = userID
        self.tokenMAC = tokenMAC
    }

    package static var kind: UInt8 { 154 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.blob(tokenMAC)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        tokenMAC = Array(try reader.blob())
    }

    package var scopes: [ByteString] { [ByteString(userID)] }
    package static var isUrgent: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let logins = try decider.rows.deskLogins(of: userID)
        guard logins.contains(tokenMAC) else { return .repeated(.done, after: .zero) }
        let left = DeskLoginsSet(userID: userID, logins: logins.filter { $0.name != tokenMAC })
        return .append([.deskLoginsSet(left)], .done)
    }
}
