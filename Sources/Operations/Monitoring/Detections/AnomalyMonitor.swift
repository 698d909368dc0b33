package import ClusterService
import Commands
package import Configuration
import Credentials
import Detectors
package import GatewayCore
import HTTPService
import Homeserver
package import Logging
import MatrixModel
import Observability
package import Platform
import Primitives
import Projections
import Queries

/// The service that runs anomaly detection on a node.
///
/// Once per second, it sends the gateway's activity to the other nodes, and passes the activity of
/// all nodes to the detectors. Every node therefore makes the same detections and can throttle
/// without a quorum. The leader of the control partition stores detections and baselines.
///
/// `@unchecked Sendable`: the mutable state is accessed only on the job's queue.
package final class AnomalyMonitor: @unchecked Sendable {
    /// The number of peers' reports that can wait for the detectors. Further reports are dropped.
    private static let reportsMax = 256
    private static let baselinesPerSecond = 50
    /// The interval at which the leader looks for stored baselines while they are switched off. One
    /// search does not suffice, because a deletion fails while its partition has no leader.
    private static let deletionIntervalMilliseconds: UInt64 = 60_000

    private let commands: CommandClient
    private let recorder: ActivityRecorder
    private let roles: RoleDirectory
    private let cluster: ClusterLinks
    private let leadership: Leadership
    private let logger: Logger
    private let isEnabled: Bool
    private let usesBaselines: Bool
    private let reports = Shared<[Activity]>([])
    /// The users who were deactivated since the last tick.
    private let deactivated = Shared<Set<UserID>>([])
    private let isStoringBaselines = Shared(false)
    /// The error of a background write of a baseline or a detection, which fails the next run.
    private let writeFailure = Shared<(any Error)?>(nil)
    private let responder: DetectionResponder
    private var detectors: AnomalyDetectors
    /// The encoded baselines that wait to be stored. An empty value deletes the baseline.
    private var unsaved: [UserID: [UInt8]] = [:]
    private var nextDeletion = WallTime.zero

    package init(
        _ gateway: Gateway,
        _ cluster: ClusterLinks,
        _ leadership: Leadership,
        _ configuration: Configuration,
        _ logger: Logger
    ) {
        commands = gateway.commands
        recorder = gateway.activity
        roles = RoleDirectory(gateway)
        self.cluster = cluster
        self.leadership = leadership
        self.logger = logger
        let responses = configuration.detection.responses
        isEnabled = !responses.isEmpty
        usesBaselines =
            configuration.detection.userBaselines
            && responses.keys.contains { [.bulkReading, .spam, .privilegedAction].contains($0) }
        responder = DetectionResponder(gateway, responses, logger, writeFailure: writeFailure)
        var settings = AnomalyDetectors.Settings()
        settings.usesBaselines = usesBaselines
        settings.dayMilliseconds = UInt64(configuration.testing.detectionDaySeconds) * 1_000
        settings.volumeScale = Double(configuration.testing.detectionVolumePercent) / 100
        detectors = AnomalyDetectors(settings)
        if isEnabled { Self.recordLogins(of: gateway) }
    }

    private static func recordLogins(of gateway: Gateway) {
        let hasher = NetworkHasher(key: gateway.node.permanentKey)
        gateway.onLogin { [recorder = gateway.activity] attempt in
            switch attempt.outcome {
            case .succeeded, .wrongPassword, .wrongSecondFactor: break
            // A denied login had the right credentials, and a token is too long to guess. An
            // attacker can exhaust a limit, so its refusals are no evidence against the caller.
            case .denied, .wrongToken, .rateLimited: return
            }
            guard let name = attempt.claimedUser else { return }
            let login = Activity.Login(
                userID: attempt.user,
                nameHash: UInt32(truncatingIfNeeded: hasher.name(of: name.raw)),
                network: attempt.address.site,
                succeeded: attempt.outcome == .succeeded
            )
            recorder.record(login)
        }
    }

    /// Starts the service and returns its job. If every kind of detection is off, it only deletes old data.
    package func start() -> [Job] {
        if isEnabled {
            recorder.enable()
            // The role changes that the node applied while it started may be old.
            _ = roles.takePromotions()
            cluster.handle(PeerActivity.self) { [reports] report, _ in
                reports.withLock { if $0.count < Self.reportsMax { $0.append(report.activity) } }
            }
            commands.reading.whenDeactivated { [deactivated] user in
                deactivated.withLock { _ = $0.insert(user) }
            }
        }
        return [Job("detection", every: .seconds(1), work: tick)]
    }

    private func tick(_ run: JobRun) {
        let now = commands.time
        let isLeader = leadership.leads(.control)
        let found = isEnabled ? detect(at: now, isLeader: isLeader) : []
        run.attempt {
            try responder.readStoredDetections(at: now)
            if isLeader, !usesBaselines, unsaved.isEmpty, now >= nextDeletion {
                nextDeletion = now.adding(milliseconds: Self.deletionIntervalMilliseconds)
                for user in try commands.reading.localView().usersWithBaseline() {
                    unsaved[user] = []
                }
            }
        }
        responder.respond(to: found, at: now, isLeader: isLeader)
        storeBaselines()
        if let error = writeFailure.withLock({ $0.take() }) { run.fail(with: error) }
    }

    private func detect(at now: WallTime, isLeader: Bool) -> [Detection] {
        let own = recorder.take()
        if !own.isEmpty {
            for peer in cluster.reachable where peer.isUp {
                cluster.send(PeerActivity(own), to: peer.node)
            }
        }
        let learned = detectors.advance(to: now)
        if isLeader { unsaved.merge(learned.mapValues { $0.withVersion() }) { $1 } }
        let activities = reports.withLock { exchange(&$0, with: []) } + [own]
        // The promotions are taken last, so that they include those that preceded the activity.
        for (user, role) in roles.takePromotions() {
            detectors.noteRoleChange(of: user, to: role.name, at: now, stored: storedBaseline)
        }
        var found: [Detection] = []
        for activity in activities {
            found += detectors.observe(activity, at: now, stored: storedBaseline)
        }
        detectors.forget(deactivated.withLock { exchange(&$0, with: []) })
        return found
    }

    /// Returns a user's stored baseline. An unreadable baseline is learned again.
    private func storedBaseline(of user: UserID) -> Baseline? {
        let bytes = try? commands.reading.localView().account(user)?
            .item({ $0.baseline(user) }, boundTo: .baseline(user))
        return bytes.flatMap { try? Baseline(versioned: $0[...]) }
    }

    /// Stores the next few baselines. A failed write is not repeated, because the next day's
    /// baseline includes it.
    private func storeBaselines() {
        guard !unsaved.isEmpty, !isStoringBaselines.withLock({ exchange(&$0, with: true) }) else {
            return
        }
        let batch = unsaved.prefix(Self.baselinesPerSecond).map {
            SetBaseline(userID: $0.key, content: $0.value)
        }
        for command in batch { unsaved[command.userID] = nil }
        commands.run("baselines") { [commands, isStoringBaselines, writeFailure] in
            await withDiscardingTaskGroup { group in
                for command in batch where commands.reading.isReachable(command.userID) {
                    let partition = commands.node.partition(of: command.userID)
                    group.addTask {
                        do {
                            _ = try await commands.perform(.setBaseline(command), in: partition)
                        } catch { writeFailure.withLock { $0 = error } }
                    }
                }
            }
            isStoringBaselines.withLock { $0 = false }
        }
    }
}

extension Configuration.Detection {
    /// The response to each kind of detection that is not off.
    fileprivate var responses: [DetectionKind: DetectionResponse] {
        var responses: [DetectionKind: DetectionResponse] = [:]
        for kind in DetectionKind.allCases {
            let name =
                switch kind {
                case .passwordGuessing: passwordGuessing.rawValue
                case .passwordSpraying: passwordSpraying.rawValue
                case .sharedSession: sharedSession.rawValue
                case .bulkReading: bulkReading.rawValue
                case .spam: spam.rawValue
                case .privilegedAction: privilegedAction.rawValue
                }
            responses[kind] = DetectionResponse.allCases.first { $0.name == name }
        }
        return responses
    }
}
