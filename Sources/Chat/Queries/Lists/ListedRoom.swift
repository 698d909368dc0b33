package import Homeserver
package import MatrixModel
package import Primitives
import Projections
package import UnicodeText

/// A room with the cached values by which lists filter and sort all rooms.
package struct ListedRoom: Sendable {
    struct Title: Sendable {
        let name: String?
        /// The name and the main alias, prepared for searching.
        let searchText: SearchText

        var cost: Int { 64 + (name?.utf8.count ?? 0) + 2 * searchText.bytes.count }
    }

    struct Size: Sendable {
        let joined: UInt64
        let events: UInt64
        let isErased: Bool
    }

    package let roomID: RoomID
    fileprivate let view: ReadView

    package func name() throws -> String? { try title()?.name }

    /// Returns whether the name or the main alias contains all terms of a query.
    package func matches(_ query: SearchQuery) throws -> Bool {
        try title().map { query.matches($0.searchText) } ?? false
    }

    package func joinedCount() throws -> UInt64 { try size()?.joined ?? 0 }
    package func eventCount() throws -> UInt64 { try size()?.events ?? 0 }
    package func kind() throws -> RoomKind? { try cached(\.kinds) { try $0.state.kind() } }

    package func lastActivity() throws -> WallTime {
        try cached(\.activity) { try $0.lastActivity() } ?? .zero
    }

    func size() throws -> Size? {
        try cached(\.sizes) {
            Size(
                joined: UInt64($0.head.counts.joined),
                events: $0.head.depth,
                isErased: $0.state.isErased
            )
        }
    }

    private func title() throws -> Title? {
        try cached(\.titles) { room in
            let name = try room.name()
            return Title(name: name, searchText: SearchText(name, try room.alias()))
        }
    }

    private func cached<Value>(
        _ cache: (DirectoryCache) -> RoomValueCache<Value>,
        _ read: (RoomMetadata) throws -> Value
    ) throws -> Value? {
        try cache(view.service.caches.directory).value(of: roomID, in: view) {
            try RoomMetadata($0, view).map(read)
        }
    }
}

extension ReadView {
    /// Returns a room whether or not it exists.
    package func listedRoom(_ roomID: RoomID) -> ListedRoom {
        ListedRoom(roomID: roomID, view: self)
    }

    /// Returns all rooms in no particular order. Some may be newer than this view.
    package func listedRooms() throws -> [ListedRoom] {
        try listedRooms(in: service.caches.directory.rooms) { id, rows in
            try rows.room(id) != nil
        } all: { rows in
            try rows.named(rows.keys.rooms, as: RoomID.self).map(\.name)
        }
    }

    /// Like `listedRooms`, for the rooms in the public directory.
    func publishedRooms() throws -> [ListedRoom] {
        try listedRooms(in: service.caches.directory.publishedRooms) { id, rows in
            try rows.room(id).flatMap { try rows.head($0) }?.isPublic == true
        } all: { rows in
            try rows.publicRooms()
        }
    }

    private func listedRooms(
        in index: FeedIndex<RoomID, Void>,
        isListed: (RoomID, StateReader) throws -> Bool,
        all: (StateReader) throws -> [RoomID]
    ) throws -> [ListedRoom] {
        try index.entries(service) { id, view in
            try view.serves(id) && isListed(id, view.home(of: id)) ? () : nil
        } load: { view in
            let ids = try view.served.flatMap { try all(view.reader($0)) }
            return Dictionary(ids.map { ($0, ()) }) { first, _ in first }
        }
        .keys.map(listedRoom)
    }
}
