import AuditLog
import Commands
import GatewayCore
import Homeserver
package import Logging
package import MatrixModel
import Observability
package import Platform
import Primitives
import Projections
package import Queries

/// The membership job, which makes the members of linked rooms match their groups. It is active on
/// the leader of the control partition, and each run commits at most one batch.
///
/// `@unchecked Sendable`: the mutable state is accessed only on the job's queue.
package final class GroupSync: @unchecked Sendable {
    /// The pause for each changed member, which leaves the node's capacity to the users.
    private static let pausePerStep = Duration.microseconds(600)
    /// The age at which an outdated plan is replaced, so that a removal overtakes many joins.
    private static let planMilliseconds: UInt64 = 2_000
    /// The time between plans without a reported change.
    private static let idleMilliseconds: UInt64 = 60_000
    /// The pause after a partial plan, as a multiple of its duration. Any member can cause one.
    private static let partialPlanPauseFactor: UInt64 = 10

    private let accounts: AccountService
    private let leadership: Leadership
    private let logger: Logger
    private let hasChanges = Shared(true)
    /// The users whom the plan covers, so that their profile changes cause no new plan.
    private let plannedUsers = Shared<Set<UserID>>([])
    private var plan = MembershipPlan()
    private var batches: ArraySlice<MembershipBatch> = []
    private var nextPlan = MonotonicTime.zero
    /// The rooms that users have left or changed. Only these rooms need a new plan.
    private let changedRooms = Shared<Set<RoomID>>([])
    private var nextPartialPlan = MonotonicTime.zero
    private var wasHolding = false
    /// The rooms whose last batch failed. They come last, so that they cannot block other rooms.
    private var failedRooms: Set<RoomID> = []

    package init(_ accounts: AccountService, _ leadership: Leadership, _ logger: Logger) {
        self.accounts = accounts
        self.leadership = leadership
        self.logger = logger
        accounts.gateway.reading.whenGroupsChange {
            [hasChanges, plannedUsers, changedRooms] change in
            switch change {
            case .profile(let user) where plannedUsers.withLock({ $0.contains(user) }): break
            case .linkedRoom(let room): changedRooms.withLock { _ = $0.insert(room) }
            default: hasChanges.withLock { $0 = true }
            }
        }
    }

    /// The job that adds and removes members.
    package var job: Job {
        let leads: @Sendable () -> Bool = { [leadership] in leadership.leads(.control) }
        return Job("groups", every: .seconds(1), on: .leader(leads), work: step)
    }

    private func step(_ run: JobRun) throws {
        let (isDue, isOutdated) = (MonotonicTime.now >= nextPlan, hasChanges.withLock { $0 })
        // A plan reads every membership, so an unfinished one is replaced only after a change.
        if batches.isEmpty ? isDue || isOutdated : isDue && isOutdated {
            try makePlan()
        } else if batches.isEmpty, MonotonicTime.now >= nextPartialPlan {
            try planChangedRooms()
        }
        guard let batch = batches.popFirst() else {
            if !failedRooms.isEmpty { run.failWithoutLogging() }
            return
        }
        if !batches.isEmpty { run.runAgain(after: Self.pausePerStep * batch.steps.count) }
        let count = AuditDetail(batch.purpose.rawValue, "\(batch.steps.count)")
        let event = AuditEvent("group.sync", subject: batch.roomID, details: [count])
        do {
            try AuditScope.recording(event) { try commit(batch) }
            failedRooms.remove(batch.roomID)
        } catch {
            batches.removeAll { $0.roomID == batch.roomID }
            if !batches.isEmpty { hasChanges.withLock { $0 = true } }
            nextPlan = min(nextPlan, MonotonicTime.now.adding(milliseconds: Self.planMilliseconds))
            guard (error as? MatrixError) != .changedMeanwhile else { return }
            failedRooms.insert(batch.roomID)
            throw error
        }
    }

    private func makePlan() throws {
        plannedUsers.withLock { $0 = [] }
        hasChanges.withLock { $0 = false }
        changedRooms.withLock { $0 = [] }
        // After an error, the next run plans again.
        (batches, nextPlan) = ([], .zero)
        let gateway = accounts.gateway
        try gateway.waiting { try await RemovalGuard(gateway).sweep() }
        plan =
            try gateway.reading.hasLinkedRooms()
            ? GroupAdministration(gateway).membershipPlan() : MembershipPlan()
        if !plan.screening.isEmpty {
            try gateway.waiting { [plan] in try await RemovalGuard(gateway).submit(plan.screening) }
            plan = try GroupAdministration(gateway).membershipPlan()
        }
        plannedUsers.withLock { $0 = plan.activeUsers }
        let all = plannedBatches
        failedRooms.formIntersection(all.map(\.roomID))
        batches += all.filter { !failedRooms.contains($0.roomID) }
        batches += all.filter { failedRooms.contains($0.roomID) }
        nextPlan = MonotonicTime.now.adding(
            milliseconds: all.isEmpty ? Self.idleMilliseconds : Self.planMilliseconds
        )
        try reportHold()
    }

    private func commit(_ batch: MembershipBatch) throws {
        let gateway = accounts.gateway
        let command = try batch.command(of: plan, gateway.reading.localView())
        let partition = gateway.node.map.partition(of: batch.roomID)
        _ = try gateway.waiting {
            try await gateway.perform(.syncLinkedMembers(command), in: partition)
        }
        plan.revisions[batch.roomID] = command.revision + 1
    }

    private var plannedBatches: [MembershipBatch] { plan.batches(accounts.gateway.node.directory) }

    private func planChangedRooms() throws {
        let rooms = changedRooms.withLock { rooms in
            defer { rooms = [] }
            return rooms
        }
        guard !rooms.isEmpty else { return }
        let (start, due) = (MonotonicTime.now, nextPlan)
        // After an error, the next run plans all rooms.
        nextPlan = .zero
        plan = try GroupAdministration(accounts.gateway).membershipPlan(only: rooms)
        (batches, nextPlan) = (plannedBatches[...], plan.needsFullPlan ? MonotonicTime.zero : due)
        let pause = MonotonicTime.now.milliseconds(since: start) * Self.partialPlanPauseFactor
        nextPartialPlan = start.adding(milliseconds: pause)
    }

    private func reportHold() throws {
        let gateway = accounts.gateway
        let count = try gateway.reading.localGroups().control.heldUserCount()
        defer { wasHolding = count > 0 }
        guard count > 0, !wasHolding else { return }
        let status = LogValue("\(count) users; run `warbler group confirm`")
        logger.log(.warning, "removals are waiting for confirmation", [.status: status])
        for owner in gateway.owners {
            accounts.notify(owner, .removalsHeld, about: "warbler group confirm")
        }
    }
}

extension GroupAdministration {
    /// Returns the current difference between the groups and their rooms. It blocks.
    package func membershipPlan(only: Set<RoomID>? = nil) throws -> MembershipPlan {
        let planner = try gateway.waiting {
            try await gateway.reading.membershipPlanner(only: only)
        }
        return try planner()
    }
}
