import AdminProtocol

extension CommandHandlers {
    mutating func addImport() {
        add(\.archiveImport) { try $0.server.importArchive($1, from: $0.passedFile, $0.progress) }
    }
}
