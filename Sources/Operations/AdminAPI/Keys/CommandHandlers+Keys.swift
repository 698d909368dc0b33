import AdminProtocol

extension CommandHandlers {
    mutating func addKeys() {
        add(\.keysStatus) { try $0.server.keysStatus() }
        add(\.keysRotateRoot) { try $0.server.rotateRootKey($1) }
        add(\.keysRotateJoinSecret) { try $0.server.makeJoinSecret() }
        add(\.keysRotate) { try $0.server.rotate() }
        add(\.keysRotateCluster) { try $0.server.rotateServerKeys($1) }
        add(\.keysShredRoom) { try .completed($0.server.shredRoom($1, $0.progress)) }
    }
}
