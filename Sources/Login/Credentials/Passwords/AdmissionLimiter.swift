import Primitives

/// A limit on the number of pending password hashes. One source may use at most a quarter of the
/// capacity, so that it cannot lock out all other users.
package struct AdmissionLimiter: Sendable {
    private let capacity: Int
    private var admitted = 0
    private var countsBySource: [ByteString: Int] = [:]
    private var isClosed = false

    package init(capacity: Int) { self.capacity = capacity }

    /// Admits a request, or returns false if the limiter is full or closed. The caller must call
    /// `leave` for each admitted request.
    package mutating func enter(_ source: String) -> Bool {
        let source = ByteString(source)
        let sourceCount = countsBySource[source] ?? 0
        guard !isClosed, admitted < capacity, sourceCount < max(1, capacity / 4) else {
            return false
        }
        admitted += 1
        countsBySource[source] = sourceCount + 1
        return true
    }

    package mutating func leave(_ source: String) {
        let source = ByteString(source)
        guard let sourceCount = countsBySource[source] else {
            preconditionFailure("a slot was released without being acquired")
        }
        admitted -= 1
        countsBySource[source] = sourceCount == 1 ? nil : sourceCount - 1
    }

    package mutating func close() { isClosed = true }
}
