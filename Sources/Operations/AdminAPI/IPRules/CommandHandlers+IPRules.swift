import AdminProtocol

extension CommandHandlers {
    mutating func addIPRules() {
        add(\.accessList) { try $0.server.listIPRules(by: $0.caller) }
        add(\.accessChange) { try $0.server.changeIPRules($1, by: $0.caller) }
        add(\.accessConfirm) { try $0.server.confirmIPRules(by: $0.caller) }
    }
}
