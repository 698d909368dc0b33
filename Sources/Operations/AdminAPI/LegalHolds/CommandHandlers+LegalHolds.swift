import AdminProtocol

extension CommandHandlers {
    mutating func addLegalHolds() {
        add(\.holdPlace) { try $0.server.placeHold($1) }
        add(\.holdLift) { .completed(try $0.server.liftHold($1, by: $0.caller)) }
        add(\.holdList) { try $0.server.listHolds(as: $0.role) }
        add(\.holdExport) { .completed(try $0.server.beginHoldExport($1, by: $0.caller)) }
        add(\.holdRead) { try $0.server.readHeldContent($1, by: $0.caller) }
    }
}
