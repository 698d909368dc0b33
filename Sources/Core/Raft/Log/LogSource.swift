import Primitives

/// A type-erased `LogReader`. It costs one virtual call, and avoids generic code throughout the
/// core, which other modules could not specialise.
class LogSource {
    var firstIndex: LogIndex { preconditionFailure("the subclass does not override \(#function)") }
    var lastIndex: LogIndex { preconditionFailure("the subclass does not override \(#function)") }
    func term(at index: LogIndex) -> TermLookup {
        preconditionFailure("the subclass does not override \(#function)")
    }
    func entries(
        _ range: Range<LogIndex>,
        maxBytes: Int
    ) throws(LogReadError) -> [Entry] {
        preconditionFailure("the subclass does not override \(#function)")
    }
    func snapshot() -> SnapshotMetadata? {
        preconditionFailure("the subclass does not override \(#function)")
    }
    var isCorrupt: Bool { preconditionFailure("the subclass does not override \(#function)") }
    func isInMemory(_ index: LogIndex) -> Bool {
        preconditionFailure("the subclass does not override \(#function)")
    }
}

/// A `LogSource` that wraps a concrete reader. Copies of a replica share it until one of them
/// mutates it.
final class LogBox<Log: LogReader>: LogSource {
    var log: Log

    init(_ log: Log) { self.log = log }

    override var firstIndex: LogIndex { log.firstIndex }
    override var lastIndex: LogIndex { log.lastIndex }
    override func term(at index: LogIndex) -> TermLookup { log.term(at: index) }
    override func entries(
        _ range: Range<LogIndex>,
        maxBytes: Int
    ) throws(LogReadError) -> [Entry] { try log.entries(range, maxBytes: maxBytes) }
    override func snapshot() -> SnapshotMetadata? { log.snapshot() }
    override var isCorrupt: Bool { log.isCorrupt }
    override func isInMemory(_ index: LogIndex) -> Bool { log.isInMemory(index) }
}
