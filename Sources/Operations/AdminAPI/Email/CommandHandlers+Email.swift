import AdminProtocol

extension CommandHandlers {
    mutating func addEmail() {
        add(\.emailStatus) { try $0.server.emailStatus() }
        add(\.emailTest) { try $0.testEmail($1) }
    }
}
