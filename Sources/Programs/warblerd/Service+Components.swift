import BackupService
import Blobs
import ChangeFeeds
import ClientAPI
import ClusterService
import Configuration
import Dispatch
import Egress
import Encryption
import GatewayCore
import Glibc
import Homeserver
import KeyFiles
import Logging
import Media
import Monitoring
import MultiRaft
import NodeStorage
import Observability
import Partitions
import Platform
import Primitives
import PushDelivery
import Queries

/// Creates the components of a running node, and registers their metrics.
extension Service {
    func makeReplicator(
        _ view: ClusterView,
        _ disk: DiskReserve
    ) throws -> (BlobReplicator, FileRestorer) {
        let (node, cluster) = (view.node, view.links)
        let mediaDirectory: BlobDirectory
        let thumbnailDirectory: BlobDirectory
        do {
            mediaDirectory = try BlobDirectory(configuration.data.directory + "/media")
            thumbnailDirectory = try BlobDirectory(configuration.data.directory + "/thumbnails")
        } catch { throw StartFailure(.diskIO, "\(error)") }
        let exchange = BlobExchange(
            of: node.number,
            mediaDirectory,
            others: { cluster.reachable.filter(\.isUp).map(\.node) },
            hasSpace: { disk.hasSpaceForCopies },
            send: { cluster.send($0, to: $1) }
        )
        let thumbnails = Thumbnailer(
            in: thumbnailDirectory,
            under: SecretKey(drawnBy: Entropy.bytes),
            protecting: configuration.secretPaths,
            hasSpace: { disk.hasSpaceForCopies }
        )
        SecurityStatus(configuration, thumbnails: thumbnails.status).logWarnings(to: logger)
        let replicator = BlobReplicator(
            node,
            mediaDirectory,
            exchange,
            others: { cluster.reachable },
            fullNodes: { [reports = view.reports] in reports.nodesWithoutSpaceForUploads(disk) },
            broadcast: { cluster.broadcast($0) },
            thumbnails,
            disk,
            configuration.media,
            testing: configuration.testing,
            logger
        )
        let inventory = BlobInventory(
            of: node.number,
            count: { [weak replicator] done in
                if let replicator { replicator.count(done) } else { done(nil) }
            },
            send: { cluster.send($0, to: $1) }
        )
        let source = SnapshotSource(node: node, directory: configuration.data.directory)
        let restorer = FileRestorer(source, replicator, logger)
        cluster.handle(BlobMessage.self) { exchange.take($0, from: $1) }
        cluster.handle(FileProgress.self) { [weak node] in
            node?.updateFileProgress($0.indexes, of: $1)
        }
        cluster.handle(FilesHeld.self) { inventory.take($0, from: $1) }
        view.inventory.withLock { $0 = inventory }
        self.replicator.withLock { $0 = replicator }
        return (replicator, restorer)
    }

    func makeGateway(
        _ node: RocksNode,
        _ feed: ChangeFeed,
        _ pool: WorkerPool
    ) -> Gateway {
        let logger = self.logger
        let interval = UInt64(configuration.testing.presenceIntervalMilliseconds)
        let reading = ReadService(
            node,
            settings: ReadSettings(
                serverName: configuration.server.name,
                timelineNumber: node.timeline.number,
                configuration: configuration,
                caches: CacheBudget(configuration)
            ),
            feed: feed,
            presence: configuration.server.presence
                ? PresenceTracker(node, intervalMilliseconds: interval) : nil,
            // Nothing more may be served from a corrupt state store.
            onCorruption: fatal,
            failed: { error in
                logger.log(
                    .error,
                    "cannot read the state store",
                    [.reason: LogValue("\(error)")]
                )
            }
        )
        return Gateway(
            settings: GatewaySettings(configuration, isBench: mode.isBench),
            node: GatewayNode(node),
            pool: pool,
            reading: reading,
            report: { error, template in
                logger.log(
                    .error,
                    "request failed",
                    [
                        .route: LogValue(template), .reason: LogValue("\(error)"),
                        .request: LogValue(RequestTrace.current.get()?.id.description ?? "-"),
                    ]
                )
            }
        )
    }

    func makePushService(
        _ node: RocksNode,
        _ feed: ChangeFeed,
        _ gateway: Gateway,
        _ leadership: Leadership
    ) -> PushService {
        let pushing = PushService(
            PushService.Settings(configuration),
            readService: gateway.reading,
            feed: feed,
            client: EgressClient(EgressClient.Settings(configuration)),
            leads: { Set(leadership.partitions) },
            isSingleNode: { node.isSingleNode },
            featureLevel: { node.featureLevel },
            isInactive: gateway.isInactive,
            report: { gateway.reportError($0, "push delivery") },
            perform: { action, partition, done in
                gateway.run("push delivery") {
                    done((try? await gateway.perform(action, in: partition)) != nil)
                }
            }
        )
        metrics.counter(.pushRequests) { Double(pushing.requests) }
        metrics.counter(.pushFailures) { Double(pushing.failures) }
        return pushing
    }

    func makeKeyRings(
        _ node: RocksNode,
        _ files: NodeFiles,
        _ cluster: ClusterLinks
    ) -> ClusterKeyRingService {
        let logger = self.logger
        let keyRings = ClusterKeyRingService(
            node,
            files,
            noteRemoval: { try cluster.noteRemoval() }
        ) { error in
            logger.log(
                .error,
                "key erasure is incomplete",
                [.code: LogValue(.keyErasurePending), .reason: LogValue("\(error)")]
            )
        }
        _ = keyRings.thread.addObserver { step in
            switch step {
            case .epochsDropped(let epoch):
                logger.log(
                    .notice,
                    "key erasure completed on this node",
                    [.status: LogValue("deleted the wrap keys of all epochs before \(epoch)")]
                )
            case .keyRingsDestroyed:
                logger.log(
                    .critical,
                    "node removed from the cluster; key rings destroyed",
                    [.code: LogValue(.nodeRemoved)]
                )
                // The other nodes wait for the confirmation. The node then stops after completing
                // requests in flight, because it can no longer decrypt anything.
                DispatchQueue.global().async {
                    cluster.awaitDestructionAck()
                    kill(getpid(), SIGTERM)
                }
            default: break
            }
        }
        return keyRings
    }
}
