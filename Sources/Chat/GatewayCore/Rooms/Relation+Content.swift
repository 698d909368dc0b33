package import Homeserver
package import MatrixModel
import Primitives

extension Relation {
    /// Parses `m.relates_to` into the form that projections index. Returns nil if it is absent or
    /// has another form.
    package init?(of content: JSONView) {
        guard let relates = content["m.relates_to"], let kind = relates["rel_type"]?.string,
            let text = relates["event_id"]?.string, kind.utf8.count <= 255,
            let target = EventID(text)
        else { return nil }
        self.init(kind: ByteString(kind), eventID: target)
    }
}
