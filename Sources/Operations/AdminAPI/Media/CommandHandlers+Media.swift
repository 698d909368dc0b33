import AdminProtocol

extension CommandHandlers {
    mutating func addMedia() {
        add(\.mediaList) { try $0.server.listMedia($1, by: $0.caller) }
        add(\.mediaQuarantine) { try $0.server.quarantineMedia($1) }
        add(\.mediaPurge) { .completed(try $0.server.purgeMedia($1)) }
        add(\.mediaStoreStatus) { try $0.server.mediaStoreStatus() }
        add(\.mediaStoreAdd) { try $0.server.addMediaStore($1) }
        add(\.mediaStoreRemove) { try $0.server.removeMediaStore($1) }
        add(\.mediaStoreRepair) { try $0.server.repairMediaStore(by: $0.caller, $0.progress) }
    }
}
