import AuditLog
import Commands
import GatewayCore
import Homeserver
package import Logging
import MatrixModel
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

    private let accounts: AccountService
    private let leadership: Leadership
    private let logger: Logger
    private let hasChanges = Shared(true)
    /// The users whom the plan covers, so that their profile changes cause no new plan.
    private let plannedUsers = Shared<Set<UserID>>([])
    private var plan = MembershipPlan()
    private var batches: ArraySlice<MembershipBatch> = []
    private var nextPlan = MonotonicTime.zero
    /// The rooms whose last batch failed. They come last, so that they cannot block other rooms.
    private var failedRooms: Set<RoomID> = []

    package init(_ accounts: AccountService, _ leadership: Leadership, _ logger: Logger) {
        self.accounts = accounts
        self.leadership = leadership
        self.logger = logger
        accounts.gateway.reading.whenGroupsChange { [hasChanges, plannedUsers] user in
            if let user, plannedUsers.withLock({ $0.contains(user) }) { return }
            hasChanges.withLock { $0 = true }
        }
    }

    /// The job that adds and removes members.
    package var job: Job {
        let leads: @Sendable () -> Bool = { [leadership] in leadership.leads(.control) }
        return Job("groups", every: .seconds(1), on: .leader(leads), work: step)
    }

    private func step(_ run: JobRun) throws {
        // A new plan could mistake the last part of a hold for a small removal.
        let isDue = MonotonicTime.now >= nextPlan && batches.first?.purpose != .held
        if isDue || batches.isEmpty && hasChanges.withLock({ $0 }) {
            try makePlan()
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
            guard (error as? MatrixError) != .changedMeanwhile else { return }
            failedRooms.insert(batch.roomID)
            throw error
        }
    }

    private func makePlan() throws {
        plannedUsers.withLock { $0 = [] }
        hasChanges.withLock { $0 = false }
        // After an error, the next run plans again.
        (batches, nextPlan) = ([], .zero)
        let gateway = accounts.gateway
        let wasHolding = !plan.newlyHeld.isEmpty
        plan =
            try gateway.reading.hasLinkedRooms()
            ? GroupAdministration(gateway).membershipPlan() : MembershipPlan()
        plannedUsers.withLock { $0 = plan.activeUsers }
        var all = MembershipBatch.split(plan.newlyHeld, .held)
        all += MembershipBatch.split(plan.removals, .revoked)
        all += MembershipBatch.split(plan.grants, .granted)
        failedRooms.formIntersection(all.map(\.roomID))
        batches += all.filter { !failedRooms.contains($0.roomID) }
        batches += all.filter { failedRooms.contains($0.roomID) }
        nextPlan = MonotonicTime.now.adding(
            milliseconds: all.isEmpty ? Self.idleMilliseconds : Self.planMilliseconds
        )
        guard !plan.newlyHeld.isEmpty, !wasHolding else { return }
        let status = LogValue("\(plan.heldUsers.count) users; run `warbler group confirm`")
        logger.log(.warning, "removals from rooms are waiting for confirmation", [.status: status])
        for owner in gateway.owners {
            accounts.notify(owner, .removalsHeld, about: "warbler group confirm")
        }
    }
}

/// The steps of a plan that one command commits.
private struct MembershipBatch: Sendable {
    /// The name under which the audit entry counts the steps.
    enum Purpose: String { case held, confirmed, revoked, granted }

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
            let member = row?.removal == .notHeld ? try view.account(user)?.member() : nil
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

/// The operations on plans. They block, so do not call them on a request thread.
extension GroupAdministration {
    private static let conflictsMax = 20

    /// Returns the current difference between the groups and their rooms.
    package func membershipPlan() throws -> MembershipPlan {
        let planner = try gateway.waiting {
            try await gateway.reading.membershipPlanner()
        }
        return try planner()
    }

    /// Lets the membership job carry out the held removals.
    ///
    /// - Parameter limit: The number of users that the administrator has reviewed.
    package func confirmRemovals(ofAtMost limit: Int) throws {
        for _ in 0..<Self.conflictsMax {
            var plan = try membershipPlan()
            guard plan.heldUsers.count <= limit else {
                throw MatrixError.invalidParam(
                    "\(plan.heldUsers.count) users are now waiting for removal. Review them again."
                )
            }
            var confirmed = plan.held
            for (room, steps) in plan.held {
                for index in steps.indices { confirmed[room]?[index].row?.removal = .confirmed }
            }
            var conflicts: Set<RoomID> = []
            for batch in MembershipBatch.split(confirmed, .confirmed)
            where !conflicts.contains(batch.roomID) {
                do {
                    try batch.commit(&plan, gateway)
                } catch let error as MatrixError where error == .changedMeanwhile {
                    conflicts.insert(batch.roomID)
                }
            }
            if conflicts.isEmpty { return }
        }
        throw MatrixError.unavailable("The rooms are still changing. Confirm the removals again.")
    }
}
