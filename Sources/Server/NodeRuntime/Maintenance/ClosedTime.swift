import KeyFiles
import Keyspace
import MultiRaft
package import Primitives

/// Up to when this node has everything that the cluster recorded, written down now and then: for who must go on with this
/// node alone, after it was off.
package struct ClosedTime {
    let directory: String
    /// What was applied may not have been on this disk yet.
    private var before = HybridTimestamp.zero

    init(directory: String) { self.directory = directory }

    private static func path(in directory: String) -> String { directory + "/closed" }

    mutating func note(_ node: RocksNode) {
        guard !node.isAlone else { return }
        let now = node.map.groups.map { node.closed($0) }.min() ?? .zero
        defer { before = now }
        guard before > .zero, before < now else { return }
        // A full disk has other things to say.
        try? replaceFile(Array("\(before.raw)\n".utf8), at: Self.path(in: directory))
    }

    package static func read(in directory: String) -> HybridTimestamp {
        let text = (try? readSmallFile(path(in: directory))) ?? nil
        let digits = String(decoding: text ?? [], as: UTF8.self).prefix { $0.isNumber }
        return HybridTimestamp(UInt64(digits) ?? 0)
    }
}
