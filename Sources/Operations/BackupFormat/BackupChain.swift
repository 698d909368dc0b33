import KeyFiles
import Primitives

/// A sequence of consecutively numbered objects in one directory of a backup target.
package struct BackupChain: Hashable, Sendable {
    /// The identity of one uninterrupted period of writing to a target.
    package struct Writer: Hashable, Sendable {
        /// The writer term, which is part of the name of each object.
        package var term: UInt64
        /// A random number that the signature of each object covers. An object of the same name
        /// from another target, timeline or attempt therefore fails verification.
        package var id: UInt64

        package init(term: UInt64, id: UInt64) {
            self.term = term
            self.id = id
        }

        /// Creates a writer with a random ID.
        package init(term: UInt64) {
            self.init(term: term, id: Entropy.bytes(8).reduce(0) { $0 << 8 | UInt64($1) })
        }
    }

    /// Consecutive objects of one writer, starting at `first`.
    private struct Run: Hashable, Sendable {
        var first: UInt64
        var writer: Writer
    }

    package let kind: BackupTarget.Kind
    package private(set) var first: UInt64
    /// The number of the last object, or `first - 1` if the chain is empty.
    package private(set) var last: UInt64
    private var runs: [Run] = []

    /// Creates an empty chain.
    package init(_ kind: BackupTarget.Kind, from first: UInt64 = 1) {
        self.kind = kind
        self.first = first
        last = first - 1
    }

    package var count: UInt64 { last + 1 - first }

    /// An empty chain whose numbers continue after this one.
    package var successor: BackupChain { BackupChain(kind, from: last + 1) }

    /// The objects, in order.
    package var objects: [BackupObject] { (first..<last + 1).compactMap(object) }

    /// Returns the object with a number, or nil if the chain does not contain it.
    package func object(_ number: UInt64) -> BackupObject? {
        guard number >= first, number <= last, let run = runs.last(where: { $0.first <= number })
        else { return nil }
        return BackupObject(kind: kind, number: number, writer: run.writer)
    }

    /// Returns the object that `writer` would add next.
    package func next(by writer: Writer) -> BackupObject {
        BackupObject(kind: kind, number: last + 1, writer: writer)
    }

    /// Adds the object that `next(by:)` returned.
    package mutating func add(_ object: BackupObject) {
        precondition(object == next(by: object.writer), "a backup object was added out of order")
        last += 1
        if runs.last?.writer != object.writer {
            runs.append(Run(first: last, writer: object.writer))
        }
    }

    /// Removes the objects whose numbers are lower than `number`.
    package mutating func removeObjects(before number: UInt64) {
        first = min(max(first, number), last + 1)
        runs.removeFirst(runs.lastIndex { [first] in $0.first <= first } ?? 0)
    }

    func encode(into writer: inout ByteWriter) {
        writer.varint(first)
        writer.varint(last)
        writer.varint(runs.count)
        for run in runs {
            writer.varint(run.first)
            writer.varint(run.writer.term)
            writer.u64(run.writer.id)
        }
    }

    init(_ kind: BackupTarget.Kind, from reader: inout ByteReader) throws(DecodeError) {
        self.kind = kind
        first = try reader.counter()
        last = try reader.counter()
        guard first > 0, last + 1 >= first else {
            throw .invalid("object range \(first) to \(last)")
        }
        for _ in 0..<(try reader.count(limit: reader.remaining)) {
            let start = try reader.varint()
            let writer = Writer(term: try reader.varint(), id: try reader.u64())
            runs.append(Run(first: start, writer: writer))
        }
    }
}
