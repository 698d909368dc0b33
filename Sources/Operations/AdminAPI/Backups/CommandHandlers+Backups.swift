import AdminProtocol

extension CommandHandlers {
    mutating func addBackups() {
        add(\.backupSigner) { try $0.server.showSigner() }
        add(\.backupStart) { try $0.server.startBackup($1) }
        add(\.backupStatus) { try $0.server.backupStatus() }
        add(\.backupWatch) { try $0.server.nextBackupStatus() }
        add(\.backupStop) { .completed(try $0.server.stopBackup($1)) }
        add(\.backupPreview) { try $0.server.previewBackupWindow($1) }
        add(\.backupKeep) { .completed(try $0.server.setBackupWindow($1)) }
        add(\.backupHistory) { try $0.server.drillHistory() }
        add(\.backupDrill) { try $0.server.drill($1, $0.progress) }
        add(\.backupFetchFiles) { try $0.server.fetchFiles($1) }
        add(\.backupNoteDrill) { try $0.server.recordDrill($1) }
        add(\.backupReport) { try $0.server.drillReport($1) }
        add(\.snapshotExport) { try $0.server.exportSnapshot($1, to: $0.passedFile, $0.progress) }
        add(\.restoreStatus) { try $0.server.restoreStatus() }
        add(\.restoreFinish) { .completed(try $0.server.finishRestore(by: $0.caller)) }
        add(\.restoreDismiss) { .completed(try $0.server.dismissRestoreStep($1)) }
    }
}
