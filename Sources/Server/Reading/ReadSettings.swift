/// Limits and names of the reading side.
package struct ReadSettings: Sendable {
    package var serverName: String
    /// Of the cluster: tokens of another one start anew.
    package var incarnation: UInt64
    /// Opened events kept in memory.
    package var cacheBytes = 32 << 20
    /// Events of a room in a first sync, unless the filter says otherwise.
    package var firstTimelineEvents = 20
    /// Events of a room in a later sync, unless the filter says otherwise.
    package var laterTimelineEvents = 50
    package var pageEvents = 10
    package var pageEventsMax = 1_000
    /// Rows one page may pass over in search of what a filter wants.
    package var pageRowsMax = 20_000
    /// Bytes of events after which a page is full, and a room's timeline in a sync limited.
    package var pageBytesMax = 2 << 20
    /// Bytes of a sync's answer after which each room shows but one event.
    package var syncBytesMax = 16 << 20
    /// Bytes of a sync's answer after which it is given up: of rooms' state nothing can be left out.
    package var syncBytesEnd = 256 << 20
    /// Rows counted for one room's unread events: beyond it the count stays what it is.
    package var unreadRowsMax = 5_000
    package var publicRoomsMax = 500
    /// What is shown of listed rooms, kept in memory.
    package var directoryBytes = 16 << 20
    /// Stretches of rooms' histories that were read lately, kept in memory. Their events are mostly those of `cacheBytes`.
    package var historyBytes = 24 << 20
    /// What rooms tell all to whom they are new, kept in memory.
    package var welcomeBytes = 24 << 20
    package var aliasesMax = 100
    /// Users whose rooms and rules are kept ready.
    package var accountsMax = 4_096
    /// Pairs of user and room of which is kept what the one may see of the other.
    package var entrancesMax = 4_096
    /// Pairs of user and room whose unread counts are kept.
    package var unreadMax = 65_536

    package init(serverName: String, incarnation: UInt64) {
        self.serverName = serverName
        self.incarnation = incarnation
    }
}
