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
        case "user.deactivate" where request.flag("erase"): self = Self(.eraseUsers, .changes)
        case "cluster.recover" where !request.flag("confirm"): self = Self(rule.action, .looks)
        default: self = rule
        }
    }

    static let all: [String: CommandRule] = [
        "status": .init(.readCluster, .looks),
        "user.list": .init(.readUsers, .reads),
        "user.show": .init(.readUsers, .reads),
        "user.unlock": .init(.supportUsers, .changes),
        "user.reset-password": .init(.supportUsers, .changes, opensAccount: true),
        "user.recover": .init(.supportUsers, .changes, opensAccount: true),
        "user.create": .init(.manageUsers, .changes, opensAccount: true),
        "user.invite": .init(.manageUsers, .changes, opensAccount: true),
        "user.link": .init(.manageUsers, .changes, opensAccount: true),
        "user.unlink": .init(.manageUsers, .changes),
        "user.lock": .init(.manageUsers, .changes),
        "user.deactivate": .init(.manageUsers, .changes),
        "ldap.check": .init(.readUsers, .reads),
        "ldap.confirm": .init(.manageUsers, .changes),
        "role.list": .init(.readAccess, .reads),
        "role.assign": .init(.assignRoles, .changes),
        "access.explain": .init(.ownAccess, .looks),
        "access.list": .init(.readAccess, .looks),
        "access.change": .init(.manageIPRules, .changes),
        "access.confirm": .init(.manageIPRules, .changes),
        "approval.list": .init(.readApprovals, .reads),
        "approval.show": .init(.readApprovals, .reads),
        "approval.approve": .init(.decideApprovals, .changes),
        "approval.cancel": .init(.decideApprovals, .changes),
        "audit.list": .init(.readAudit, .reads),
        "audit.show": .init(.readAudit, .reads),
        "audit.export": .init(.readAudit, .reads),
        "audit.status": .init(.readAudit, .looks),
        "audit.witness": .init(.ownAccess, .looks),
        "report.list": .init(.moderateRooms, .reads),
        "report.close": .init(.moderateRooms, .changes),
        "media.list": .init(.moderateRooms, .reads),
        "media.quarantine": .init(.moderateRooms, .changes),
        "media.purge": .init(.moderateRooms, .changes),
        "keys.status": .init(.readCluster, .looks),
        "keys.rotate": .init(.manageCluster, .changes),
        "keys.shred-room": .init(.eraseRooms, .changes),
        "log.verify": .init(.manageCluster, .looks),
        "log.digest": .init(.manageCluster, .looks),
        "log.inspect": .init(.manageCluster, .looks),
        "log.accept-loss": .init(.exportData, .changes),
        "rebuild": .init(.manageCluster, .looks),
        "backup.status": .init(.readCluster, .looks),
        "backup.report": .init(.readCluster, .looks),
        "backup.signer": .init(.readCluster, .looks),
        "backup.drill": .init(.manageCluster, .changes),
        "backup.stop": .init(.stopBackups, .changes),
        "backup.start": .init(.exportData, .changes),
        "backup.note-drill": .init(.exportData, .changes),
        "messages.sample": .init(.exportData, .looks),
        "snapshot.export": .init(.exportData, .changes),
        "cluster.status": .init(.readCluster, .looks),
        "cluster.show": .init(.readCluster, .looks),
        "cluster.can-stop": .init(.readCluster, .looks),
        "cluster.token.list": .init(.readCluster, .looks),
        "cluster.token.revoke": .init(.manageCluster, .changes),
        "cluster.address": .init(.manageCluster, .repairs),
        "cluster.drain": .init(.manageCluster, .changes),
        "cluster.undrain": .init(.manageCluster, .changes),
        "cluster.transfer-leadership": .init(.manageCluster, .changes),
        "cluster.remove": .init(.manageCluster, .changes),
        "cluster.add": .init(.exportData, .changes),
        "cluster.recover": .init(.exportData, .repairs),
    ]
}
