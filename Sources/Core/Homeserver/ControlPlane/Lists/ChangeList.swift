package import AuditLog
import MatrixModel
package import Primitives

/// As what, and from where, somebody gives a command from afar.
package struct Origin: Sendable, Hashable {
    package var role: Role
    package var address: IPNetwork

    package init(_ role: Role, from address: IPNetwork) {
        self.role = role
        self.address = address
    }

    fileprivate func passes(_ lists: AccessLists, now: WallTime) -> Bool {
        lists.refusing(address, as: role, at: .admin, now: now) == nil
    }

    fileprivate func encode(into writer: inout ByteWriter) {
        writer.u8(role.rawValue)
        address.encode(into: &writer)
    }

    fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
        role = try Role(from: &reader)
        address = try IPNetwork(from: &reader)
    }
}

/// Changes one list: for good, or on trial where its author would be locked out. That is judged here, so that two
/// changes at once cannot do together what neither may.
package struct ChangeList: CommandPayload {
    /// In one list, allowed and denied together.
    package static let networksMax = 20_000
    /// The answer where it is on trial.
    package static let onTrial = CommandAnswer.text("trial")

    package enum Edit: UInt8, CaseIterable, Sendable {
        case allow = 1
        case deny = 2
        /// From the denied; or, what is not among them, from the allowed.
        case remove = 3
        /// The list is no more.
        case clear = 4
    }

    package var scope: ListScope
    package var edit: Edit
    package var networks: Networks
    /// Nil on the machine, which no list shuts out.
    package var author: Origin?

    package init(_ scope: ListScope, _ edit: Edit, _ networks: Networks, by author: Origin?) {
        self.scope = scope
        self.edit = edit
        self.networks = networks
        self.author = author
    }

    package static var kind: UInt8 { 150 }

    package func encode(into writer: inout ByteWriter) {
        scope.encode(into: &writer)
        writer.u8(edit.rawValue)
        networks.encode(into: &writer)
        writer.bool(author != nil)
        author?.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        scope = try ListScope(from: &reader)
        guard let edit = Edit(rawValue: try reader.u8()) else {
            throw .invalid("unknown IP rule operation")
        }
        self.edit = edit
        networks = try Networks(from: &reader)
        author = try reader.bool() ? try Origin(from: &reader) : nil
    }

    package var scopes: [ByteString] { ["lists"] }
    /// It may be what keeps out who fills the disk.
    package var relieves: Bool { true }

    private func edited(_ before: AccessList) -> AccessList {
        var list = before
        switch edit {
        case .allow: list.allowed = before.allowed?.adding(networks) ?? networks
        case .deny: list.denied = before.denied.adding(networks)
        case .remove:
            list.denied = before.denied.removing(networks)
            list.allowed = before.allowed?.removing(networks.removing(before.denied))
        case .clear: list = AccessList(scope)
        }
        return list
    }

    package func auditDetails(in decider: Decider) throws -> [AuditDetail] {
        let lists = try decider.rows.accessLists()
        let (before, after) = (lists[scope], edited(lists[scope]))
        let holds =
            trial(of: after, among: lists, now: .zero) == nil
            ? "permanent" : "pending confirmation"
        return before.change(to: after) + [AuditDetail("state", holds)]
    }

    /// Nil where its author still gets in.
    private func trial(of list: AccessList, among lists: AccessLists, now: WallTime) -> ListTrial? {
        guard let author else { return nil }
        let trial = ListTrial(
            list,
            by: author.role,
            endsAt: now.adding(milliseconds: ListTrial.milliseconds)
        )
        return author.passes(AccessLists(lists.settled, trial: trial), now: now) ? nil : trial
    }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let lists = try decider.rows.accessLists()
        let before = lists[scope]
        if edit == .remove,
            let unknown = networks.removing(before.denied).removing(before.allowed ?? Networks())
                .all.first
        {
            return .rejected(
                .notFound(
                    """
                    The scope \"\(scope.name)\" has no rule for \(unknown). Run `warbler access \
                    list` to see the rules.
                    """
                )
            )
        }
        let list = edited(before)
        guard list.count <= max(Self.networksMax, before.count) else {
            return .rejected(
                .limitReached(
                    """
                    A scope can contain at most \(Self.networksMax) networks. Combine them into \
                    larger networks.
                    """
                )
            )
        }
        if let trial = trial(of: list, among: lists, now: context.now) {
            return .append([.listTrialSet(ListTrialSet(trial))], Self.onTrial)
        }
        return .append([.accessListSet(AccessListSet(list))], .done)
    }
}

/// Makes the list that is on trial stay. It shows that somebody in its author's role still gets in.
package struct ConfirmList: CommandPayload {
    package var origin: Origin

    package init(by origin: Origin) { self.origin = origin }

    package static var kind: UInt8 { 151 }
    package func encode(into writer: inout ByteWriter) { origin.encode(into: &writer) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        origin = try Origin(from: &reader)
    }

    package var scopes: [ByteString] { ["lists"] }
    package var relieves: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let lists = try decider.rows.accessLists()
        guard let trial = lists.trial(at: context.now) else {
            return .rejected(
                .notFound(
                    """
                    No change is pending confirmation. It was reverted after 60 seconds or \
                    replaced by a later change. Repeat the change.
                    """
                )
            )
        }
        // The request may have been let in a moment before the trial began.
        guard origin.role == trial.role, origin.passes(lists, now: context.now) else {
            return .rejected(
                .forbidden(
                    """
                    Confirm the change with the role \(trial.role.name), from an address that the \
                    new rules allow.
                    """
                )
            )
        }
        return .append([.accessListSet(AccessListSet(trial.list))], .done)
    }

    package func auditDetails(in decider: Decider) throws -> [AuditDetail] {
        let lists = try decider.rows.accessLists()
        return lists.trial.map { lists[$0.list.scope].change(to: $0.list) } ?? []
    }
}

extension AccessList {
    /// No network is named: one may be somebody's home.
    package var summary: String {
        "\(allowed.map { String($0.all.count) } ?? "all") allowed, \(denied.all.count) denied"
    }

    fileprivate func change(to after: AccessList) -> [AuditDetail] {
        [AuditDetail("scope", scope.name)] + AuditDetail.change(from: summary, to: after.summary)
    }
}
