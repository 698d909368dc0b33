package import MatrixModel
package import Primitives
import Projections

/// The rows, fact and commands that store users' remote CLI logins.
extension StateKeys {
    func cliLogins(_ user: UserID) -> RowKey<ExpiringNamesRow> {
        RowKey(key(.cliLogins).last(user))
    }
}

extension StateReader {
    /// Returns the remote CLI logins of a user, possibly including expired ones.
    package func cliLogins(of user: UserID) throws -> [ExpiringName] {
        try self[keys.cliLogins(user)]?.names ?? []
    }
}

/// A fact that replaces a user's remote CLI logins, which are identified by the MACs of their
/// tokens.
///
/// These logins are not Matrix devices. Locking the account ends all of them.
package struct CLILoginsSet: FactPayload {
    package static var kind: UInt8 { 153 }
    package var restoreRule: RestoreRule { .sessions(.endCLILogins(userID)) }
    package var userID: UserID
    /// The logins, most recent last.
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

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        guard !logins.isEmpty else { return rows.delete(rows.keys.cliLogins(userID)) }
        rows.put(rows.keys.cliLogins(userID), ExpiringNamesRow(logins))
    }
}

/// A command that creates a remote CLI login from an approved user code, and consumes the code.
package struct OpenCLILogin: CommandPayload {
    /// The maximum number of logins for each user. A further login ends the oldest one.
    package static let perUserMax = 16

    package var code: String
    package var approval: DeviceCodeApproval
    package var login: ExpiringName

    package init(_ code: String, _ approval: DeviceCodeApproval, login: ExpiringName) {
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
        approval = try DeviceCodeApproval(from: &reader)
        login = try ExpiringName(from: &reader)
    }

    package var scopes: [ByteString] { [ByteString(approval.userID)] }
    /// An administrator must be able to log in to free disk space.
    package var isAllowedOnLowDisk: Bool { true }

    package var account: ByteString? { ByteString(approval.userID) }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let (user, now) = (approval.userID, context.now)
        let spent = try decider.rows.spentCodes(of: user).unexpired(at: now)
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
        let others = try decider.rows.cliLogins(of: user).unexpired(at: now).suffix(
            Self.perUserMax - 1
        )
        return .append(
            [
                .codesSpent(CodesSpent(userID: user, codes: spent + [used])),
                .cliLoginsSet(CLILoginsSet(userID: user, logins: others + [login])),
            ],
            .done
        )
    }
}

/// A command that ends one remote CLI login.
package struct CloseCLILogin: UserCommand {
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
        let logins = try decider.rows.cliLogins(of: userID)
        guard logins.contains(tokenMAC) else { return .repeated(.done, after: .zero) }
        let left = CLILoginsSet(userID: userID, logins: logins.filter { $0.name != tokenMAC })
        return .append([.cliLoginsSet(left)], .done)
    }
}
