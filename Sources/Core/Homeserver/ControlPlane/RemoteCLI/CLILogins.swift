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

extension CLILoginsSet {
    package var restoreRule: RestoreRule { .sessions(.endCLILogins(userID)) }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        guard !logins.isEmpty else { return rows.delete(rows.keys.cliLogins(userID)) }
        rows.put(rows.keys.cliLogins(userID), ExpiringNamesRow(logins))
    }
}

extension OpenCLILogin {
    /// The maximum number of logins for each user. A further login ends the oldest one.
    package static let perUserMax = 16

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

extension CloseCLILogin {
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
