import MatrixModel
import Testing

/// Tests the keys that redaction keeps for each event type and room version.
@Suite("Redaction")
struct RedactionTests {
    @Test(
        "Redaction keeps only the keys specified for each event type",
        arguments: [
            ("m.room.message", #"{"body":"x","membership":"join"}"#, "{}"),
            ("m.room.name", #"{"name":"x"}"#, "{}"),
            (
                "m.room.create", #"{"creator":"@a:b","anything":[1]}"#,
                #"{"anything":[1],"creator":"@a:b"}"#
            ),
            (
                "m.room.member",
                #"{"avatar_url":"a","displayname":"d","join_authorised_via_users_server":"@a:b","#
                    + #""membership":"join","reason":"r"}"#,
                #"{"join_authorised_via_users_server":"@a:b","membership":"join"}"#
            ),
            (
                "m.room.member",
                #"{"membership":"invite","third_party_invite":{"display_name":"x","signed":{"token":"t"}}}"#,
                #"{"membership":"invite","third_party_invite":{"signed":{"token":"t"}}}"#
            ),
            (
                "m.room.member", #"{"third_party_invite":{"display_name":"x"}}"#,
                #"{"third_party_invite":{}}"#
            ),
            ("m.room.member", #"{"third_party_invite":[]}"#, "{}"),
            ("m.room.member", #"{"membership":null}"#, #"{"membership":null}"#),
            (
                "m.room.join_rules", #"{"allow":[],"join_rule":"knock","x":1}"#,
                #"{"allow":[],"join_rule":"knock"}"#
            ),
            (
                "m.room.power_levels",
                #"{"ban":1,"events":{},"events_default":2,"invite":3,"kick":4,"notifications":{},"#
                    + #""redact":5,"state_default":6,"users":{},"users_default":7,"x":8}"#,
                #"{"ban":1,"events":{},"events_default":2,"invite":3,"kick":4,"redact":5,"#
                    + #""state_default":6,"users":{},"users_default":7}"#
            ),
            (
                "m.room.history_visibility", #"{"history_visibility":"joined","x":1}"#,
                #"{"history_visibility":"joined"}"#
            ),
            ("m.room.redaction", #"{"reason":"r","redacts":"$x"}"#, #"{"redacts":"$x"}"#),
            ("m.room.aliases", ##"{"aliases":["#a:b"]}"##, "{}"),
            ("m.room.tombstone", #"{"replacement_room":"!a:b"}"#, "{}"),
        ]
    )
    func kept(type: String, content: String, expected: String) throws {
        for version in [RoomVersion.v11, .v12] {
            let redacted = try version.redactedContent(type: type, content: Array(content.utf8))
            #expect(String(decoding: redacted, as: UTF8.self) == expected)
            // Redaction is idempotent.
            #expect(try version.redactedContent(type: type, content: redacted) == redacted)
        }
    }

    @Test(
        "Redacted content and event IDs match Synapse's in every room version",
        arguments: VersionVector.all
    )
    func versions(vector: VersionVector) throws {
        let seed = EventBuilderTests.seed
        let key = try #require(SigningKey(version: "1", seed: seed))
        let builder = EventBuilder(server: EventBuilderTests.domain, signingKey: key)
        var step = vector.steps[0]
        var steps = vector.steps.dropFirst()
        for version in RoomVersion.allCases {
            if let next = steps.first, next.version == version {
                step = next
                steps.removeFirst()
            }
            let draft = vector.draft(in: version)
            let salt = EventBuilderTests.salt
            let pdu = try builder.build(draft, version: version, salt: salt)
            #expect(pdu.eventID.raw == step.id, "in version \(version)")
            #expect(pdu.eventID.referenceHash?.count == 32)
            let redacted = try pdu.redacted(version: version)
            #expect(
                String(decoding: redacted.content, as: UTF8.self) == step.redacted,
                "in version \(version)"
            )
            for event in [pdu, redacted] {
                #expect(event.hasValidID(version: version))
            }
            #expect(pdu.isContentIntact(version: version))
            let trials = try EventBuilder.trials(of: draft, version: version)
            #expect(trials.eventID(salt: salt) == pdu.eventID)
        }
        #expect(steps.isEmpty)
    }

    @Test("A redaction event has a top-level redacts key before room version 11")
    func redacts() throws {
        let vector = try #require(VersionVector.all.first { $0.redacts != nil })
        let key = try #require(SigningKey(version: "1", seed: EventBuilderTests.seed))
        let builder = EventBuilder(server: EventBuilderTests.domain, signingKey: key)
        for version in RoomVersion.allCases {
            let draft = vector.draft(in: version)
            let pdu = try builder.build(draft, version: version, salt: EventBuilderTests.salt)
            let format = try JSONDocument(parsing: pdu.canonicalBytes(version: version)).root
            #expect(format.isCanonical)
            #expect((format["redacts"]?.string == "$abc") == !version.redactsIsInContent)
            #expect(format["content"]?["redacts"]?.string == "$abc")
            let redacted = try pdu.redacted(version: version).canonicalBytes(version: version)
            #expect(try JSONDocument(parsing: redacted).root["redacts"] == nil)
        }
    }

    @Test("Content that survives redaction may contain any number before room version 6")
    func numbers() throws {
        let vector = VersionVector(
            "m.room.power_levels",
            stateKey: "",
            content: #"{"ban":50.57,"events":{"x":1e+16},"kick":12345678901234567890,"users":{}}"#,
            steps: []
        )
        let key = try #require(SigningKey(version: "1", seed: EventBuilderTests.seed))
        let builder = EventBuilder(server: EventBuilderTests.domain, signingKey: key)
        func build(_ version: RoomVersion) throws -> PDU {
            let draft = vector.draft(in: version)
            return try builder.build(draft, version: version, salt: EventBuilderTests.salt)
        }
        // Synapse computes the same ID.
        #expect(try build(.v5).eventID.raw == "$W0RyZa2Lz6Ro0h5gdQ5FKiyA8by4Uy2bYG3qf8ISskE")
        #expect(throws: EventError.self) { try build(.v6) }
    }

    @Test("Redacting non-canonical content produces canonical JSON")
    func disorder() throws {
        let content = Array(#"{ "join_rule": "x", "allow": [ {"b":1, "a":2} ] }"#.utf8)
        let redacted = try RoomVersion.v11.redactedContent(
            type: "m.room.join_rules",
            content: content
        )
        #expect(
            String(decoding: redacted, as: UTF8.self)
                == #"{"allow":[{"a":2,"b":1}],"join_rule":"x"}"#
        )
    }

    @Test("Redaction rejects non-object content for event types that keep keys")
    func notAnObject() {
        for type in ["m.room.create", "m.room.member"] {
            #expect(throws: JSONError.notAnObject) {
                try RoomVersion.v12.redactedContent(type: type, content: Array("[]".utf8))
            }
        }
    }
}
