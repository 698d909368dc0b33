import MatrixModel
import Primitives
import Projections

extension Fact {
    /// Creates the fact that wrote a row of the control partition, so that its restore rule also
    /// applies to a Raft snapshot. Fails if no restore rule depends on the row.
    init?(controlRowOf table: Table, _ key: inout KeyParser, _ value: ArraySlice<UInt8>) throws {
        switch table {
        case .role:
            guard let user = key.last(as: UserID.self) else { return nil }
            self = .roleSet(RoleSet(userID: user, row: try RoleRow(Array(value))))
        case .userGroup: self = .groupChanged(.group(try UserGroupRow(Array(value))))
        case .groupMember:
            guard let id = key.text(as: UserGroupID.self), let user = key.last(as: UserID.self)
            else { return nil }
            self = .groupChanged(.member(id, user, isMember: true))
        case .groupLink:
            guard let id = key.text(as: UserGroupID.self), let room = key.last(as: RoomID.self)
            else { return nil }
            self = .groupChanged(.link(id, room, try GroupLinkRow(Array(value))))
        case .removal:
            guard key.u64() == UInt64(RemovalKind.bySCIM.rawValue),
                key.u64() == UInt64(RemovalState.held.rawValue),
                let user = key.last(as: UserID.self)
            else { return nil }
            let time = WallTime(milliseconds: try Counter(Array(value)).value)
            self = .removalsSet(RemovalsSet(Removals(.bySCIM, .held, [user]), at: time))
        case .approval:
            guard let id = key.last() else { return nil }
            self = .approvalSet(ApprovalSet(id: id, row: try ApprovalRow(Array(value))))
        case .ipRuleSet: self = .ipRulesChanged(IPRulesChanged(try IPRuleSet(Array(value))))
        case .policy: self = .policySet(PolicySet(try PolicyRow(Array(value))))
        case .integration: self = .integrationSet(IntegrationSet(try IntegrationRow(Array(value))))
        case .agentsStopped:
            // A longer key records the last stop, and remains after the agents are resumed.
            guard key.rest().isEmpty else { return nil }
            self = .agentsStopSet(AgentsStopSet(isStopped: true))
        case .backupPlan:
            guard let target = key.last() else { return nil }
            let plan = try BackupPlanRow(Array(value)).plan
            self = .backupPlanSet(BackupPlanSet(target: target, plan: plan))
        case .joinToken:
            guard let name = key.last() else { return nil }
            let token = try JoinTokenRow(Array(value)).token
            self = .joinTokenSet(JoinTokenSet(name: name, token: token))
        case .featureLevel:
            // A longer key records the initial level, which never changes.
            guard key.rest().isEmpty else { return nil }
            self = .featureLevelSet(FeatureLevelSet(try FeatureLevelRow(Array(value)).level))
        default: return nil
        }
    }
}
