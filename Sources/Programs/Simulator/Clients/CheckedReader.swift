import MatrixModel
import Primitives
import Queries
import Sync

/// A long-polling device that compares each response with the response that its node builds from
/// the rows at the same instant.
final class CheckedReader: Sendable {
    /// The parameters with which a reader syncs.
    enum Style: Sendable {
        case classic(filter: String?, StateForm)
        case sliding(body: String)

        private static let elementWeb = """
            {"room":{"state":{"lazy_load_members":true},\
            "timeline":{"unread_thread_notifications":true}}}
            """
        private static func elementX(opening room: RoomID?) -> String {
            let subscription = room.map { #""\#($0)":{"timeline_limit":5}"# }
            return """
                {"lists":{"all":{"ranges":[[0,9]],"timeline_limit":3,"required_state":[\
                ["m.room.name",""],["m.room.member","$LAZY"],["m.room.member","$ME"]]}},\
                "room_subscriptions":{\(subscription ?? "")},\
                "extensions":{"receipts":{"enabled":true},"typing":{"enabled":true}}}
                """
        }

        /// Returns the styles of one run. They are few, so that readers share cached sections.
        static func draw(_ random: inout RandomStreams) -> [Style] {
            let filters = [
                nil, #"{"room":{"timeline":{"limit":2}}}"#,
                #"{"room":{"timeline":{"not_types":["m.reaction","m.room.name"]}}}"#,
                #"{"room":{"ephemeral":{"not_types":["m.typing"]}}}"#,
            ]
            return [
                .classic(filter: elementWeb, random.one(of: [.before, .after])),
                .classic(filter: random.one(of: filters), random.one(of: [.before, .after])),
                .sliding(body: elementX(opening: random.one(of: [nil] + Conversation.rooms))),
            ]
        }
    }

    private struct State {
        var since: String?
        var request: SyncRequest?
        /// Whether the open poll was seen waiting although it had updates.
        var wasQueued = false
        var activity: [SyncActivity: Int] = [:]
    }

    let requester: Requester
    private let style: Style
    private let state = Shared(State())

    init(_ requester: Requester, _ style: Style) {
        self.requester = requester
        self.style = style
    }

    var isPolling: Bool { state.change { $0.request != nil } }
    var activity: [SyncActivity: Int] { state.change { $0.activity } }

    /// Starts a long poll with a timeout in milliseconds.
    func poll(_ readPath: SimulatedReadPath, timeout: UInt64) throws {
        let since = state.change { $0.since }
        let request =
            switch style {
            case .classic(let filter, let form):
                SyncRequest(
                    requester: requester,
                    since: since,
                    filter: filter,
                    stateForm: form,
                    timeout: timeout
                )
            case .sliding(let body):
                SyncRequest(
                    requester: requester,
                    position: since,
                    timeout: timeout,
                    SlidingRequest(try .init(parsing: JSONDocument(parsing: Array(body.utf8)).root))
                )
            }
        state.change { ($0.request, $0.wasQueued) = (request, false) }
        readPath.sync(request) { [self, service = readPath.service] result in
            state.change { $0.request = nil }
            guard case .success(let body) = result else { return }
            try receive(Response(body), expecting: try? Response(service.syncFromRows(request)))
        }
    }

    /// Checks that the open poll, which waits for the change feed, has no events to receive.
    func checkWaitingPoll(_ service: ReadService) throws {
        // A read fails while the account's partition is out of service.
        guard let request = state.change({ $0.request }),
            let pending = try? Response(service.syncFromRows(request))
        else { return }
        guard !pending.hasEvents(thatWake: requester.userID) else {
            throw Violation(
                "an event wakes a poll at once, even in the background queue",
                "\(requester.userID) is still waiting for \(pending)"
            )
        }
        if pending.hasEphemeral { state.change { $0.wasQueued = true } }
    }

    private func receive(_ response: Response, expecting expected: Response?) throws {
        if let expected, response.content != expected.content {
            throw Violation(
                response.rooms.isEmpty && !response.hasEphemeral
                    ? "every change arrives by the poll's timeout"
                    : "a cached section equals the section from rows",
                "\(requester.userID) received\n\(response)\ninstead of\n\(expected)"
            )
        }
        let owners = response.values(of: "m.read.private").flatMap { $0.members ?? [] }
        if let owner = owners.first(where: { $0.key != requester.userID.raw }) {
            throw Violation(
                "a private receipt reaches only its owner",
                "\(requester.userID) received a private receipt of \(owner.key)"
            )
        }
        state.change { state in
            state.since = response.token
            guard expected != nil else { return }
            func count(_ activity: SyncActivity) { state.activity[activity, default: 0] += 1 }
            count(.comparison)
            if state.wasQueued, response.hasEvents(thatWake: requester.userID) {
                count(.overtaking)
            }
            if !owners.isEmpty { count(.privateReceipt) }
            if !response.values(of: "thread_id").isEmpty { count(.threadedReceipt) }
        }
    }
}

/// The parsed response of either kind of sync.
private struct Response: CustomStringConvertible {
    let token: String?
    /// The response without its token. A poll that times out may return an older token.
    let content: JSONValue

    init(_ body: [UInt8]) throws {
        let all = try JSONValue(parsing: body)
        token = (all["next_batch"] ?? all["pos"])?.string
        content = .object((all.members ?? []).filter { $0.key != "next_batch" && $0.key != "pos" })
    }

    var description: String { String(decoding: content.serialized(), as: UTF8.self) }
    var rooms: [JSONValue.Member] { content["rooms"]?.members ?? [] }

    /// Returns whether the response has an event that must wake the user's poll. The user's own
    /// removal does so only after the account's partition has moved the room to `leave`.
    func hasEvents(thatWake user: UserID) -> Bool {
        if content["rooms"]?["leave"]?.members?.isEmpty == false { return true }
        let events = values(of: "timeline").flatMap { ($0["events"] ?? $0).elements ?? [] }
        return events.contains { event in
            event["state_key"]?.string != user.raw
                || event["content"]?["membership"]?.string != "leave"
        }
    }

    var hasEphemeral: Bool { values(of: "type").contains { $0 == "m.typing" || $0 == "m.receipt" } }

    /// Returns the values of all members with this key, at any depth.
    func values(of key: String) -> [JSONValue] {
        func find(in value: JSONValue) -> [JSONValue] {
            value.members?.flatMap { $0.key == key ? [$0.value] : find(in: $0.value) }
                ?? value.elements?.flatMap(find) ?? []
        }
        return find(in: content)
    }
}
