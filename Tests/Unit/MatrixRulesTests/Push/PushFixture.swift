import MatrixModel
import MatrixRules

/// The room in which the push rule tests send their events.
let room = RoomID(trusted: "!room:example.org")

func text(_ value: JSONValue) -> String { String(decoding: value.serialized(), as: UTF8.self) }

/// A fixture that evaluates Alice's push rules against an event that Bob sends to a room.
struct PushScene {
    var rules = PushRules(defaultsFor: alice)
    var memberCount = 5
    var displayName: String? = "Alice"
    var levels = "{}"

    func outcome(
        _ type: String = "m.room.message",
        _ content: String = #"{"msgtype":"m.text","body":"hello"}"#,
        stateKey: String? = nil,
        sender: UserID = bob,
        recipient: UserID = alice
    ) -> PushOutcome {
        let event = PushEvent(
            type: type,
            sender: sender,
            roomID: room,
            stateKey: stateKey,
            eventID: EventID(trusted: "$event"),
            content: json(content)
        )
        let power = RoomPower(
            create: CreateContent(version: .v11, sender: dave),
            levels: try? PowerLevels(json(levels), in: .v11)
        )
        return PushRuleSet(rules).evaluate(
            event,
            in: PushRoom(memberCount: memberCount, power: power),
            for: PushRecipient(recipient, displayName: displayName)
        )
    }

    /// Returns a copy of the fixture with an added override rule that has the given conditions.
    func with(_ conditions: String) throws -> PushScene {
        var scene = self
        try scene.rules.put(
            .override,
            "test",
            json(#"{"conditions":\#(conditions),"actions":["notify"]}"#)
        )
        return scene
    }
}
