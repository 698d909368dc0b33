import AdminProtocol
import Homeserver

/// What a command of `warbler` is. One that has no line here is answered to nobody, not even to root.
struct CommandRule: Sendable {
    enum Effect: Sendable {
        /// Is not recorded, and needs no quorum on the local socket.
        case looks
        /// Reads personal data: is recorded.
        case reads
        /// Is recorded, and the owners are told of it where it came by the local socket.
        case changes
        /// The same for what has to work without a majority: its lines wait on the disk.
        case repairs
    }

    let action: AccessAction
    let effect: Effect
    /// Whoever runs it can get into the account afterwards.
    let opensAccount: Bool

    private init(_ action: AccessAction, _ effect: Effect, opensAccount: Bool = false) {
        self.action = action
        self.effect = effect
        self.opensAccount = opensAccount
    }

    init(of request: AdminRequest) throws(AdminFailure) {
        guard let rule = Self.all[request.command] else { throw .unknownCommand(request.command) }
        switch request.command {
        case "user.deactivate" where request.flag("erase"): self = Self(.erasePeople, .changes)
        case "cluster.recover" where !request.flag("confirm"): self = Self(rule.action, .looks)
        default: self = rule
        }
    }

    static let all: [String: CommandRule] = [
        "status": .init(.readMachines, .looks),
        "user.list": .init(.readPeople, .reads),
        "user.show": .init(.readPeople, .reads),
        "user.unlock": .init(.helpPeople, .changes),
        "user.reset-password": .init(.helpPeople, .changes, opensAccount: true),
        "user.rescue": .init(.helpPeople, .changes, opensAccount: true),
        "user.create": .init(.managePeople, .changes, opensAccount: true),
        "user.invite": .init(.managePeople, .changes, opensAccount: true),
        "user.link": .init(.managePeople, .changes, opensAccount: true),
        "user.unlink": .init(.managePeople, .changes),
        "user.lock": .init(.managePeople, .changes),
        "user.deactivate": .init(.managePeople, .changes),
        "ldap.check": .init(.readPeople, .reads),
        "ldap.confirm": .init(.managePeople, .changes),
        "role.list": .init(.readAccess, .reads),
        "role.give": .init(.giveRoles, .changes),
        "access.explain": .init(.ownAccess, .looks),
        "access.lists": .init(.readAccess, .looks),
        "access.change": .init(.changeLists, .changes),
        "access.confirm": .init(.changeLists, .changes),
        "approval.list": .init(.readApprovals, .reads),
        "approval.show": .init(.readApprovals, .reads),
        "approval.approve": .init(.settleApprovals, .changes),
        "approval.cancel": .init(.settleApprovals, .changes),
        "audit.list": .init(.readRecord, .reads),
        "audit.show": .init(.readRecord, .reads),
        "audit.export": .init(.readRecord, .reads),
        "audit.status": .init(.readRecord, .looks),
        "audit.witness": .init(.ownAccess, .looks),
        "report.list": .init(.moderateRooms, .reads),
        "report.close": .init(.moderateRooms, .changes),
        "media.list": .init(.moderateRooms, .reads),
        "media.quarantine": .init(.moderateRooms, .changes),
        "media.purge": .init(.moderateRooms, .changes),
        "keys.status": .init(.readMachines, .looks),
        "keys.rotate": .init(.runMachines, .changes),
        "keys.shred-room": .init(.eraseRooms, .changes),
        "log.verify": .init(.runMachines, .looks),
        "log.digest": .init(.runMachines, .looks),
        "log.inspect": .init(.runMachines, .looks),
        "log.accept-loss": .init(.holdData, .changes),
        "rebuild": .init(.runMachines, .looks),
        "backup.status": .init(.readMachines, .looks),
        "backup.page": .init(.readMachines, .looks),
        "backup.signer": .init(.readMachines, .looks),
        "backup.drill": .init(.runMachines, .changes),
        "backup.stop": .init(.stopBackups, .changes),
        "backup.start": .init(.holdData, .changes),
        "backup.note-drill": .init(.holdData, .changes),
        "messages.sample": .init(.holdData, .looks),
        "snapshot.export": .init(.holdData, .changes),
        "cluster.status": .init(.readMachines, .looks),
        "cluster.show": .init(.readMachines, .looks),
        "cluster.can-stop": .init(.readMachines, .looks),
        "cluster.token.list": .init(.readMachines, .looks),
        "cluster.token.revoke": .init(.runMachines, .changes),
        "cluster.address": .init(.runMachines, .repairs),
        "cluster.drain": .init(.runMachines, .changes),
        "cluster.undrain": .init(.runMachines, .changes),
        "cluster.transfer": .init(.runMachines, .changes),
        "cluster.remove": .init(.runMachines, .changes),
        "cluster.add": .init(.holdData, .changes),
        "cluster.recover": .init(.holdData, .repairs),
    ]
}
