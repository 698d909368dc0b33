package import Configuration

/// The limits and server identity that `ReadService` uses.
package struct ReadSettings: Sendable {
    package var serverName: String
    /// The cluster's timeline. A token from another timeline results in an initial sync.
    package var timelineNumber: UInt64
    /// A value for `historyBytes` that does not depend on `caches`, for tests.
    package var historyBytesOverride: Int?
    /// The sizes of the caches.
    package var caches: CacheBudget
    /// The default number of timeline events per room in an initial sync.
    package var firstTimelineEvents = 20
    /// The default number of timeline events per room in an incremental sync.
    package var laterTimelineEvents = 50
    package var pageEvents = 10
    package var pageEventsMax: Int
    /// The number of rows that one page may scan for events that pass a filter.
    package var pageRowsMax = 20_000
    /// The size of events at which a page is full, or a room's timeline in a sync becomes limited.
    package var pageBytesMax = 2 << 20
    /// The size of a sync response after which each further room contains only one event.
    package var syncBytesMax = 16 << 20
    /// The memory budget that all syncs of a node share, and the size at which a single sync fails.
    /// This limit is needed because room state cannot be truncated.
    package var syncBytesHardMax = 128 << 20
    /// The number of rows that are scanned to count one room's unread events. Older events are not
    /// counted.
    package var unreadRowsMax = 5_000
    /// The work of one `/hierarchy` request, including the earlier pages that it skips. Each child
    /// event counts as one row plus one per KiB, and each room as ten rows.
    package var hierarchyRowsMax = 60_000
    package var publicRoomsMax: Int
    /// The size of the caches for lists of rooms.
    package var directoryBytes = 64 << 20
    /// The languages whose inflected forms a message search finds.
    package var searchLanguages: [String]
    /// The work of one search request, in scanned events. `SearchWork` defines the other costs.
    package var searchWorkMax: Int
    package var aliasesMax = 100

    package init(
        serverName: String,
        timelineNumber: UInt64,
        configuration: Configuration = Configuration(),
        caches: CacheBudget = CacheBudget()
    ) {
        self.serverName = serverName
        self.timelineNumber = timelineNumber
        pageEventsMax = configuration.limits.pageItems
        publicRoomsMax = min(500, configuration.limits.pageItems)
        self.caches = caches
        searchLanguages = configuration.search.languages
        searchWorkMax = configuration.testing.searchWorkLimit
    }

    /// The size of the cache of recently read history. It shares most of its events with the event
    /// cache.
    package var historyBytes: Int { historyBytesOverride ?? caches.bytes(for: .history) }

    /// Returns the size of a cache for push rule evaluation: parsed events or room contexts.
    func pushCacheBytes(for share: CacheBudget.Share) -> Int {
        // A smaller cache would refuse an event of the maximum size, and every member of its room
        // would parse that event again.
        max(4 << 20, caches.bytes(for: share))
    }
}
