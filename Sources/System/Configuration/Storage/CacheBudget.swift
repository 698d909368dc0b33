import Platform

/// The memory for all of a node's caches that grow with its users, rooms or messages.
///
/// Each cache has a fixed share. A share is a limit, not a reservation, so a node with few users
/// uses little of it.
package struct CacheBudget: Sendable, Equatable {
    /// A cache that has a share of the budget.
    package enum Share: Sendable, CaseIterable {
        case stateBlocks, searchBlocks, events, history, initialSyncs
        case rooms, roomSortKeys, roomAccess
        case unreadCounts, pushEvents, pushRooms, defaultNotifications
        case accounts, filters, sessions, lastResponses, deviceKeys

        fileprivate var percent: Int {
            switch self {
            // This is the only cache with an entry for each room of each user.
            case .unreadCounts: 24
            case .stateBlocks: 13
            case .deviceKeys: 4
            case .accounts: 14
            case .lastResponses: 12
            case .rooms: 9
            case .events: 5
            case .initialSyncs: 4
            case .searchBlocks, .history: 2
            case .sessions, .pushRooms, .defaultNotifications, .filters: 2
            case .pushEvents, .roomSortKeys, .roomAccess: 1
            }
        }
    }

    package let totalBytes: Int

    /// Creates the default budget for a process that may use `memoryBytes`.
    ///
    /// The upper limit exists because messages eventually fill a cache of any size.
    package init(memoryBytes: Int = 1 << 30) { totalBytes = min(memoryBytes / 8 * 3, 1 << 30) }

    /// Creates the configured budget, or the default one for this process.
    package init(_ configuration: Configuration) {
        totalBytes =
            configuration.storage.cacheBudgetBytes
            ?? Self(memoryBytes: ProcessResources.memoryBytes).totalBytes
    }

    package init(totalBytes: Int) { self.totalBytes = totalBytes }

    /// Returns the maximum size of a cache.
    package func bytes(for share: Share) -> Int { totalBytes / 100 * share.percent }

    /// Returns the maximum number of entries of a cache whose entries have about the same size.
    package func entries(for share: Share, bytesEach: Int) -> Int { bytes(for: share) / bytesEach }
}
