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
        case .person: "person"
        case .bot: "bot"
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
