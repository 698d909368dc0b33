import AdminProtocol

extension CommandHandlers {
    mutating func addDoctor() {
        add(\.doctor) { $0.doctor() }
    }
}
