package import MatrixModel
package import Primitives
import Projections

extension GroupChanged {
    package var restoreRule: RestoreRule { .narrowGroups(self) }

    /// The fact that deletes the row that this fact concerns.
    var removal: GroupChanged {
        switch self {
        case .group(let row): .deletion(row.id)
        case .deletion: self
        case .member(let id, let user, _): .member(id, user, isMember: false)
        case .link(let id, let room, _): .link(id, room, nil)
        }
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        switch self {
        case .group(let row): rows.put(rows.keys.userGroup(row.id), row)
        case .deletion(let id):
            rows.delete(rows.keys.userGroup(id))
            rows.deleteBlind(rows.keys.groupMembers(id))
            rows.deleteBlind(rows.keys.groupLinks(id))
        case .member(let id, let user, let isMember):
            let key = rows.keys.groupMember(id, user)
            if isMember { rows.put(key, .empty) } else { rows.delete(key) }
        case .link(let id, let room, let row):
            let key = rows.keys.groupLink(id, room)
            if let row { rows.put(key, row) } else { rows.delete(key) }
        }
        rows.notify(.groups)
    }
}

extension ChangeGroups {
    /// The maximum number of changes in one command.
    package static let changesMax = 2_000
    /// The maximum number of groups, including the built-in one.
    package static let groupsMax = 5_000
    private static let linksPerGroupMax = 500

    package var scopes: [ByteString] { ["groups"] }
    package var isAllowedOnLowDisk: Bool { changes.allSatisfy { $0 == $0.removal } }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        var names: [ByteString: UserGroupID] = [:]
        for (id, row) in try decider.rows.named(decider.rows.keys.userGroups, as: UserGroupID.self)
        {
            names[UserGroupRow.key(ofName: row.name)] = id
        }
        var ids = Set(names.values)
        for change in changes {
            switch change {
            case .group(let row):
                if let problem = UserGroupRow.problem(withName: row.name) {
                    return .rejected(.invalidParam(problem))
                }
                guard row.externalID.utf8.count <= UserGroupRow.externalIDBytesMax else {
                    return .rejected(.invalidParam("Use an external ID of at most 255 bytes."))
                }
                let holder = names.updateValue(row.id, forKey: UserGroupRow.key(ofName: row.name))
                guard holder == nil || holder == row.id else {
                    let message = "A group named \(row.name) already exists. Choose another name."
                    return .rejected(MatrixError(.userInUse, message))
                }
                ids.insert(row.id)
                guard ids.count < Self.groupsMax else { return .rejected(.tooManyGroups) }
            case .deletion(let id):
                guard ids.remove(id) != nil else { return .rejected(.noSuchGroup) }
            case .member(let id, _, _):
                guard ids.contains(id) else { return .rejected(.noSuchGroup) }
            case .link(let id, let room, _):
                guard ids.contains(id) || id == UserGroupRow.allStaff.id else {
                    return .rejected(.noSuchGroup)
                }
                let others = try decider.rows.groupLinks(id).filter { $0.name != room }
                guard others.count < Self.linksPerGroupMax else {
                    return .rejected(
                        .limitReached(
                            "A group can have at most \(Self.linksPerGroupMax) rooms. Unlink one first."
                        )
                    )
                }
            }
        }
        return .append(changes.map(Fact.groupChanged), .done)
    }
}

extension MatrixError {
    /// The error for an unknown group.
    package static let noSuchGroup = MatrixError.notFound(
        "This group does not exist. Run `warbler group list` to see all groups."
    )

    /// The error for a group that would exceed the limit.
    package static let tooManyGroups = MatrixError.limitReached(
        "The server can have at most \(ChangeGroups.groupsMax) groups. Delete one first."
    )
}
