import MatrixModel
import Primitives

extension EventIntent {
    /// Creates a redaction without a reason.
    init(redacting target: EventID) {
        var content = JSONWriter()
        content.object { $0.member("redacts", target) }
        self.init(type: "m.room.redaction", content: content.finish(), redacts: target)
    }
}
