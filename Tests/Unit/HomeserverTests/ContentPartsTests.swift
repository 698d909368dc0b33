import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

/// Tests that the event content that survives a redaction is readable without a key.
@Suite("Clear and encrypted parts of event content")
struct ContentPartsTests {
    @Test(
        "The content that survives a redaction is readable without a key",
        arguments: RoomVersion.allCases
    )
    func redaction(version: RoomVersion) throws {
        let contents = [
            "m.room.member": #"""
            {"displayname":"B","join_authorised_via_users_server":"@a:t","membership":"invite",
            "third_party_invite":{"display_name":"b","signed":{"mxid":"@b:t","token":"x"}}}
            """#,
            "m.room.join_rules": #"{"allow":[],"join_rule":"restricted"}"#,
            "m.room.redaction": #"{"reason":"r","redacts":"$e"}"#,
        ]
        for (type, text) in contents {
            let content = try JSONDocument(parsing: text).root.canonical()
            let parts = ContentParts(
                type: ByteString(type),
                sender: "@a:t",
                stateKey: "@b:t",
                content: content,
                in: version
            )
            #expect(
                try version.redactedContent(type: type, content: parts.clear)
                    == version.redactedContent(type: type, content: content)
            )
        }
    }
}
