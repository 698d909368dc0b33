import DataRemoval
import GatewayCore
import Homeserver
package import Logging
import MatrixModel
import Observability
package import Platform
import Primitives
import Queries

/// A service that completes interrupted and deferred erasures, and reminds administrators once a
/// day of users' erasure requests. It is active on the leader of the control partition.
///
/// `@unchecked Sendable`: the mutable state is accessed only on the job's queue.
package final class ApprovalMonitor: @unchecked Sendable {
    private let roles: RoleAdministration
    private let leadership: Leadership
    private let logger: Logger
    private var hasReportedPause = false
    private var nextReminder = WallTime.zero
    /// The erasures that were in progress at the previous check. Newer erasures are left to the
    /// node that started them.
    private var seen: Set<ByteString> = []
    /// The held room that each deferred erasure waits for, by request ID.
    private var deferredBy: [ByteString: RoomID] = [:]

    package init(_ accounts: AccountService, _ leadership: Leadership, _ logger: Logger) {
        roles = RoleAdministration(accounts, by: nil)
        self.leadership = leadership
        self.logger = logger
    }

    /// The job that checks the pending approvals.
    package var job: Job {
        let leads: @Sendable () -> Bool = { [leadership] in
            leadership.leads(.control)
        }
        return Job("approvals", every: .seconds(5), on: .leader(leads), work: check)
    }

    private func check(_ run: JobRun) throws {
        let rows = try roles.gateway.reading.localAccess().approvals()
        let all = rows.map { PendingApproval(id: $0.id, row: $0.row) }
        let erasing = all.filter(\.row.isErasing)
        for pending in erasing where seen.contains(ByteString(pending.id)) {
            run.attempt { try resume(pending.id) }
        }
        seen = Set(erasing.map { ByteString($0.id) })
        try remind(of: all)
    }

    private func resume(_ id: String) throws {
        if let room = deferredBy[ByteString(id)],
            (try? roles.gateway.reading.isHeldLocally(room)) == true
        {
            return
        }
        deferredBy[ByteString(id)] = nil
        do {
            // The local replica may still list an erasure that was withdrawn.
            let isPostponed = try roles.gateway.waiting { [roles] () -> Bool in
                guard let pending = try await roles.approvals().first(where: { $0.id == id })
                else { return false }
                // A point-in-time restore can undo the membership for which a hold deferred it.
                // Any restore can lose the hold itself, and refuses clients until it is repeated.
                let reading = roles.gateway.reading
                if try await reading.latestRetention().isPaused {
                    if try await reading.latestIPRules().deniesAll { return true }
                    if try await !reading.legalHolds().holds.isEmpty { return true }
                }
                try await roles.resume(pending)
                return false
            }
            if isPostponed, !hasReportedPause {
                hasReportedPause = true
                logger.log(.warning, "erasure waits for `warbler retention resume`", [:])
            }
        } catch let deferred as ErasureDeferred {
            deferredBy[ByteString(id)] = deferred.roomID
        }
    }

    private func remind(of all: [PendingApproval]) throws {
        let now = roles.gateway.time
        let overdue = all.filter {
            $0.row.purpose == .selfErasure && !$0.row.isApproved && $0.row.dueAt <= now
        }
        guard now >= nextReminder, !overdue.isEmpty else { return }
        logger.log(
            .warning,
            "erasure requests are waiting for approval",
            [.status: LogValue("\(overdue.count) older than a day; run `warbler approval list`")]
        )
        try roles.gateway.waiting { [roles] in
            for pending in overdue { try await roles.notifyApprovers(of: pending) }
        }
        nextReminder = now.adding(milliseconds: ApprovalRow.waitMilliseconds)
    }
}
