import AdminProtocol

extension CommandHandlers {
    mutating func addPolicies() {
        add(\.policyList) { try $0.server.listPolicies() }
        add(\.policySet) { try $0.server.setPolicy($1, as: $0.role) }
        add(\.policyReset) { try $0.server.resetPolicy($1, as: $0.role) }
    }
}
