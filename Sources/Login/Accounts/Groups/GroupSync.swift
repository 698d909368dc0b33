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
    /// The age at which a plan is replaced, so that a new removal overtakes a long list of joins.
    private static let planMilliseconds: UInt64 = 3_000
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
        if MonotonicTime.now >= nextPlan || batches.isEmpty && hasChanges.withLock({ $0 }) {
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
            try AuditScope.recording(event) { try batch.commit(&plan, accounts.gateway) }
            failedRooms.remove(batch.roomID)
        } catch {
            batches.removeAll { $0.roomID == batch.roomID }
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

    private var plannedBatches: [MembershipBatch] {
        MembershipBatch.split(plan.removals, .revoked)
            + MembershipBatch.split(plan.grants, .granted)
    }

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

/// The steps of a plan that one command commits.
private struct MembershipBatch: Sendable {
    /// The name under which the audit entry counts the steps.
    enum Purpose: String { case revoked, granted }

    let roomID: RoomID
    let purpose: Purpose
    let steps: [(user: UserID, row: LinkedMemberRow?)]

    /// Divides steps into batches. Rooms with few steps come first.
    static func split(_ steps: MembershipPlan.Steps, _ purpose: Purpose) -> [MembershipBatch] {
        steps.sorted { $0.value.count < $1.value.count }.flatMap { room, own in
            own.batches(of: SyncLinkedMembers.stepsMax).map {
                MembershipBatch(roomID: room, purpose: purpose, steps: $0)
            }
        }
    }

    func commit(_ plan: inout MembershipPlan, _ gateway: Gateway) throws {
        let view = gateway.reading.localView()
        let resolved = try steps.map { user, row -> SyncLinkedMembers.Step in
            // Only a join needs the profile and the key.
            let member = row != nil ? try view.account(user)?.member() : nil
            return .init(
                member: member ?? Member(userID: user, keyID: 0, displayName: nil, avatarURL: nil),
                row: row
            )
        }
        let command = SyncLinkedMembers(
            roomID: roomID,
            revision: plan.revisions[roomID] ?? 0,
            steps: resolved
        )
        _ = try gateway.waiting {
            try await gateway.perform(
                .syncLinkedMembers(command),
                in: gateway.node.map.partition(of: command.roomID)
            )
        }
        plan.revisions[roomID] = command.revision + 1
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
