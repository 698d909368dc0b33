import AdminProtocol

extension CommandHandlers {
    mutating func addRetention() {
        add(\.retentionStatus) { try $0.server.retentionStatus($0.progress) }
        add(\.retentionPreview) { try $0.server.previewRetention($1, $0.progress) }
        add(\.retentionSet) { .completed(try $0.server.setRetention($1)) }
        add(\.retentionResume) { .completed(try $0.server.resumeExpiry()) }
    }
}
