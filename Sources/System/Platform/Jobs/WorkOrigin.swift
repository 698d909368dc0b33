/// The cause of the current work. Metrics use it to separate the cost of traffic from the cost that
/// grows with time.
package enum WorkOrigin: String, CaseIterable, Sendable {
    /// Requests, replication, and all other work that is not marked as periodic.
    case traffic
    /// A background job or a scrape of the metrics.
    case periodic

    /// The origin of the work on this thread or task.
    package static let current = TaskLocal(wrappedValue: WorkOrigin.traffic)
}
