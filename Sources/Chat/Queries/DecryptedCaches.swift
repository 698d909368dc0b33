/// The owner of all in-memory caches of decrypted content. Every such cache must be registered
/// here, because plaintext must be removed from memory when its key is destroyed.
final class DecryptedCaches: Sendable {
    let renderer: EventRenderer
    let accounts: AccountCache
    let deviceKeys: DeviceKeyCaches
    let filters: FilterCache
    let unread: UnreadCounter
    let directory: DirectoryCache
    let tails: RoomTailCache
    let initialSyncRooms: InitialSyncRoomCache
    let histories: RoomHistoryCache
    let emptyRanges = EmptyRangeCache()
    let sortKeys: RoomSortKeyCache
    let roomConfigurations = RoomSyncConfigurationCache()
    let slidingRequests = SlidingRequestCache()

    init(
        renderer: EventRenderer,
        filters: FilterCache,
        accounts: AccountCache,
        deviceKeys: DeviceKeyCaches,
        sortKeys: RoomSortKeyCache,
        unread: UnreadCounter,
        tails: RoomTailCache,
        directory: DirectoryCache,
        initialSyncRooms: InitialSyncRoomCache,
        histories: RoomHistoryCache
    ) {
        self.renderer = renderer
        self.filters = filters
        self.accounts = accounts
        self.deviceKeys = deviceKeys
        self.sortKeys = sortKeys
        self.unread = unread
        self.tails = tails
        self.directory = directory
        self.initialSyncRooms = initialSyncRooms
        self.histories = histories
    }

    func removeAll() {
        renderer.clearCaches()
        accounts.removeAll()
        deviceKeys.removeAll()
        filters.removeAll()
        unread.removeAll()
        directory.removeAll()
        tails.removeAll()
        initialSyncRooms.removeAll()
        histories.removeAll()
        emptyRanges.removeAll()
        sortKeys.removeAll()
        roomConfigurations.removeAll()
        slidingRequests.removeAll()
    }
}
