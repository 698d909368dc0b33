import AdminProtocol
import AuditLog
import AuditService
import AuditTrail
import Encryption
import Homeserver
import MultiRaft
import Primitives

/// The commands behind `warbler audit`.
extension AdminCommands {
    private static var pageBytes: Int { 1 << 20 }

    /// Returns the indexes of the unexpired audit entries, after this node has caught up with all
    /// entries and the keys that encrypt them.
    private func auditIndexes() throws -> Range<UInt64> {
        try waiting { [node] in
            try await node.readBarrier([.audit, .keys])
            let rows = node.view().reader(.audit)
            let size = try rows.auditTree().size
            return try min(rows.expiredAuditCount(), size)..<size
        }
    }

    func listAuditEntries(_ request: AuditListRequest) throws -> AuditListResponse {
        let (search, indexes) = (try AuditQuery(request), try auditIndexes())
        return try search.run(in: indexes, read: node.decryptedAuditEntries)
    }

    func showAuditEntry(_ request: AuditShowRequest) throws -> AuditEntryResponse {
        let (number, indexes) = (request.entry, try auditIndexes())
        return try AuditQuery.entry(number, in: indexes, read: node.decryptedAuditEntries)
    }

    func exportAuditEntries(_ request: AuditPageRequest) throws -> AuditPageResponse {
        let expiredBefore = try auditIndexes().lowerBound
        var page = try page(request) { $0 }
        // The checkpoint must cover the entry that records the latest expiry.
        guard !request.sign || page.expiredCount == expiredBefore else {
            throw AdminFailure.badArgument("Audit entries are expiring. Export again in a minute.")
        }
        let first = UInt64(clamping: request.from ?? 0)
        if request.identities, first >= page.expiredCount {
            let rows = node.view().reader(.audit)
            try page.addEntryKeys(signedBy: audit.signer()) {
                try rows.entryKeys(of: $0, at: first + UInt64($1), by: node.liveKey)
            }
        }
        return page.response
    }

    func setAuditRetention(_ request: AuditKeepRequest) throws -> AuditKeepResponse {
        let days = try Lifetime.parse(request.period).map { ($0 - 1) / millisecondsPerDay + 1 }
        let command = SetAuditRetention(days: days, mayShorten: request.shorten)
        _ = try submit(.setAuditRetention(command), to: .audit)
        return AuditKeepResponse(retention: days.map { "\($0)d" } ?? "forever")
    }

    /// Returns a page of Merkle leaf hashes for a witness.
    func auditEntryHashes(_ request: AuditPageRequest) throws -> AuditPageResponse {
        try page(request) { MerkleTree.hash(ofRow: $0).bytes }.response
    }

    private func page(
        _ request: AuditPageRequest,
        of item: ([UInt8]) -> [UInt8]
    ) throws -> AuditPage {
        if request.sign { _ = try submit(AuditService.signing, to: .audit) }
        _ = try auditIndexes()
        let rows = node.view().reader(.audit)
        guard let checkpoint = try rows.auditCheckpoint() else {
            throw AdminFailure.badArgument(
                "The audit log has no signed checkpoint yet. Try again in a minute."
            )
        }
        var page = AuditPage(checkpoint, by: try audit.signer().key)
        page.expiredCount = try rows.expiredAuditCount()
        var (next, bytes) = (UInt64(clamping: request.from ?? 0), 0)
        var size = min(checkpoint.size, UInt64(clamping: request.size ?? .max))
        if next < page.expiredCount { size = min(size, page.expiredCount) }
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
