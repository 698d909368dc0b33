import AdminProtocol
import KeyFiles
import MatrixModel
import Primitives

/// The users, groups and rooms of the demonstration, and the text of their conversations.
struct SampleOrganisation: Sendable {
    /// A room, the group whose members it has, and the messages that they repeat.
    struct Room: Sendable {
        let name: String
        let group: String
        let lines: [(speaker: String, text: String)]
    }

    static let owner = "admin"
    /// The account for the user of the demonstration. It is in every room and sends nothing.
    static let visitor = "alice"
    private static let everyone = "all-staff"

    private static let employees = [
        (name: visitor, displayName: "Alice Martin", groups: ["Engineering", "Sales", "Support"]),
        (name: "bruno", displayName: "Bruno Costa", groups: ["Engineering"]),
        (name: "chen", displayName: "Chen Wei", groups: ["Engineering"]),
        (name: "dana", displayName: "Dana Weber", groups: ["Sales"]),
        (name: "emeka", displayName: "Emeka Obi", groups: ["Sales", "Support"]),
        (name: "farah", displayName: "Farah Haddad", groups: ["Support"]),
    ]

    private static let rooms = [
        Room(
            name: "General",
            group: everyone,
            lines: [
                ("dana", "Good morning! The company meeting starts at ten."),
                ("chen", "Will it be recorded? I am on a train until noon."),
                ("dana", "Yes, and I will post the slides here."),
                ("farah", "There is cake in the kitchen on the second floor. 🍰"),
                ("bruno", "There was cake in the kitchen on the second floor."),
            ]
        ),
        Room(
            name: "Engineering",
            group: "Engineering",
            lines: [
                ("bruno", "The release candidate has passed the night's tests."),
                ("chen", "Does it contain the fix for the invoice export?"),
                ("bruno", "It does. Could you review the release notes?"),
                ("chen", "Done. I corrected two version numbers."),
                ("bruno", "Thanks. We deploy after lunch."),
            ]
        ),
        Room(
            name: "Sales",
            group: "Sales",
            lines: [
                ("emeka", "The harbour authority has asked for an offer for 400 seats."),
                ("dana", "Good news. When do they need it?"),
                ("emeka", "On Friday, with a price for three years."),
                ("dana", "I will send you a draft tomorrow."),
            ]
        ),
        Room(
            name: "Support",
            group: "Support",
            lines: [
                ("farah", "A customer cannot export last month's invoices."),
                ("emeka", "Engineering has a fix, which ships this afternoon."),
                ("farah", "Then I will keep the ticket open and call them at four."),
            ]
        ),
    ]

    /// The password of every account.
    let password = (0..<4).map { _ in hexadecimal(Entropy.bytes(2)) }.joined(separator: "-")
    /// The access token of each user who sends messages.
    private(set) var tokens: [String: String] = [:]
    private(set) var rooms: [(id: RoomID, room: Room)] = []

    /// Creates the organisation, and waits until the groups have filled the rooms.
    init(on cluster: DemoCluster, client: DemoClient) throws {
        let port = cluster.nodes[0].port
        try cluster.call(\.userCreate, .init(name: Self.owner, role: "owner", password: password))
        try cluster.call(\.policySet, .init(name: "alerts.room_members", value: Self.owner))
        for (name, displayName, _) in Self.employees {
            let request = UserCreateRequest(
                name: name,
                displayName: displayName,
                password: password
            )
            try cluster.call(\.userCreate, request)
            guard name != Self.visitor else { continue }
            try cluster.wait(for: "the login of \(name)") {
                do {
                    tokens[name] = try client.logIn(name, password: password, port: port)
                } catch let refusal as DemoClient.Refusal where !refusal.isPermanent {
                    // On a busy machine, the node asks its clients to try again.
                }
                return tokens[name] != nil
            }
        }
        var space = RoomCreateRequest(name: "Example Company")
        space.space = true
        let parent = try Self.create(space, for: Self.everyone, on: cluster)
        for room in Self.rooms {
            if room.group != Self.everyone {
                try cluster.call(\.groupCreate, .init(group: room.group))
                try cluster.call(
                    \.groupAdd,
                    .init(group: room.group, users: Self.members(of: room))
                )
            }
            var request = RoomCreateRequest(name: room.name)
            request.alias = room.name.lowercased()
            request.parent = parent.raw
            rooms.append((try Self.create(request, for: room.group, on: cluster), room))
        }
        for (id, room) in rooms {
            let token = readerToken(for: room)
            try cluster.wait(for: "the members of the room \(room.name)") {
                (try? client.memberCount(of: id, port: port, token: token))
                    == Self.members(of: room).count
            }
        }
    }

    /// Returns the access token of a member of the room.
    func readerToken(for room: Room) -> String { tokens[room.lines[0].speaker] ?? "" }

    private static func members(of room: Room) -> [String] {
        room.group == everyone
            ? [owner] + employees.map(\.name)
            : employees.filter { $0.groups.contains(room.group) }.map(\.name)
    }

    private static func create(
        _ request: RoomCreateRequest,
        for group: String,
        on cluster: DemoCluster
    ) throws -> RoomID {
        var request = request
        request.administrator = visitor
        // A private room would be end-to-end encrypted, and the sample users cannot encrypt.
        request.public = true
        let id = try cluster.call(\.roomCreate, request).roomID
        try cluster.call(
            \.groupLink,
            .init(group: group, roomID: id.raw, powerLevel: 0, adopt: true)
        )
        return id
    }
}
