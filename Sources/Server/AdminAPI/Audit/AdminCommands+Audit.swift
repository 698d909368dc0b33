import AdminDefinitions
import AdminProtocol
import AuditLog
import AuditTrail
import Encryption
import Homeserver
import MultiRaft
import NodeRuntime
import Primitives
import Projections

/// What `warbler audit` asks of a node.
extension AdminCommands {
    private static var pageBytes: Int { 1 << 20 }

    /// How many lines there are, once this node has them all, and the keys that they are under.
    private func recordSize() throws(AdminFailure) -> UInt64 {
        try waiting { [node] in
            try await node.readBarrier([.audit, .keys])
            return try node.view().reader(.audit).auditTree().size
        }
    }

    func listLines(_ request: AuditListRequest) throws(AdminFailure) -> AdminValue {
        let (search, size) = (try LineSearch(request), try recordSize())
        return try reading { try search.run(in: size, read: node.shownLines) }
    }

    func showLine(_ request: AuditShowRequest) throws(AdminFailure) -> AdminValue {
        let (number, size) = (request.entry, try recordSize())
        return try reading { try LineSearch.line(number, in: size, read: node.shownLines) }
    }

    func exportLines(_ request: AuditPageRequest) throws(AdminFailure) -> AdminValue {
        var page = try page(request) { $0 }
        if request.identities {
            page.openers = page.items.map { AuditLine($0)?.openers(by: node.liveKey) ?? [] }
        }
        return page.value
    }

    func witnessLines(_ request: AuditPageRequest) throws(AdminFailure) -> AdminValue {
        try page(request) { MerkleTree.hash(ofLeaf: $0[...]).bytes }.value
    }

    private func page(
        _ request: AuditPageRequest,
        of item: ([UInt8]) -> [UInt8]
    ) throws(AdminFailure) -> RecordPage {
        if request.sign { _ = try submit(AuditKeeper.signing, to: .audit) }
        _ = try recordSize()
        return try reading {
            let rows = node.view().reader(.audit)
            guard let checkpoint = try rows.auditCheckpoint() else {
                throw AdminFailure.badArgument(
                    "The audit log has no signed checkpoint yet. Try again in a minute."
                )
            }
            var page = RecordPage(checkpoint, by: audit.key)
            var (next, bytes) = (UInt64(clamping: request.from ?? 0), 0)
            while next < checkpoint.size, bytes < Self.pageBytes {
                let end = Tiles.range(around: next, in: checkpoint.size).upperBound
                let items = try rows.auditLines(next..<end).map(item)
                page.items += items
                bytes += items.reduce(0) { $0 + $1.count }
                next = end
            }
            return page
        }
    }
}
