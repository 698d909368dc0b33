import Homeserver
import MatrixModel
import Queries
import Synchronization

/// The switch that stops requests and outbound work while an import is running or has failed.
///
/// An import runs on a server's only node, so the stored state must be read only after a start and
/// after an import.
package final class ImportGate: Sendable {
    private enum State: UInt8, AtomicRepresentable {
        case serving, loading
        /// The stored state decides.
        case unknown
    }

    private let reading: ReadService
    private let state = Atomic(State.unknown)

    init(_ reading: ReadService) { self.reading = reading }

    /// Whether an import is running or has failed.
    package var isImporting: Bool {
        let current = state.load(ordering: .acquiring)
        guard current == .unknown else { return current == .loading }
        do {
            if try reading.importState()?.isOpen == true { return true }
            _ = state.compareExchange(expected: .unknown, desired: .serving, ordering: .relaxed)
        } catch {
            // A control partition that is out of service must not stop the other partitions.
        }
        return false
    }

    /// Runs an import. Returns nil without calling `body` if another import is running.
    package func loading<Value>(_ body: () throws -> Value) rethrows -> Value? {
        guard state.exchange(.loading, ordering: .acquiringAndReleasing) != .loading else {
            return nil
        }
        defer { state.store(.unknown, ordering: .releasing) }
        return try body()
    }
}

extension MatrixError {
    static let importing = unavailable(
        "The server is importing its data. Stay signed in, and try again later."
    )
}
