package import Accounts
import AdminDefinitions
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
    var logTools: LogTools<RocksView, RocksView> {
        let mark = files.mark.current
        let rows = files.state.view()
        return LogTools(recovery: LogRecovery(log: files.log.view(), rows: rows, mark: mark))
    }

    // MARK: Status

    /// Returns the status of the node and its backups. A backup error does not fail the command.
    func status() throws(AdminFailure) -> AdminValue {
        let members = try reading { try picture.value() }.object ?? []
        let backup: AdminValue
        do { backup = try backupStatus() } catch { backup = ["error": .string(error.message)] }
        return .object(members + [.init("backup", backup)])
    }

    // MARK: Keys and state

    func keysStatus() throws(AdminFailure) -> AdminValue {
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

    func rotate() throws(AdminFailure) -> AdminValue {
        try reading {
            [
                "epoch": .integer(Int64(try rotation.rotate())),
                "wrap_epoch": .integer(Int64(node.keys.ring.wrapper.epoch.number)),
            ]
        }
    }

    func shredRoom(
        _ request: RoomRequest,
        _ progress: (AdminValue) -> Void
    ) throws(AdminFailure) -> AdminValue {
        let room = try request.room()
        let (_, erasure) = try followingErasure(progress) { () throws(AdminFailure) in
            try waiting { [gateway] in try await RoomAdministration(gateway).shred(room) }
        }
        return .object([.init("room_id", .string(room.raw))] + erasure.members)
    }

    func rebuild(_ progress: (AdminValue) -> Void) throws(AdminFailure) -> AdminValue {
        try reading { try RebuildCheck(files).run(configuration, progress) }
    }
}

extension RoomRequest {
    /// Returns the argument `room_id`. A malformed ID fails in the same way as an unknown room.
    func room() throws(AdminFailure) -> RoomID {
        guard let room = RoomID(roomID) else {
            throw AdminFailure(code: "M_NOT_FOUND", message: "Room \(roomID) does not exist.")
        }
        return room
    }
}
