import MatrixModel
import MatrixRules
import Testing

/// Tests that push evaluation ignores mentions that are too long to be user IDs.
@Suite("Events prepared for push rules")
struct PushEventTests {
    @Test("Mentions that are too long to be user IDs are ignored")
    func longMentions() {
        let ids = [255, 256].map { String(repeating: "a", count: $0) }
        let content = json(#"{"m.mentions":{"user_ids":["\#(ids[0])","\#(ids[1])"]}}"#)
        let event = PushEvent(type: "m.room.message", sender: bob, roomID: room, content: content)
        #expect(event.mentionedUsers == [UserID(trusted: ids[0])])
    }
}
