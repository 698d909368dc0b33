import Homeserver
package import MatrixModel
import Primitives
import Sync

/// The queries with which a bot removes its own copies of redacted messages.
extension ReadService {
    private static let derivedPagesMax = 200
    private static let derivedPageEvents = 100

    /// Returns whether any of the events of a room has been redacted.
    package func isAnyRedacted(_ events: [EventID], in roomID: RoomID) async throws -> Bool {
        let rows = try await latest([roomID]).rows(of: roomID)
        return try events.contains { try rows?.event($0)?.redactedBy != nil }
    }

    /// Returns the messages of `bot` whose content lists `source` under `key`. Only the 20,000 events
    /// after `source` are searched.
    package func messages(
        of bot: UserID,
        listing source: EventID,
        under key: String,
        in roomID: RoomID
    ) async throws -> [EventID] {
        guard let rows = try await latest([roomID]).rows(of: roomID),
            var start = try rows.position(of: source)
        else { return [] }
        var found: [EventID] = []
        for _ in 0..<Self.derivedPagesMax {
            var eventsLeft = Self.derivedPageEvents
            try rows.timeline(from: start, to: .end, reverse: false) { scanned in
                if scanned.header?.isSent(by: bot) == true {
                    let event = try scanned.render()
                    let content = try JSONValue(parsing: Array(event.content), limits: .stored)
                    if content[key]?.elements?.contains(.string(source.raw)) == true {
                        found.append(event.eventID)
                    }
                }
                start = scanned.position.next
                eventsLeft -= 1
                return eventsLeft > 0
            }
            if eventsLeft > 0 { break }
            await Task.yield()
        }
        return found
    }
}
