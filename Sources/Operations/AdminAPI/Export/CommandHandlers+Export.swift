import AdminProtocol

extension CommandHandlers {
    mutating func addExport() {
        add(\.messagesSample) { try $0.server.sampleMessages() }
    }
}
