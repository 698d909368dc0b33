// swift-format-ignore-file

// The results of `status` and the `keys` commands. Fields are encoded in the order of their
// declaration. Times are in milliseconds since the Unix epoch.

/// The result of `status`. `node` and `backup` are nil while the node is starting.
package struct StatusResponse: Codable, Sendable {
    package let ready: Bool
    package let reasons: [String]
    /// The node's problems, including those that all nodes share, or nil if there are none.
    package var problems: [String]?
    /// The kind and the target of each firing alert that is not silenced, or nil if there is none.
    package var alerts: [String]?
    /// One clause for each directory or service that the node cannot use, or nil if there is none.
    package var failedProbes: [String]?
    /// What a restore or a recovery has paused, or nil if nothing is paused.
    package var paused: [String]?
    package var replay: Replay?
    package var hint: String?
    /// True while a cluster that a recovery separated from this one is running, otherwise nil.
    package var splitBrain: Bool?
    package var unavailablePartitions: [Fault]?
    /// The partitions whose last Raft snapshot failed on this node, or nil if there are none.
    package var failedSnapshots: [Fault]?
    @FlattenedIfPresent package var node: Node?
    package var backup: Backup?
    package var mediaStore: MediaStoreStatus?
    package var cluster: Cluster?
    package init(ready: Bool, reasons: [String]) { (self.ready, self.reasons) = (ready, reasons) }

    /// The progress of the log replay at startup.
    package struct Replay: Codable, Sendable {
        package let entries, entriesRemaining: Int64
        package init(entries: Int64, entriesRemaining: Int64) {
            (self.entries, self.entriesRemaining) = (entries, entriesRemaining)
        }
    }

    /// A problem with one partition on this node.
    package struct Fault: Codable, Sendable {
        package let partition, code, reason: String
        package init(partition: String, code: String, reason: String) {
            (self.partition, self.code, self.reason) = (partition, code, reason)
        }
    }

    /// The statistics of a fully started node.
    package struct Node: Codable, Sendable {
        package let version, serverName: String
        package let startedAt, uptimeSeconds, connections, requestsInFlight, waitingSyncs: Int64
        package let toDeviceMessagesDropped: Int64
        package let log: Log
        package let state: State
        package let disk: Disk
        package let media: Media
        package let keys: Keys
        package let security: Security
        package let ldap: String?
        package let partitions: [Partition]
        package init(
            version: String, serverName: String, startedAt: Int64, uptimeSeconds: Int64,
            connections: Int64, requestsInFlight: Int64, waitingSyncs: Int64,
            toDeviceMessagesDropped: Int64, log: Log, state: State, disk: Disk, media: Media,
            keys: Keys, security: Security, ldap: String? = nil, partitions: [Partition]
        ) {
            (self.version, self.serverName, self.startedAt) = (version, serverName, startedAt)
            (self.uptimeSeconds, self.connections) = (uptimeSeconds, connections)
            (self.requestsInFlight, self.waitingSyncs) = (requestsInFlight, waitingSyncs)
            (self.toDeviceMessagesDropped, self.log) = (toDeviceMessagesDropped, log)
            (self.state, self.disk, self.media, self.keys) = (state, disk, media, keys)
            (self.security, self.ldap, self.partitions) = (security, ldap, partitions)
        }
    }

    /// The log's size, and its writes since the process started.
    package struct Log: Codable, Sendable {
        package let diskBytes, entriesWritten, fsyncs, writtenBytes: Int64
        package init(diskBytes: Int64, entriesWritten: Int64, fsyncs: Int64, writtenBytes: Int64) {
            (self.diskBytes, self.entriesWritten, self.fsyncs) = (diskBytes, entriesWritten, fsyncs)
            self.writtenBytes = writtenBytes
        }
    }

    /// The state store's size and unflushed changes.
    package struct State: Codable, Sendable {
        package let diskBytes, unflushedEntries, unflushedBytes: Int64
        @Nullable package var lastFlushAt: Int64?
        package init(
            diskBytes: Int64, unflushedEntries: Int64, unflushedBytes: Int64, lastFlushAt: Int64?
        ) {
            (self.diskBytes, self.unflushedEntries) = (diskBytes, unflushedEntries)
            (self.unflushedBytes, self.lastFlushAt) = (unflushedBytes, lastFlushAt)
        }
    }

    /// The free disk space and the reserves.
    package struct Disk: Codable, Sendable {
        package let freeBytes, reserveLowBytes, reserveCriticalBytes: Int64
        package let writesRefused: Bool
        package init(
            freeBytes: Int64, reserveLowBytes: Int64, reserveCriticalBytes: Int64,
            writesRefused: Bool
        ) {
            (self.freeBytes, self.reserveLowBytes) = (freeBytes, reserveLowBytes)
            (self.reserveCriticalBytes, self.writesRefused) = (reserveCriticalBytes, writesRefused)
        }
    }

    /// The size of the stored media, and the numbers of missing and lost files.
    package struct Media: Codable, Sendable {
        package let bytes, missing, lost: Int64
        package init(bytes: Int64, missing: Int64, lost: Int64) {
            (self.bytes, self.missing, self.lost) = (bytes, missing, lost)
        }
    }

    /// The current key epochs.
    package struct Keys: Codable, Sendable {
        package let dataEpoch, createdAt, dataEpochs, nextRotationAt, wrapEpoch: Int64
        package let erasurePendingNodes: [Int64]
        package init(
            dataEpoch: Int64, createdAt: Int64, dataEpochs: Int64, nextRotationAt: Int64,
            wrapEpoch: Int64, erasurePendingNodes: [Int64]
        ) {
            (self.dataEpoch, self.createdAt, self.dataEpochs) = (dataEpoch, createdAt, dataEpochs)
            (self.nextRotationAt, self.wrapEpoch) = (nextRotationAt, wrapEpoch)
            self.erasurePendingNodes = erasurePendingNodes
        }
    }

    /// The effective security policy.
    package struct Security: Codable, Sendable {
        package let mfaRequiredFor: String
        package let loginPage: Bool
        package let registration, encryptNewRooms: String
        package let publicRoomDirectory, publicProfiles, tokenInQuery: Bool
        package let trustedProxies: [String]
        @Nullable package var auditSyslogHost: String?
        package let thumbnails: String
        /// Whether the IP rules deny every address.
        package let refusesAllClients: Bool
        package let warnings: [String]
        package init(
            mfaRequiredFor: String, loginPage: Bool, registration: String, encryptNewRooms: String,
            publicRoomDirectory: Bool, publicProfiles: Bool, tokenInQuery: Bool,
            trustedProxies: [String], auditSyslogHost: String?, thumbnails: String,
            refusesAllClients: Bool, warnings: [String]
        ) {
            (self.mfaRequiredFor, self.loginPage) = (mfaRequiredFor, loginPage)
            (self.registration, self.encryptNewRooms) = (registration, encryptNewRooms)
            (self.publicRoomDirectory, self.publicProfiles) = (publicRoomDirectory, publicProfiles)
            (self.tokenInQuery, self.trustedProxies) = (tokenInQuery, trustedProxies)
            (self.auditSyslogHost, self.thumbnails) = (auditSyslogHost, thumbnails)
            (self.refusesAllClients, self.warnings) = (refusesAllClients, warnings)
        }
    }

    /// The Raft state of one replica.
    package struct Partition: Codable, Sendable {
        package let partition: String
        package let leader: Bool
        package let term, lastIndex, commitIndex, appliedIndex: Int64
        /// The index of the Raft snapshot, and the index up to which the log has left the disk.
        package let snapshotIndex, compactedIndex: Int64
        package init(
            partition: String, leader: Bool, term: Int64, lastIndex: Int64, commitIndex: Int64,
            appliedIndex: Int64, snapshotIndex: Int64, compactedIndex: Int64
        ) {
            (self.partition, self.leader, self.term) = (partition, leader, term)
            (self.lastIndex, self.commitIndex) = (lastIndex, commitIndex)
            self.appliedIndex = appliedIndex
            (self.snapshotIndex, self.compactedIndex) = (snapshotIndex, compactedIndex)
        }
    }

    /// The backup status, or the reason why it is unavailable.
    package struct Backup: Codable, Sendable {
        @FlattenedIfPresent package var status: BackupStatusResponse?
        package var error: String?
        package init(status: BackupStatusResponse) { self.status = status }
        package init(error: String) { self.error = error }
    }

    /// This node's view of the cluster. A count is nil while it is unknown.
    package struct Cluster: Codable, Sendable {
        package let node: String
        package let nodes, nodesUp, partitions: Int64
        @Nullable package var partitionsAvailable: Int64?
        package let partitionsLed: Int64
        @Nullable package var failureTolerance: Int64?
        /// The regions whose rooms have no quorum, if all other partitions have one.
        package var regionsWithoutQuorum: [String]?
        /// The other nodes that are up but degraded, or nil if there are none.
        package var degradedPeers: [String]?
        package var placement: PlacementResponse?
        package init(
            node: String, nodes: Int64, nodesUp: Int64, partitions: Int64,
            partitionsAvailable: Int64?, partitionsLed: Int64, failureTolerance: Int64?
        ) {
            (self.node, self.nodes, self.nodesUp) = (node, nodes, nodesUp)
            (self.partitions, self.partitionsAvailable) = (partitions, partitionsAvailable)
            (self.partitionsLed, self.failureTolerance) = (partitionsLed, failureTolerance)
        }
    }
}

/// The result of `keys.status`.
package struct KeysStatusResponse: Codable, Sendable {
    package let generation, currentDataEpoch, rotationDays, nextRotationAt: Int64
    package let dataEpochs: [DataEpoch]
    package let cluster: String
    package let clusterGeneration: Int64
    package let wrapEpochs: [WrapEpoch]
    /// The newest generation of the server keys on this node, and the number of compromised ones.
    package var serverKeyGeneration, compromisedGenerations: Int64?
    package let erasure: String
    package let erasurePendingNodes: [Int64]
    package init(
        generation: Int64, currentDataEpoch: Int64, rotationDays: Int64, nextRotationAt: Int64,
        dataEpochs: [DataEpoch], cluster: String, clusterGeneration: Int64, wrapEpochs: [WrapEpoch],
        erasure: String, erasurePendingNodes: [Int64]
    ) {
        (self.generation, self.currentDataEpoch) = (generation, currentDataEpoch)
        (self.rotationDays, self.nextRotationAt) = (rotationDays, nextRotationAt)
        (self.dataEpochs, self.cluster) = (dataEpochs, cluster)
        (self.clusterGeneration, self.wrapEpochs) = (clusterGeneration, wrapEpochs)
        (self.erasure, self.erasurePendingNodes) = (erasure, erasurePendingNodes)
    }

    /// A version of the data key, and the files that it encrypts.
    package struct DataEpoch: Codable, Sendable {
        package let epoch, createdAt, files, bytes: Int64
        package let current: Bool
        package init(epoch: Int64, createdAt: Int64, files: Int64, bytes: Int64, current: Bool) {
            (self.epoch, self.createdAt, self.files, self.bytes) = (epoch, createdAt, files, bytes)
            self.current = current
        }
    }

    /// A version of the wrap key.
    package struct WrapEpoch: Codable, Sendable {
        package let epoch: Int64
        package let fingerprint: String
        package let createdAt: Int64
        package let inUse, current: Bool
        package init(
            epoch: Int64, fingerprint: String, createdAt: Int64, inUse: Bool, current: Bool
        ) {
            (self.epoch, self.fingerprint, self.createdAt) = (epoch, fingerprint, createdAt)
            (self.inUse, self.current) = (inUse, current)
        }
    }
}

/// The result of `keys.rotate`.
package struct KeyRotationResponse: Codable, Sendable {
    package let epoch, wrapEpoch: Int64
    package init(epoch: Int64, wrapEpoch: Int64) {
        (self.epoch, self.wrapEpoch) = (epoch, wrapEpoch)
    }
}

/// The result of `keys.rotate-cluster`.
package struct ServerKeyRotationResponse: Codable, Sendable {
    package let serverKeyGeneration: Int64
    package let compromise: CompromiseAdvice?
    package init(serverKeyGeneration: Int64, compromise: CompromiseAdvice?) {
        (self.serverKeyGeneration, self.compromise) = (serverKeyGeneration, compromise)
    }
}

/// The consequences of a compromise of the server keys, as sentences for an administrator.
package struct CompromiseAdvice: Codable, Sendable {
    package let done, attackerCanStillRead, youMustReplace: [String]
    package let guide: String
    /// The steps that are incomplete, such as a node that has not confirmed the new keys.
    package var warnings: [String]?
    package init(
        done: [String], attackerCanStillRead: [String], youMustReplace: [String], guide: String
    ) {
        (self.done, self.attackerCanStillRead) = (done, attackerCanStillRead)
        (self.youMustReplace, self.guide) = (youMustReplace, guide)
    }
}

/// The result of `keys.shred-room`. `ApproveResponse` describes the fields.
package struct ShredRoomResponse: Codable, Sendable {
    package let roomID, erasure: String
    package let pendingNodes: [Int64]?
    package var keptFiles, quarantinedFiles: [String]?
    package var nextStep: String?
    package init(roomID: String, erasure: String, pendingNodes: [Int64]?) {
        (self.roomID, self.erasure, self.pendingNodes) = (roomID, erasure, pendingNodes)
    }
}
