import AdminProtocol
import AuditService

extension CommandHandlers {
    mutating func addAudit() {
        add(\.auditList) { try $0.server.listAuditEntries($1) }
        add(\.auditShow) { try $0.server.showAuditEntry($1) }
        add(\.auditExport) { try $0.server.exportAuditEntries($1) }
        add(\.auditWitness) { try $0.server.auditEntryHashes($1) }
        add(\.auditStatus) { try $0.server.audit.status() }
        add(\.auditKeep) { .completed(try $0.server.setAuditRetention($1)) }
    }
}
