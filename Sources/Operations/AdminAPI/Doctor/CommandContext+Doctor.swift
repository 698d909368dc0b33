import Accounts
import AdminProtocol
import BackupFormat
import BackupService
import ClusterService
import Configuration
import Doctor
import Egress
import GatewayCore
import HTTPService
import Homeserver
import KeyFiles
import MatrixModel
import MultiRaft
import NodeStorage
import Primitives
import Queries

/// The `doctor` command. It reads only this node's memory, its replicas and a few small files, so
/// it needs no quorum and never waits for a peer or a backup target.
extension CommandContext {
    func doctor() -> DoctorResponse {
        var snapshot = DoctorSnapshot(
            configuration: .success(dispatcher.configuration.applying(storedPolicies)),
            next: collect("the configuration") { try nextConfiguration() },
            nodeState: "The node has not finished starting."
        )
        snapshot.process = DoctorSnapshot.ownProcess()
        snapshot.nodeProblems = .success(nodeProblems)
        if let view = try? view {
            snapshot.cluster = collect("the cluster status") { try Self.cluster(seenBy: view) }
        }
        if let ready {
            snapshot.accounts = collect("the accounts") { try ready.administratorCounts(for: role) }
            snapshot.backups = collect("the backup targets") { try ready.backupSummaries() }
            snapshot.mediaStore = collect("the media store") { try ready.mediaStoreStatus() }
            snapshot.failingIntegrations = collect("the integrations") {
                guard let all = ready.gateway.integrations.readable else {
                    throw NotRun.skipped("The integrations are unreadable.")
                }
                let local = ready.gateway.reading.localView()
                return try all.filter { try local.hasDeliveryProblem($0.row.account) }.count
            }
            snapshot.smtpProblem =
                switch ready.gateway.settings.smtp?.serverState {
                case .success?: .success(nil)
                case .failure(let failure)?: .success(failure.description)
                case nil: .failure(.notApplicable("The node has sent no email since its start."))
                }
            snapshot.servedCertificate = ready.nodeStatus.server.certificateDates.map {
                DoctorSnapshot.Validity(beginSeconds: $0.begin, endSeconds: $0.end)
            }
        }
        return DoctorCheck.report(on: snapshot)
    }

    /// Returns a value, or a reason without the text of the error, which could name an account.
    private func collect<Value>(_ what: String, _ read: () throws -> Value) -> Collected<Value> {
        Result { try read() }.mapError { _ in
            .skipped("Cannot read \(what). Run `warbler status` for details.")
        }
    }

    private func nextConfiguration() throws -> Result<Configuration, ConfigurationErrors> {
        do {
            return .success(try dispatcher.reread().applying(storedPolicies))
        } catch let errors as ConfigurationErrors {
            return .failure(errors)
        }
    }

    private var nodeProblems: [String] {
        let health = dispatcher.health
        // A missing quorum has its own check.
        var problems = health.report.reasons.filter { $0 != Health.Reason.noQuorum.rawValue }.map {
            "The node is not ready (\($0))."
        }
        let faults = health.faults.count
        if faults > 0 {
            problems.append("Partitions that are unavailable on this node: \(faults).")
        }
        if health.report.splitBrain == true { problems.append("The node reports a split brain.") }
        return problems
    }

    private static func cluster(seenBy view: ClusterView) throws -> DoctorSnapshot.Cluster {
        let health = try view.health()
        let settings = view.links.compareSettings()
        var cluster = DoctorSnapshot.Cluster()
        cluster.ownName = health.nodes.first(where: \.isOwn)?.name
        cluster.nodeCount = health.nodes.count
        cluster.downNodes = health.nodes.filter { !$0.isUp }.map(\.name)
        cluster.clockOffsets = health.nodes.filter(\.isUp).map {
            ($0.name, $0.clockOffsetMilliseconds)
        }
        cluster.hasQuorum = health.hasQuorum
        cluster.failureTolerance = health.failureTolerance
        // Each line begins with the name of the setting. The values can contain user names.
        let names = settings.differences.map { String($0.prefix { $0 != " " }) }
        cluster.differingSettings = Set(names).sorted()
        cluster.nodesWithoutSettings = settings.unreported
        return cluster
    }
}

extension AdminCommands {
    fileprivate func administratorCounts(for role: Role) throws -> DoctorSnapshot.Accounts {
        let view = gateway.reading.localView()
        var counts = DoctorSnapshot.Accounts()
        for user in gateway.privilegedUsers {
            guard let account = try view.account(user), !account.isDeactivated else { continue }
            counts.privileged += 1
            let factors = try account.factors()
            // An OIDC provider may verify the second factor of a user who has no password here.
            let usesOIDC = factors.identities.contains { $0.provider != ExternalIdentity.directory }
            if !factors.requiresSecondFactor, try !usesOIDC || account.hasPassword {
                counts.privilegedWithoutMFA += 1
            }
            if gateway.role(of: user) == .owner, account.locks.isEmpty, !account.isSuspended {
                counts.activeOwners += 1
            }
        }
        counts.external = try view.listedAccounts().count {
            $0.kind.isExternal && !$0.isDeactivated
        }
        let users = try roles(nil).usersWithoutApprover()
        counts.withoutApprover = users.count
        if role.has(.readAccess) { counts.namesWithoutApprover = users.map(\.raw) }
        return counts
    }

    fileprivate func backupSummaries() throws -> [DoctorSnapshot.Backup] {
        // A first backup may take hours.
        let lagging = shipper.progress.filter {
            $0.restorableUntil > .zero && $0.lagNanoseconds / 1_000_000_000 >= Self.lagSecondsMax
        }.map(\.target)
        return try backupPlans().map { target, plan in
            let drills = try self.drills(of: target, plan)
            var backup = DoctorSnapshot.Backup(target: target)
            backup.isStalled = shipper.failure(of: target) != nil || lagging.contains(target)
            let status = row(target, plan, lastConfirmed(plan), DrillStatus())
            if status.restorableUntil != nil, status.lagSeconds ?? 0 >= Self.lagSecondsMax {
                backup.isStalled = true
            }
            backup.missingProtection = shipper.protection.problem(of: target)
            backup.hasBeenDrilled = drills.last != nil
            backup.hasDrillProblem = !drills.errorMessage.isEmpty
            backup.recoveryKeyTestedAt = drills.withRecoveryKey.flatMap {
                $0.succeeded ? $0.beganAt : nil
            }
            return backup
        }
    }
}
