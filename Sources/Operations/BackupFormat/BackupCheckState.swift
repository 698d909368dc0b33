package import Primitives

/// The progress and the findings of the background check of a backup target. It is part of the
/// manifest, so that every node can report it and a new leader can resume the check.
package struct BackupCheckState: Hashable, Sendable {
    /// The name of the last file that the current pass has read, or empty at the start of a pass.
    package var position = ""
    /// The time at which the last pass ended, or zero if none has ended.
    package var completedAt = WallTime.zero
    /// The number of missing or corrupt files that have been found since the backup began.
    package var foundCount: UInt64 = 0
    /// The numbers of the damaged objects that cannot be uploaded again.
    private var lost: [BackupTarget.Kind: RangeSet<UInt64>] = [:]

    private static let kinds: [BackupTarget.Kind] = [.base, .merged, .log, .keys]

    package init() {}

    /// The number of damaged objects that cannot be uploaded again.
    package var lostCount: Int { lost.values.flatMap(\.ranges).reduce(0) { $0 + $1.count } }

    package func isLost(_ object: BackupObject) -> Bool {
        lost[object.kind]?.contains(object.number) ?? false
    }

    func hasLost(_ kind: BackupTarget.Kind, in numbers: Range<UInt64>) -> Bool {
        lost[kind]?.intersection(RangeSet(numbers)).isEmpty == false
    }

    func hasLost(in chain: BackupChain) -> Bool {
        hasLost(chain.kind, in: chain.first..<chain.last + 1)
    }

    package mutating func markLost(_ object: BackupObject) {
        lost[object.kind, default: RangeSet()].insert(contentsOf: object.number..<object.number + 1)
    }

    /// Forgets the lost objects that are in none of the chains.
    package mutating func forgetObjects(outside chains: [BackupChain]) {
        for (kind, numbers) in lost {
            let listed = chains.filter { $0.kind == kind }.map { $0.first..<$0.last + 1 }
            let kept = numbers.intersection(RangeSet(listed))
            lost[kind] = kept.isEmpty ? nil : kept
        }
    }

    func encode(into writer: inout ByteWriter) {
        writer.string(position)
        writer.varint(completedAt)
        writer.varint(foundCount)
        for kind in Self.kinds { writer.ranges(lost[kind] ?? RangeSet()) }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        position = try reader.string()
        completedAt = try reader.wallTime()
        foundCount = try reader.counter()
        for kind in Self.kinds {
            let numbers = try reader.ranges()
            guard numbers.isSubset(of: RangeSet(0..<1 << 56)) else {
                throw .invalid("lost objects")
            }
            if !numbers.isEmpty { lost[kind] = numbers }
        }
    }
}

extension BackupManifest {
    /// The objects that a restore can read. It omits the small objects that have been merged.
    package var restorableObjects: [BackupObject] {
        let merged = Set(replacedLog.map(\.chain))
        return chains.filter { !merged.contains($0) }.flatMap(\.objects)
    }

    /// The lost objects that a restore of the newest data needs, because nothing has superseded
    /// them yet.
    package var damagedObjects: [BackupObject] {
        guard check.lostCount > 0 else { return [] }
        let plan = try? BackupReadPlan(self, at: nil)
        return plan?.objects.filter(check.isLost) ?? []
    }
}

extension ByteWriter {
    mutating func ranges(_ numbers: RangeSet<UInt64>) {
        varint(numbers.ranges.count)
        var end: UInt64 = 0
        for range in numbers.ranges {
            varint(range.lowerBound - end)
            varint(range.count)
            end = range.upperBound
        }
    }
}

extension ByteReader {
    mutating func ranges() throws(DecodeError) -> RangeSet<UInt64> {
        var (numbers, end) = (RangeSet<UInt64>(), UInt64(0))
        for _ in 0..<(try count(limit: remaining)) {
            let start = end + UInt64(try count(limit: .max - Int(end)))
            end = start + UInt64(try count(limit: .max - Int(start)))
            numbers.insert(contentsOf: start..<end)
        }
        return numbers
    }
}
