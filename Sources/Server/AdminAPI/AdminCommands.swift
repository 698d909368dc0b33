package import Accounts
import AdminProtocol
package import BackupService
package import Configuration
import Encryption
import GatewayCore
import KeyFiles
import MatrixModel
import MessageLog
import MultiRaft
package import NodeRuntime
import Primitives
import RocksKeyValue

/// What the operator asks of a running node over its local socket.
package struct AdminCommands: Sendable {
    let node: RocksNode
    let accountService: AccountService
    let files: NodeFiles
    let configuration: Configuration
    let rotation: KeyRotation
    let cluster: ClusterLinks
    let health: Health
    let picture: NodePicture
    let rings: ClusterRings
    let audit: AuditKeeper
    let source: SnapshotSource
    let shipper: BackupShipper
    let drills: BackupDrills
    /// Nil where there is no directory.
    let directory: DirectoryWatch?

    package init(
        node: RocksNode,
        accountService: AccountService,
        files: NodeFiles,
        configuration: Configuration,
        rotation: KeyRotation,
        cluster: ClusterLinks,
        health: Health,
        picture: NodePicture,
        rings: ClusterRings,
        audit: AuditKeeper,
        source: SnapshotSource,
        shipper: BackupShipper,
        drills: BackupDrills,
        directory: DirectoryWatch?
    ) {
        self.node = node
        self.accountService = accountService
        self.files = files
        self.configuration = configuration
        self.rotation = rotation
        self.cluster = cluster
        self.health = health
        self.picture = picture
        self.rings = rings
        self.audit = audit
        self.source = source
        self.shipper = shipper
        self.drills = drills
        self.directory = directory
    }

    var gateway: Gateway { accountService.gateway }

    func run(
        _ request: AdminRequest,
        _ progress: (AdminValue) -> Void
    ) throws(AdminFailure) -> AdminValue {
        switch request.command {
        case "status": return try status()
        case "user.create": return try createUser(request)
        case "user.invite": return try invite(request)
        case "user.recover": return try rescue(request)
        case "user.lock": return try lock(request, true)
        case "user.unlock": return try lock(request, false)
        case "user.link": return try link(request, true)
        case "user.unlink": return try link(request, false)
        case "user.list": return try listUsers(request)
        case "user.show": return try showUser(request)
        case "user.reset-password": return try resetPassword(request)
        case "user.deactivate": return try deactivate(request, progress)
        case "role.assign": return try giveRole(request)
        case "role.list": return try listRoles()
        case "access.explain": return try explainAccess(request)
        case "approval.list": return try listApprovals(request)
        case "approval.show": return try showApproval(request)
        case "approval.approve": return try approve(request, progress)
        case "approval.cancel": return try cancelApproval(request)
        case "ldap.check": return try callRoll(isConfirmed: false)
        case "ldap.confirm": return try callRoll(isConfirmed: true)
        case "report.list": return try listReports()
        case "report.close": return try closeReport(request)
        case "access.list": return try showLists(request)
        case "access.change": return try changeList(request)
        case "access.confirm": return try confirmList(request)
        case "media.list": return try listMedia(request)
        case "media.quarantine": return try quarantineMedia(request)
        case "media.purge": return try purgeMedia(request)
        case "audit.list": return try listLines(request)
        case "audit.show": return try showLine(request)
        case "audit.export": return try exportLines(request)
        case "audit.witness": return try witnessLines(request)
        case "audit.status": return try reading { try audit.status() }
        case "keys.status": return try keysStatus()
        case "keys.rotate": return try rotate()
        case "keys.shred-room": return try shredRoom(request, progress)
        case "log.verify": return try logTools.verify(request, progress)
        case "log.digest": return try digestRows()
        case "log.inspect": return try logTools.inspect(request)
        case "log.accept-loss":
            throw AdminFailure(
                code: "E-NODE-LOCKED",
                message: "Cannot accept a loss while the node is running. Stop the node first."
            )
        case "rebuild": return try rebuild(progress)
        case "backup.signer": return try showSigner()
        case "backup.start": return try startBackup(request)
        case "backup.status": return try backupStatus()
        case "backup.stop": return try stopBackup(request)
        case "backup.drill": return try drill(request, progress)
        case "backup.note-drill": return try noteDrill(request)
        case "backup.report": return try drillReport(request)
        case "messages.sample": return try sampleMessages()
        case "snapshot.export": return try exportSnapshot(request, progress)
        case "cluster.add": return try addNode(request)
        case "cluster.drain": return try drainNode(request, progress)
        case "cluster.undrain": return try undrainNode(request)
        case "cluster.transfer-leadership": return try transferLeads(request, progress)
        case "cluster.remove": return try removeNode(request)
        case "cluster.token.list": return try listJoinTokens()
        case "cluster.token.revoke": return try revokeJoinToken(request)
        default: throw .unknownCommand(request.command)
        }
    }

    // MARK: Helpers

    func reading<Value>(_ body: () throws -> Value) throws(AdminFailure) -> Value {
        do { return try body() } catch let error as AdminFailure { throw error } catch {
            guard let trouble = error as? KeyError else {
                throw AdminFailure(code: "E-DISK-CORRUPT", message: "\(error)")
            }
            throw AdminFailure(
                code: trouble.code.rawValue,
                message: trouble.fullMessage
            )
        }
    }

    /// Each looked at before what it is held against, so that none is ahead of its witness.
    private var logTools: LogTools<RocksView, RocksView> {
        let mark = files.mark.current
        let rows = files.state.view()
        return LogTools(recovery: LogRecovery(log: files.log.view(), rows: rows, mark: mark))
    }

    // MARK: Status

    /// Returns the status of the node and its backups. A backup error does not fail the command.
    private func status() throws(AdminFailure) -> AdminValue {
        let members = try reading { try picture.value() }.object ?? []
        let backup: AdminValue
        do { backup = try backupStatus() } catch { backup = ["error": .string(error.message)] }
        return .object(members + [.init("backup", backup)])
    }

    // MARK: Keys and state

    private func keysStatus() throws(AdminFailure) -> AdminValue {
        try reading {
            guard case .object(var members) = try rotation.status() else { return .null }
            let erasure = try rings.erasure()
            members += [
                .init("erasure", erasure.isFinal ? "complete" : "in_progress"),
                .init("erasure_pending_nodes", erasure.nodes),
            ]
            return .object(members)
        }
    }

    private func rotate() throws(AdminFailure) -> AdminValue {
        try reading {
            [
                "epoch": .integer(Int64(try rotation.rotate())),
                "wrap_epoch": .integer(Int64(node.keys.ring.wrapper.epoch.number)),
            ]
        }
    }

    private func shredRoom(
        _ request: AdminRequest,
        _ progress: (AdminValue) -> Void
    ) throws(AdminFailure) -> AdminValue {
        let room = try request.roomID()
        let (_, erasure) = try followingErasure(progress) { () throws(AdminFailure) in
            try waiting { [gateway] in try await RoomAdministration(gateway).shred(room) }
        }
        return .object([.init("room_id", .string(room.raw))] + erasure.members)
    }

    private func rebuild(_ progress: (AdminValue) -> Void) throws(AdminFailure) -> AdminValue {
        try reading { try RebuildCheck(files).run(configuration, progress) }
    }
}

extension AdminRequest {
    /// Returns the argument `room_id`. A malformed ID fails in the same way as an unknown room.
    func roomID() throws(AdminFailure) -> RoomID {
        let text = try text("room_id")
        guard let room = RoomID(text) else {
            throw AdminFailure(code: "M_NOT_FOUND", message: "Room \(text) does not exist.")
        }
        return room
    }
}
