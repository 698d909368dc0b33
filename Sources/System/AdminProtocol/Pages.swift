/// The largest page that the server returns for a list of users, rooms or members.
package let pageItemsMax: Int64 = 1_000

/// Returns the items of all pages of a list.
///
/// - Parameter page: Requests the page after a cursor, and returns its items and the next cursor.
package func allPages<Item>(
    _ page: (_ after: String?, _ limit: Int64) throws -> ([Item], String?)
) rethrows -> [Item] {
    var (items, cursor): ([Item], String?) = ([], nil)
    repeat {
        let (more, next) = try page(cursor, pageItemsMax)
        items += more
        cursor = next
    } while cursor != nil
    return items
}

extension UserListRequest {
    /// Returns the users on all pages, which it requests through `run`.
    package func all(_ run: (Self) throws -> UserListResponse) throws -> [UserSummary] {
        try allPages { after, limit in
            var request = self
            (request.after, request.limit) = (after, limit)
            let page = try run(request)
            return (page.users, page.next)
        }
    }
}

extension RoomListRequest {
    /// Returns the rooms on all pages, which it requests through `run`.
    package func all(_ run: (Self) throws -> RoomListResponse) throws -> [RoomSummary] {
        try allPages { after, limit in
            var request = self
            (request.after, request.limit) = (after, limit)
            let page = try run(request)
            return (page.rooms, page.next)
        }
    }
}
