import Homeserver
import MatrixModel
import MultiRaft
import Partitions
import Primitives
import Projections
import Queries

/// The state of the workload of groups.
struct GroupWorkload {
    /// The views for one plan, taken after the same read barriers as in the membership job.
    struct Views: Sendable {
        let rooms: ReadView
        let groups: GroupView
    }

    var random: RandomStreams
    var checker = GroupChecker()
    var isFinalizing = false
    let views = Shared<[Views]>([])
    /// The planned commands that are not yet submitted. They can overtake each other.
    var planned: [(Command.Action, PartitionID)] = []
}

/// The workload of groups, room administration, email and policies. Its commands are not
/// retried, and they begin before the upgrade from the previous release is finalized.
extension Simulation {
    /// Lets any node make a change and run the membership job, as a deposed leader would.
    func runGroups() throws {
        let pause = groups.random.within(Span.milliseconds(20)...Span.milliseconds(200))
        events.add(.groups, at: now + pause)
        if !groups.isFinalizing, now >= faultPhaseEnd / 4 {
            groups.isFinalizing = true
            enqueue(.featureLevel(SetFeatureLevel(level: .latest, confirmedBy: nodes.map(\.id))))
        }
        let number = groups.random.one(of: present)
        guard let process = nodes[number].process, let service = process.readPath?.service,
            nodes[number].pausedUntil <= now, process.node.view().withheld.isEmpty
        else { return }
        for views in groups.views.change({ exchange(&$0, with: []) }) { plan(from: views) }
        var actions = isHealed ? [] : try anyChanges(known: service.localView())
        if !isHealed { actions += anyEmailChanges(known: service.localView()) }
        for action in exchange(&groups.planned, with: []) {
            if groups.random.happens(.perMille(400)) {
                actions.append(action)
            } else {
                groups.planned.append(action)
            }
        }
        for (action, partition) in actions {
            let command = Command(
                id: process.node.mintCommandID(),
                resultLifetime: Command.generatedIDLifetime,
                action: action
            )
            process.node.submit(command, to: partition) { _ in }
        }
        if groups.random.happens(.perMille(300)), !isHealed || groups.checker.problem != nil {
            requestViews(from: service)
        }
        wake(number)
    }

    private func requestViews(from service: ReadService) {
        service.latest(GroupChecker.rooms, .confirmedIfReachable) { [views = groups.views] result in
            guard case .success(let rooms) = result else { return }
            service.latest(GroupChecker.users) { accounts in
                service.catchUp(.control) { isCurrent in
                    guard isCurrent, case .success = accounts else { return }
                    let new = GroupWorkload.Views(rooms: rooms, groups: service.localGroups())
                    views.change { $0.append(new) }
                }
            }
        }
    }

    private func plan(from views: GroupWorkload.Views) {
        // A plan fails while a partition or a key is unavailable. A lasting error prevents the
        // convergence of the run.
        guard let plan = try? MembershipPlan(rooms: views.rooms, groups: views.groups) else {
            return
        }
        var screening = plan.screening
        if groups.random.happens(.perMille(200)) {
            screening += ScreenRemovals.commands(
                Removals(.rooms, .confirmed, plan.heldUsers.sorted())
            )
        }
        groups.planned += screening.map { ($0, PartitionID.control) }
        for batch in plan.batches(AccountDirectory(map)) {
            guard let command = try? batch.command(of: plan, views.groups.view) else { return }
            groups.planned.append((.syncLinkedMembers(command), map.partition(of: batch.roomID)))
        }
    }

    /// Returns a random change, or the commands that create the missing accounts or a missing room.
    private func anyChanges(known view: ReadView) throws -> [(Command.Action, PartitionID)] {
        let (user, room) = (
            groups.random.one(of: GroupChecker.users), groups.random.one(of: GroupChecker.rooms)
        )
        guard let owner = try? view.account(GroupChecker.owner)?.member(),
            let member = try? view.account(user)?.member()
        else {
            return [GroupChecker.owner, user].map {
                let account = CreateAccount(
                    userID: $0,
                    passwordHash: "",
                    isAdministrator: false,
                    device: nil
                )
                return (.createAccount(account), self.partition(of: $0))
            }
        }
        let (home, partition) = (self.partition(of: user), map.partition(of: room))
        guard try view.room(room) != nil else {
            var creation = Population.creation(of: room, by: owner)
            let levels = Array(#"{"users":{"\#(owner.userID)":200}}"#.utf8)
            creation.events.append(
                EventIntent(type: "m.room.power_levels", stateKey: "", content: levels)
            )
            return [(.createRoom(creation), partition)]
        }
        func event(_ membership: String, by sender: Member) -> SendEvent {
            SendEvent(
                roomID: room,
                sender: sender.userID,
                senderKeyID: sender.keyID,
                deviceID: nil,
                transactionID: nil,
                draft: EventIntent(
                    type: "m.room.member",
                    stateKey: ByteString(user),
                    content: Array(#"{"membership":"\#(membership)"}"#.utf8)
                )
            )
        }
        switch groups.random.below(16) as Int {
        case 0: return [(.sendEvent(event("ban", by: owner)), partition)]
        case 1, 2: return [(.sendEvent(event("leave", by: owner)), partition)]
        case 3, 4:
            let changes: [AdministerRoom.Change] = [
                .add([member]), .remove([user]), .appoint(member),
            ]
            return [
                (
                    .administerRoom(AdministerRoom(groups.random.one(of: changes), in: room)),
                    partition
                )
            ]
        case 5:
            let email = SetEmail(of: user, to: EmailAddress("\(now)@sim.example"))
            let record = SetSCIMUser(
                of: user,
                replacing: groups.random.within(0...1),
                state: .present,
                attributes: Array(#"{"externalId":"\#(now)"}"#.utf8)
            )
            let link = ExpiringName([1], until: WallTime(milliseconds: 1 << 60))
            let reset = ResetPassword(userID: user, passwordHash: "$r$", linkHash: link.name)
            return [
                (.recordCredential(RecordCredential(.resetLink, of: user, hash: link)), home),
                (.resetPassword(reset), home), (.setEmail(email), home),
                (
                    .setEmailDigest(
                        .init(of: user, from: .init(), to: .init(coveredUntil: link.expiresAt))
                    ), home
                ),
                (.setSCIMUser(record), home),
            ]
        case 6:
            let row = PolicyRow("branding.name", isSecurity: false, values: ["\(now)"])
            return [(.setPolicy(SetPolicy(row, replacing: nil)), .control)]
        case 7, 8:
            let kinds: [AccountKind] = [
                .staff, .staff, .other, .external(until: MachineClock.firstDate),
            ]
            let change = AccountKindSet(userID: user, kind: groups.random.one(of: kinds))
            return [(.setAccountKind(SetAccountKind(change)), home)]
        case _ where room == GroupChecker.childRoom:
            let join = AdmitMember(event("join", by: member), on: .groupOf(GroupChecker.plainRoom))
            return [(.admitMember(join), partition)]
        default: return [(.changeGroups(ChangeGroups(anyGroupChanges(user, room))), .control)]
        }
    }

    private func anyGroupChanges(_ user: UserID, _ room: RoomID) -> [GroupChanged] {
        let name = groups.random.one(of: ["sales", "support"])
        let id = UserGroupID(trusted: name)
        let creation = GroupChanged.group(UserGroupRow(id: id, name: name))
        let adds = groups.random.happens(.perMille(700))
        switch groups.random.below(40) as Int {
        case 0: return [.deletion(id)]
        case 1...10:
            let row = GroupLinkRow(
                powerLevel: groups.random.one(of: [0, 50]),
                adopts: room == GroupChecker.adoptingRoom,
                opensPrivateRoom: true
            )
            let linked = groups.random.one(of: [id, id, UserGroupRow.allStaff.id])
            return [creation, .link(linked, room, adds ? row : nil)]
        default: return [creation, .member(id, user, isMember: adds)]
        }
    }
}
