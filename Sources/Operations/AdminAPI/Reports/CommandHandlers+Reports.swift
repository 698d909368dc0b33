import AdminProtocol

extension CommandHandlers {
    mutating func addReports() {
        add(\.reportList) { try $0.server.listReports() }
        add(\.reportClose) { try $0.server.closeReport($1) }
        add(\.reportRedact) { .completed(try $0.server.redactReportedEvent($1)) }
    }
}
