package import Localization
import Primitives

/// The translated plain text of an email. Only the layout produces HTML.
///
/// The texts may contain hostile names: each text is reduced to one line of limited length, and a
/// URL is dropped unless it is a web address.
package struct EmailContent: Sendable, Hashable {
    /// The main link of a message.
    package struct Button: Sendable, Hashable {
        let label: String
        let url: String?

        package init(_ label: String, url: String) {
            (self.label, self.url) = (singleLine(label), webAddress(url))
        }
    }

    /// An entry of a list, with an optional second line and link.
    package struct Item: Sendable, Hashable {
        let text: String
        let detail: String?
        let url: String?

        package init(_ text: String, detail: String? = nil, url: String? = nil) {
            (self.text, self.detail) = (singleLine(text), detail.map { singleLine($0) })
            self.url = url.flatMap(webAddress)
        }
    }

    /// The maximum number of paragraphs, of items and of notes.
    private static let partsMax = 20

    let language: PageLanguage
    let subject: String
    let paragraphs: [String]
    let list: [Item]
    var button: Button?
    let notes: [String]
    let unsubscribeURL: String?

    /// Creates the content. The parameters have the order in which the message shows them.
    ///
    /// - Parameter subject: The subject, which is also the heading.
    /// - Parameter notes: The small print below the button.
    package init(
        language: PageLanguage,
        subject: String,
        paragraphs: [String],
        list: [Item] = [],
        button: Button? = nil,
        notes: [String] = [],
        unsubscribeURL: String? = nil
    ) {
        self.language = language
        self.subject = singleLine(subject, bytesMax: 400)
        self.paragraphs = paragraphs.prefix(Self.partsMax).map { singleLine($0) }
        self.list = Array(list.prefix(Self.partsMax))
        self.button = button
        self.notes = notes.prefix(Self.partsMax).map { singleLine($0) }
        self.unsubscribeURL = unsubscribeURL.flatMap(webAddress)
    }

    func encode(into writer: inout ByteWriter) {
        writer.string(language.rawValue)
        writer.string(subject)
        writer.varint(paragraphs.count)
        for paragraph in paragraphs { writer.string(paragraph) }
        writer.varint(list.count)
        for item in list {
            writer.string(item.text)
            writer.optional(item.detail)
            writer.optional(item.url)
        }
        writer.bool(button != nil)
        if let button {
            writer.string(button.label)
            writer.string(button.url ?? "")
        }
        writer.varint(notes.count)
        for note in notes { writer.string(note) }
        writer.optional(unsubscribeURL)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        language = PageLanguage(rawValue: try reader.string()) ?? .english
        subject = try reader.string()
        paragraphs = try reader.list(limit: Self.partsMax) { reader throws(DecodeError) in
            try reader.string()
        }
        list = try reader.list(limit: Self.partsMax) { reader throws(DecodeError) in
            try Item(reader.string(), detail: reader.optionalString(), url: reader.optionalString())
        }
        button = try reader.bool() ? Button(reader.string(), url: reader.string()) : nil
        notes = try reader.list(limit: Self.partsMax) { reader throws(DecodeError) in
            try reader.string()
        }
        unsubscribeURL = try reader.optionalString()
    }
}

/// Replaces line breaks with spaces, removes changes of the text direction, and cuts a long text.
func singleLine(_ text: String, bytesMax: Int = 1_000) -> String {
    var line = ""
    for scalar in text.unicodeScalars where !scalar.properties.isBidiControl {
        guard line.utf8.count < bytesMax else { return line + "…" }
        switch scalar.properties.generalCategory {
        case .control, .lineSeparator, .paragraphSeparator: line += " "
        default: line.unicodeScalars.append(scalar)
        }
    }
    return line
}

private func webAddress(_ url: String) -> String? {
    let isWeb = url.hasPrefix("https://") || url.hasPrefix("http://")
    return isWeb && !url.utf8.contains(0x20) && singleLine(url, bytesMax: 2_000) == url ? url : nil
}
