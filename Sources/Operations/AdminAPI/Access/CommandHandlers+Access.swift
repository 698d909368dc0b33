import AdminProtocol

extension CommandHandlers {
    mutating func addAccess() {
        add(\.invitationList) { try $0.server.listInvitations() }
        add(\.invitationRevoke) { try $0.server.revokeInvitation($1) }
        add(\.roleAssign) { .completed(try $0.server.assignRole($1, by: $0.caller)) }
        add(\.roleList) { try $0.server.listRoles() }
        add(\.tokenCreate) { try $0.server.createToken($1, by: $0.caller) }
        add(\.tokenList) { try $0.server.listTokens(by: $0.caller) }
        add(\.tokenRevoke) { try $0.server.revokeToken($1, by: $0.caller) }
        add(\.accessExplain) { try $0.server.explainAccess($1, by: $0.caller) }
        add(\.approvalList) { try $0.server.listApprovals(by: $0.caller) }
        add(\.approvalShow) { try $0.server.showApproval($1, by: $0.caller) }
        add(\.approvalApprove) { try $0.server.approve($1, by: $0.caller, $0.progress) }
        add(\.approvalCancel) { try $0.server.cancelApproval($1, by: $0.caller) }
    }
}
