/// What can be allowed. Every route and every command of `warbler` names one.
package enum AccessAction: String, CaseIterable, Sendable {
    // Routes
    case discover, login, chat
    /// Served with `--bench` only.
    case bench
    // Commands
    case ownAccess = "access.own"
    case readMachines = "machines.read"
    case runMachines = "machines.run"
    case stopBackups = "backups.stop"
    /// Hands out all keys, names a path on the server, or gives up data: who may this may everything.
    case holdData = "data.hold"
    case readPeople = "people.read"
    case helpPeople = "people.help"
    case managePeople = "people.manage"
    case erasePeople = "people.erase"
    case moderateRooms = "rooms.moderate"
    case eraseRooms = "rooms.erase"
    case readApprovals = "approvals.read"
    case settleApprovals = "approvals.settle"
    case readAccess = "access.read"
    case giveRoles = "roles.give"
    case changeLists = "lists.change"
    case readRecord = "record.read"

    package enum Grant: Sendable, Hashable {
        /// Also who is not logged in.
        case anybody
        /// Whoever is logged in to chat, whatever their role.
        case accounts
        /// By `warbler login`. Root on a node may as well, and nobody else.
        case roles([Role])
    }

    /// **The table.** What does not stand here is refused.
    package var grant: Grant {
        switch self {
        case .discover, .login, .bench: .anybody
        case .chat: .accounts
        case .ownAccess:
            .roles([.owner, .administrator, .operator, .moderator, .auditor, .support])
        case .readMachines: .roles([.owner, .administrator, .operator, .auditor])
        case .runMachines: .roles([.owner, .administrator, .operator])
        case .stopBackups: .roles([.owner])
        case .holdData: .roles([])
        case .readPeople: .roles([.owner, .administrator, .auditor, .support])
        case .helpPeople: .roles([.owner, .administrator, .support])
        case .managePeople: .roles([.owner, .administrator])
        case .erasePeople: .roles([.owner, .administrator])
        case .moderateRooms: .roles([.owner, .administrator, .moderator])
        case .eraseRooms: .roles([.owner, .administrator, .moderator])
        case .readApprovals: .roles([.owner, .administrator, .moderator, .auditor])
        case .settleApprovals: .roles([.owner, .administrator, .moderator])
        case .readAccess: .roles([.owner, .administrator, .auditor])
        case .giveRoles: .roles([.owner, .administrator])
        case .changeLists: .roles([.owner])
        case .readRecord: .roles([.owner, .auditor])
        }
    }

    /// Whether it changes an account: then it matters whose (`Role.reach`).
    package var changesAccount: Bool {
        [.helpPeople, .managePeople, .erasePeople, .giveRoles].contains(self)
    }

    var needsSecondPerson: Bool { self == .erasePeople || self == .eraseRooms }
}

extension Role {
    /// Whose accounts it may change, and which roles it may give, where the table lets it do either. None of them may
    /// anything that it may not: so nobody gains by taking over an account, or by making one.
    package var reach: [Role] {
        switch self {
        case .owner: Role.allCases
        case .administrator: [.operator, .moderator, .support, .person, .bot]
        case .support: [.person, .bot]
        case .operator, .moderator, .auditor, .person, .bot: []
        }
    }

    /// Whether it may all that the other may.
    package func includes(_ other: Role) -> Bool {
        self == other || !other.isPrivileged || reach.contains(other)
    }
}
