package import KeyFiles
import MultiRaft
package import Primitives
import Projections

/// A periodically written file that stores the time up to which this node has all of the cluster's
/// entries. Quorum loss recovery reads it if the node was offline and must continue alone.
package struct ClosedTimestampFile {
    package let seal: DirectorySeal
    /// The previous reading. The file lags by one reading because applied entries may not be on
    /// this disk yet.
    private var previous = HybridTimestamp.zero

    package init(_ seal: DirectorySeal) { self.seal = seal }

    package mutating func update(_ node: RocksNode) throws {
        guard !node.isSingleNode else { return }
        let now = node.map.groups.map { node.closedTimestamp($0) }.min() ?? .zero
        defer { previous = now }
        guard previous > .zero, previous < now else { return }
        try seal.write(Array("\(previous.raw)\n".utf8), toCache: .closedTimestamp)
    }

    package static func read(_ seal: DirectorySeal) -> HybridTimestamp {
        let text = seal.read(cache: .closedTimestamp)
        let digits = String(decoding: text ?? [], as: UTF8.self).prefix { $0.isNumber }
        return HybridTimestamp(UInt64(digits) ?? 0)
    }
}
