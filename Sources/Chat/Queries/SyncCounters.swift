import Synchronization

/// The counters that show the cost of a node's syncs, whatever the speed of the machine.
package final class SyncCounters: Sendable {
    /// The reason why a sync request received its response.
    package enum Cause: String, CaseIterable, Sendable {
        /// The request did not wait.
        case immediate
        /// An urgent change, such as a message, ended the wait.
        case urgent
        /// The background queue delivered typing, receipts or presence.
        case background
        /// The request timed out, or a newer request of the device replaced it.
        case timeout
    }

    /// The data from which the section of a room was built.
    package enum Source: String, CaseIterable, Sendable {
        case cache, rows
    }

    private let immediate = Atomic(0)
    private let urgent = Atomic(0)
    private let background = Atomic(0)
    private let timeout = Atomic(0)
    private let cache = Atomic(0)
    private let rows = Atomic(0)
    private let selections = Atomic(0)

    func countResponse(_ cause: Cause) { _ = add(1, to: cause) }

    func countSection(_ source: Source) { _ = add(1, to: source) }

    func countSelection() { selections.wrappingAdd(1, ordering: .relaxed) }

    /// The number of sliding sync passes that have matched all rooms of their user against the lists.
    package var fullSelections: Int { selections.load(ordering: .relaxed) }

    /// Returns the number of successful responses with this cause since the start.
    package func responses(_ cause: Cause) -> Int { add(0, to: cause) }

    /// Returns the number of room sections from this source since the start.
    package func sections(_ source: Source) -> Int { add(0, to: source) }

    private func add(_ count: Int, to cause: Cause) -> Int {
        switch cause {
        case .immediate: immediate.wrappingAdd(count, ordering: .relaxed).newValue
        case .urgent: urgent.wrappingAdd(count, ordering: .relaxed).newValue
        case .background: background.wrappingAdd(count, ordering: .relaxed).newValue
        case .timeout: timeout.wrappingAdd(count, ordering: .relaxed).newValue
        }
    }

    private func add(_ count: Int, to source: Source) -> Int {
        switch source {
        case .cache: cache.wrappingAdd(count, ordering: .relaxed).newValue
        case .rows: rows.wrappingAdd(count, ordering: .relaxed).newValue
        }
    }
}
