package import Accounts
import AdminProtocol
package import AuditService
package import BackupService
package import ClusterService
package import Configuration
import Encryption
import GatewayCore
import KeyFiles
import MatrixModel
import MultiRaft
package import NodeStorage
import Observability
import RocksKeyValue

/// The implementations of the admin commands that need a fully started node.
package struct AdminCommands: Sendable {
    let node: RocksNode
    let accountService: AccountService
    let files: NodeFiles
    let configuration: Configuration
    let rotation: KeyRotation
    let view: ClusterView
    let health: Health
    let nodeStatus: NodeStatusReporter
    let keyRings: ClusterKeyRingService
    let audit: AuditService
    let source: SnapshotSource
    let shipper: BackupShipper
    let drills: BackupDrills
    /// The LDAP sync, or nil if LDAP is not configured.
    let providerSync: ProviderSync?
    package let localLocks: LocalLocks
    package let checklist: RestoreChecklist

    package init(
        node: RocksNode,
        accountService: AccountService,
        files: NodeFiles,
        configuration: Configuration,
        rotation: KeyRotation,
        view: ClusterView,
        health: Health,
        nodeStatus: NodeStatusReporter,
        keyRings: ClusterKeyRingService,
        audit: AuditService,
        source: SnapshotSource,
        shipper: BackupShipper,
        drills: BackupDrills,
        providerSync: ProviderSync?
    ) throws {
        checklist = try RestoreChecklist(source, configuration)
        self.node = node
        self.accountService = accountService
        self.files = files
        self.configuration = configuration
        self.rotation = rotation
        self.view = view
        self.health = health
        self.nodeStatus = nodeStatus
        self.keyRings = keyRings
        self.audit = audit
        self.source = source
        self.shipper = shipper
        self.drills = drills
        self.providerSync = providerSync
        localLocks = LocalLocks(accountService.gateway, files.keyRings.seal)
    }

    var gateway: Gateway { accountService.gateway }

    // MARK: Helpers

    /// Blocks until an asynchronous gateway operation finishes.
    func waiting<Value: Sendable>(
        _ body: @escaping @Sendable () async throws -> Value
    ) throws -> Value {
        try gateway.waiting(body)
    }

    /// The tools that verify and inspect the log. The watermark, the state store and the log are
    /// read in that order, so that neither of the first two can be ahead of the log.
    var logTools: LogTools<RocksView, RocksView> {
        let watermark = files.watermark.current
        let rows = files.state.view()
        return LogTools(
            recovery: LogRecovery(
                log: files.log.view(),
                rows: rows,
                watermark: watermark,
                release: BuildInfo.release
            )
        )
    }

    // MARK: Status

    /// Returns the status of the node and its backups. A backup error does not fail the command.
    func status() throws -> StatusResponse {
        var status = try nodeStatus.value()
        if let steps = try? checklist.steps(), !steps.isEmpty {
            status.paused = steps.map { "\($0.problem) \($0.remedy)" }
        }
        if gateway.importGate.isImporting {
            status.problems = (status.problems ?? []) + ["import_incomplete"]
        }
        do { status.backup = .init(status: try backupStatus()) } catch {
            status.backup = .init(error: failure(for: error).message)
        }
        if let store = try? mediaStoreStatus(), store.state != .absent { status.mediaStore = store }
        return status
    }

    // MARK: Keys and state

    func keysStatus() throws -> KeysStatusResponse {
        var status = try rotation.status(erasure: keyRings.erasure())
        let generations = node.serverKeyGenerations
        status.serverKeyGeneration = generations.last.map { Int64($0.number) }
        status.compromisedGenerations = Int64(generations.compromised.count)
        return status
    }

    func rotate() throws -> KeyRotationResponse {
        KeyRotationResponse(
            epoch: Int64(try rotation.rotate()),
            wrapEpoch: Int64(node.keys.ring.currentWrapKey.epoch.number)
        )
    }

    func shredRoom(
        _ request: RoomRequest,
        _ progress: (JSONValue) -> Void
    ) throws -> ShredRoomResponse {
        let room = try request.room()
        let tracked = try trackingErasure(progress) { [gateway] in
            try await RoomAdministration(gateway).shred(room)
        }
        var response = ShredRoomResponse(
            roomID: room.raw,
            erasure: tracked?.erasure.state ?? Self.deferredErasure,
            pendingNodes: tracked?.erasure.pendingNodes
        )
        if let files = tracked?.result {
            (response.keptFiles, response.quarantinedFiles, response.nextStep) = files.fields
        }
        return response
    }

    func rebuild(_ progress: (JSONValue) -> Void) throws -> RebuildResponse {
        try RebuildCheck(files).run(configuration, progress)
    }
}

extension RoomRequest {
    /// Returns the argument `room_id`, in which the dispatcher has resolved any existing alias.
    /// A malformed ID has the same error code as an unknown room.
    func room() throws -> RoomID {
        guard let room = RoomID(roomID) else {
            throw AdminFailure(
                code: "M_NOT_FOUND",
                message: "Room \(roomID) does not exist. Run `warbler room list` to find its ID "
                    + "or its full alias, which starts with #."
            )
        }
        return room
    }
}
