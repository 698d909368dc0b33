import AdminProtocol

extension CommandHandlers {
    mutating func addDetections() {
        add(\.detectionList) { try $0.server.listDetections($1) }
        add(\.detectionDismiss) { try $0.server.dismissDetection($1, by: $0.caller.remoteUser) }
    }
}
