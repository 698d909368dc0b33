import AdminProtocol
import AuditLog
import AuditService
import AuditTrail
import Encryption
import Homeserver
import MultiRaft
import Primitives
import Projections

/// The commands behind `warbler audit`.
extension AdminCommands {
    private static var pageBytes: Int { 1 << 20 }

    /// Returns the number of audit entries, after this node has caught up with all entries and the
    /// keys that encrypt them.
    private func auditLogSize() throws(AdminFailure) -> UInt64 {
        try waiting { [node] in
            try await node.readBarrier([.audit, .keys])
            return try node.view().reader(.audit).auditTree().size
        }
    }

    func listAuditEntries(_ request: AuditListRequest) throws(AdminFailure) -> AuditListResponse {
        let (search, size) = (try AuditQuery(request), try auditLogSize())
        return try reading { try search.run(in: size, read: node.decryptedAuditEntries) }
    }

    func showAuditEntry(_ request: AuditShowRequest) throws(AdminFailure) -> AuditEntryResponse {
        let (number, size) = (request.entry, try auditLogSize())
        return try reading {
            try AuditQuery.entry(number, in: size, read: node.decryptedAuditEntries)
        }
    }

    func exportAuditEntries(_ request: AuditPageRequest) throws(AdminFailure) -> AuditPageResponse {
        var page = try page(request) { $0 }
        if request.identities {
            let signer = try reading { try audit.signer() }
            page.addEntryKeys(signedBy: signer) { $0.entryKeys(by: node.liveKey) }
        }
        return page.response
    }

    /// Returns a page of Merkle leaf hashes for a witness.
    func auditEntryHashes(_ request: AuditPageRequest) throws(AdminFailure) -> AuditPageResponse {
        try page(request) { MerkleTree.hash(ofLeaf: $0[...]).bytes }.response
    }

    private func page(
        _ request: AuditPageRequest,
        of item: ([UInt8]) -> [UInt8]
    ) throws(AdminFailure) -> AuditPage {
        if request.sign { _ = try submit(AuditService.signing, to: .audit) }
        _ = try auditLogSize()
        return try reading {
            let rows = node.view().reader(.audit)
            guard let checkpoint = try rows.auditCheckpoint() else {
                throw AdminFailure.badArgument(
                    "The audit log has no signed checkpoint yet. Try again in a minute."
                )
            }
            var page = AuditPage(checkpoint, by: try audit.signer().key)
            var (next, bytes) = (UInt64(clamping: request.from ?? 0), 0)
            let size = min(checkpoint.size, UInt64(clamping: request.size ?? .max))
            while next < size, bytes < Self.pageBytes {
                let end = Tiles.range(around: next, in: size).upperBound
                let items = try rows.auditEntries(next..<end).map(item)
                page.items += items
                bytes += items.reduce(0) { $0 + $1.count }
                next = end
            }
            return page
        }
    }
}
