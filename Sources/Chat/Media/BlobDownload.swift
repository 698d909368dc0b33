package import Blobs
import Synchronization

/// A download whose beginning can be read while the rest arrives. Waiting occupies no thread.
package final class BlobDownload: Sendable {
    /// The complete and verified file, or the reason why it is unavailable.
    package typealias Outcome = Result<BlobFile, BlobError>

    private struct State {
        var partial: BlobFile?
        var outcome: Outcome?
        var waiters: [(bytes: Int, continuation: CheckedContinuation<Outcome, Never>)] = []
    }

    private let state = Mutex(State())

    package init() {}

    /// Publishes the unverified bytes that have arrived.
    package func advance(to partial: BlobFile) { update { $0.partial = partial } }

    /// Ends the download. A success can follow a failure, but is itself final.
    package func finish(_ outcome: Outcome) {
        update { if (try? $0.outcome?.get()) == nil { ($0.outcome, $0.partial) = (outcome, nil) } }
    }

    /// Returns the file once it has `bytes` bytes or is complete.
    package func file(bytes: Int = .max) async throws(BlobError) -> BlobFile {
        let outcome: Outcome = await withCheckedContinuation { continuation in
            update { $0.waiters.append((bytes, continuation)) }
        }
        return try outcome.get()
    }

    private func update(_ change: (inout State) -> Void) {
        let (ready, outcome) = state.withLock { state in
            change(&state)
            let bytes = state.outcome == nil ? state.partial?.count ?? -1 : .max
            let ready = state.waiters.filter { $0.bytes <= bytes }
            state.waiters.removeAll { $0.bytes <= bytes }
            return (ready, state.outcome ?? state.partial.map { .success($0) })
        }
        if let outcome { for waiter in ready { waiter.continuation.resume(returning: outcome) } }
    }
}
