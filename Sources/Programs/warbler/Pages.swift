/// The largest page that the server returns for a list of users, rooms or members.
let pageItemsMax: Int64 = 1_000

/// Returns the items of all pages of a list.
///
/// - Parameter page: Requests the page after a cursor, and returns its items and the next cursor.
func allPages<Item>(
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
