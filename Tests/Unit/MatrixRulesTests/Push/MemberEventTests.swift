import MatrixModel
import MatrixRules
import Testing

/// Tests that push evaluation skips member events unless a rule could notify for them.
@Suite("Push rules and member events")
struct MemberEventTests {
    /// Returns whether any member event of another user notifies Alice, who is in the room.
    private func notifies(_ scene: PushScene) -> Bool {
        ["join", "leave", "invite", "ban", "knock"].contains { membership in
            scene.outcome(
                "m.room.member",
                #"{"membership":"\#(membership)","displayname":"Alice"}"#,
                stateKey: dave.raw
            ).notifies
        }
    }

    @Test("Member events are skipped under the default rules and typical user-defined rules")
    func skipped() throws {
        var scene = PushScene()
        #expect(PushRuleSet.defaults.ignoresMemberEvents && !notifies(scene))
        let quiet = #"{"actions":[]}"#
        try scene.rules.put(.room, "!quiet:example.org", json(quiet))
        try scene.rules.put(.sender, bob.raw, json(quiet))
        try scene.rules.put(.content, "word", json(#"{"pattern":"alice","actions":["notify"]}"#))
        let muted = #"[{"kind":"event_match","key":"room_id","pattern":"\#(room.raw)"}]"#
        let mute = json(#"{"conditions":\#(muted),"actions":[]}"#)
        try scene.rules.put(.override, "muted", mute)
        scene = try scene.with(#"[{"kind":"event_match","key":"type","pattern":"m.custom"}]"#)
        #expect(PushRuleSet(scene.rules).ignoresMemberEvents && !notifies(scene))
    }

    @Test(
        "Member events are evaluated if a rule could notify for them",
        arguments: [
            "[]", #"[{"kind":"event_match","key":"type","pattern":"m.room.member"}]"#,
            #"[{"kind":"event_match","key":"type","pattern":"m.room.*"}]"#,
            #"[{"kind":"event_match","key":"content.membership","pattern":"leave"}]"#,
        ]
    )
    func evaluated(conditions: String) throws {
        let scene = try PushScene().with(conditions)
        #expect(!PushRuleSet(scene.rules).ignoresMemberEvents && notifies(scene))
    }
}
