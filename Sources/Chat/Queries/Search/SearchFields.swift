import Homeserver
import MatrixModel
import Primitives

/// The parts of an event's content that a message search examines.
struct SearchFields {
    /// The number of answers that clients show (MSC3381).
    private static let pollAnswersMax = 20

    /// The texts that are present, such as the body and the file name of a message.
    let all: [String]

    /// Reads the fields from JSON content. For an edit, they come from `m.new_content`.
    init(type: ByteString, content: ArraySlice<UInt8>) {
        let root = try? JSONDocument(parsing: content).root
        let relation = root?["m.relates_to"]
        let isEdit =
            relation?["rel_type"]?.isString("m.replace") == true
            && relation?["event_id"]?.string.flatMap { EventID($0) } != nil
        let current = isEdit ? root?["m.new_content"] : root
        switch type {
        case "m.room.message":
            all = [current?["body"]?.string, current?["filename"]?.string].compactMap { $0 }
        case "m.poll.start", "org.matrix.msc3381.poll.start":
            let poll =
                current?["org.matrix.msc3381.poll.start"] ?? current?["m.poll"]
                ?? current?["m.poll.start"]
            let answers = poll?["answers"]?.elements.prefix(Self.pollAnswersMax).map(Self.plainText)
            all = ([poll?["question"].flatMap(Self.plainText)] + (answers ?? [])).compactMap { $0 }
        case "m.room.name": all = (root?["name"]?.string).map { [$0] } ?? []
        case "m.room.topic": all = (root?["topic"]?.string).map { [$0] } ?? []
        default: all = []
        }
    }

    /// Returns the text of a question or an answer, in any revision of MSC1767.
    private static func plainText(of part: JSONView) -> String? {
        let text =
            part["org.matrix.msc1767.text"] ?? part["m.text"] ?? part["org.matrix.msc1767.message"]
        return text?.string
            ?? text?.elements.first { $0["mimetype"]?.isString("text/plain") ?? true }?["body"]?
            .string
    }

    /// Returns whether events of this kind have searchable fields.
    static func isSearchable(_ header: EventHeaderView) -> Bool { SearchedKey(of: header) != nil }
}

/// A value of `keys` in a search request. Each event type has at most one key.
enum SearchedKey: String, CaseIterable {
    case body = "content.body"
    case name = "content.name"
    case topic = "content.topic"

    init?(of header: EventHeaderView) {
        if !header.isState,
            header.hasType("m.room.message") || header.hasType("m.poll.start")
                || header.hasType("org.matrix.msc3381.poll.start")
        {
            self = .body
        } else if header.isState, header.hasType("m.room.name") {
            self = .name
        } else if header.isState, header.hasType("m.room.topic") {
            self = .topic
        } else {
            return nil
        }
    }
}
