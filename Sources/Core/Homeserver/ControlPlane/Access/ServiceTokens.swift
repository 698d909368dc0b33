package import MatrixModel
package import Primitives
package import Projections

extension ServiceTokenRow {
    /// Returns the public ID of the token that has this MAC.
    package static func id(ofMAC mac: [UInt8]) -> String { hexadecimal(mac.prefix(8)) }

    package var id: String { Self.id(ofMAC: mac) }

    /// The name of a SCIM token's role in commands and audit entries.
    package static let scimRoleName = "scim"

    /// Whether the token is valid for SCIM instead of the admin API. Such a token has the role
    /// `bot`, which has no administrative permission but can have its own IP rules.
    package var isForSCIM: Bool { role == .bot }

    /// The name of the token's role in commands and audit entries.
    package var roleName: String { isForSCIM ? Self.scimRoleName : role.name }
}

extension StateKeys {
    func serviceToken(_ id: String) -> RowKey<ServiceTokenRow> {
        RowKey(key(.serviceToken).last(id))
    }
    var serviceTokens: RowPrefix<ServiceTokenRow> { RowPrefix(key(.serviceToken)) }
}

extension StateReader {
    package func serviceToken(_ id: String) throws -> ServiceTokenRow? {
        try self[keys.serviceToken(id)]
    }

    /// Returns all service tokens, including those that have ended without a revocation.
    package func serviceTokens() throws -> [ServiceTokenRow] {
        try named(keys.serviceTokens, as: ByteString.self).map(\.row)
    }
}

extension ServiceTokenSet {
    package var restoreRule: RestoreRule { .undo }

    package func key(in keys: StateKeys) -> RowKey<ServiceTokenRow> { keys.serviceToken(id) }
}

extension SetServiceToken {
    package static let perUserMax = 20
    package static let totalMax = 1_000
    package static let nameBytesMax = 64
    private static let endedRemovedMax = 100

    package var scopes: [ByteString] { ["service tokens"] }
    package var isAllowedOnLowDisk: Bool { change.row == nil }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let rows = decider.rows
        guard let new = change.row else {
            guard try rows.serviceToken(change.id) != nil else {
                return .rejected(.noSuchServiceToken)
            }
            return .append([.serviceTokenSet(change)], .done)
        }
        guard Self.isValid(name: new.name) else {
            return .rejected(
                .invalidParam(
                    "A token name must be 1 to \(Self.nameBytesMax) characters long, and may "
                        + "contain only a-z, digits, dots, underscores and hyphens."
                )
            )
        }
        var (live, ended) = ([ServiceTokenRow](), [ServiceTokenSet]())
        for row in try rows.serviceTokens() {
            let generation = try rows.roleRow(of: row.creator).roleGeneration
            let wasRevoked =
                row.creator == new.creator
                && row.binding.revocationCount < new.binding.revocationCount
            if row.expiresAt <= context.now || row.binding.roleGeneration < generation
                || row.binding.timelineNumber < new.binding.timelineNumber || wasRevoked
            {
                // An ended SCIM token keeps its alert firing until it is replaced or revoked.
                if row.isForSCIM, !new.isForSCIM { continue }
                ended.append(ServiceTokenSet(id: row.id, row: nil))
            } else {
                live.append(row)
            }
        }
        guard live.count < Self.totalMax,
            live.count(where: { $0.creator == new.creator }) < Self.perUserMax
        else {
            return .rejected(
                .limitReached(
                    "A user can have at most \(Self.perUserMax) service tokens, and the server "
                        + "at most \(Self.totalMax). Revoke a token first."
                )
            )
        }
        let changes = Array(ended.prefix(Self.endedRemovedMax)) + [change]
        return .append(changes.map(Fact.serviceTokenSet), .done)
    }

    private static func isValid(name: String) -> Bool {
        (1...nameBytesMax).contains(name.utf8.count)
            && name.utf8.allSatisfy("abcdefghijklmnopqrstuvwxyz0123456789._-".utf8.contains)
    }
}

extension MatrixError {
    package static let noSuchServiceToken = MatrixError.notFound(
        "There is no service token with this ID. Run `warbler token list` to see the IDs."
    )
}

extension RoleHolder {
    /// Returns the holder as the creator of a service token, which has only the token's role.
    package func limited(to tokenRole: Role) -> RoleHolder {
        var row = row
        row.role = role.includes(tokenRole) ? tokenRole : .user
        return RoleHolder(userID, row, restriction: restriction)
    }
}

/// The provisioner that stands for a service token whose role is lower than its creator's. It is
/// recorded beside the creator, so that groups cannot raise the account above the token's role.
extension UserID {
    private static let serviceTokenPrefix = "Token."

    /// Returns the provisioner for a token's role. The capital letter keeps it from being a user.
    package static func serviceToken(of role: Role, createdBy creator: UserID) -> UserID {
        UserID(trusted: "@\(serviceTokenPrefix)\(role.name):\(creator.serverName)")
    }

    /// The role of the token for which this provisioner stands, or nil for a user.
    package var serviceTokenRole: Role? {
        guard localpart.hasPrefix(Self.serviceTokenPrefix) else { return nil }
        return Role(name: String(localpart.dropFirst(Self.serviceTokenPrefix.count)))
    }
}
