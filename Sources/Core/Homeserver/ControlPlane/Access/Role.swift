package import Primitives

/// What an account is for. Each has exactly one, so an auditor is never an administrator. What a role may do stands in
/// `AccessTable.swift`.
package enum Role: UInt8, CaseIterable, Sendable, Hashable {
    case owner = 1
    case administrator = 2
    case `operator` = 3
    case moderator = 4
    case auditor = 5
    case support = 6
    case person = 7
    case bot = 8

    /// As people write it.
    package var name: String {
        switch self {
        case .owner: "owner"
        case .administrator: "administrator"
        case .operator: "operator"
        case .moderator: "moderator"
        case .auditor: "auditor"
        case .support: "support"
        case .person: "user"
        case .bot: "bot"
        }
    }

    /// A one-sentence description for the permissions reference.
    package var summary: String {
        switch self {
        case .owner:
            "Has every permission that a role can have, and can assign any role."
        case .administrator:
            "Manages users, rooms and the cluster, but cannot read the audit log."
        case .operator:
            "Manages the cluster, but cannot manage users or rooms."
        case .moderator:
            "Handles abuse reports and media, and can erase rooms."
        case .auditor:
            "Has read-only access to the audit log, accounts, roles and cluster status."
        case .support:
            "Unlocks and recovers accounts that have the role `user` or `bot`."
        case .person:
            "Uses Matrix and has no administrative permissions; this is the default role."
        case .bot:
            "Has the same permissions as `user`, but can have separate IP rules."
        }
    }

    package init?(name: String) {
        guard let role = Self.allCases.first(where: { $0.name == name }) else { return nil }
        self = role
    }

    /// An account that was made with `--admin`, a *founder*, is an owner until it is given another role.
    package init(given: Role?, isFounder: Bool) { self = given ?? (isFounder ? .owner : .person) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let number = try reader.u8()
        guard let role = Role(rawValue: number) else { throw .unknownKind(UInt64(number)) }
        self = role
    }

    /// Whether it may do more than chat: then it needs a second factor, and can `warbler login`.
    package var isPrivileged: Bool { self != .person && self != .bot }
}
