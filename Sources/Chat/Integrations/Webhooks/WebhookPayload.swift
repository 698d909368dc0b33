import Platform
import HTTPService
package import MatrixModel
import MessageText
import Primitives

/// A lenient reader of the body of an incoming webhook.
///
/// Scripts build their JSON by hand and seldom check the response, so Slack and Mattermost accept
/// much that is not JSON. The reader repairs such a body in one pass, and then parses it strictly.
///
/// It accepts multipart and unencoded forms; Latin-1, Windows-1252, damaged UTF-8 and UTF-16 with a
/// byte order mark; single quotes, raw line breaks and unknown escapes; unquoted and repeated keys;
/// trailing commas; and Python's `True`, `False` and `None`.
package struct WebhookPayload {
    static let bytesMax = 256 << 10

    private static let limits = {
        // The escape of a control character has six bytes.
        var limits = JSONLimits(bytes: 6 * bytesMax, depth: 16, values: 10_000)
        limits.rejectsDuplicateKeys = false
        return limits
    }()
    /// The keys are compared as bytes, because `CombiningMarks` has not checked the body yet.
    private static let pythonWords: [ByteString: String] = [
        "True": "true", "False": "false", "None": "null",
    ]

    private var rest: ArraySlice<UInt8>
    private var json: [UInt8] = []

    /// Parses a body that is a JSON object, or a form with that object in the field `payload`.
    package static func parse(_ body: [UInt8], contentType: String?) throws(MatrixError) -> JSONView
    {
        var text = decoded(body)
        // `curl -d` labels JSON as a form, so the content type does not determine the format.
        if text.first != UInt8(ascii: "{") {
            let parts = MultipartForm(body, contentType: contentType)?.parts
            let part = parts?.first { $0.name == "payload" }.map { Array($0.content) }
            text = (part ?? formField(in: text)).map(decoded) ?? text
        }
        var reader = WebhookPayload(rest: text)
        reader.readObject()
        do throws(JSONError) {
            return try JSONDocument(parsing: reader.json, limits: limits).root
        } catch {
            throw MatrixError(error)
        }
    }

    /// Returns the bytes in UTF-8, without a byte order mark and leading white space.
    private static func decoded(_ bytes: [UInt8]) -> ArraySlice<UInt8> {
        var text = String(decoding: bytes, as: UTF8.self)
        // A script that cuts UTF-8 inside a character must damage only that character.
        let isUTF8 = text.unicodeScalars.contains { !$0.isASCII && $0 != "\u{FFFD}" }
        if !isUTF8 || bytes[0] >= 0xFE { text = String(guessingEncodingOf: bytes) }
        return Array(text.utf8).trimmingPrefix("\u{FEFF}".utf8).drop(while: \.isSpace)
    }

    /// Decodes the field `payload` and all that follows, because `curl -d` does not encode `&`.
    private static func formField(in form: ArraySlice<UInt8>) -> [UInt8]? {
        let name = "payload=".utf8
        let items = form.split(separator: UInt8(ascii: "&"))
        guard let item = items.first(where: { $0.starts(with: name) }) else { return nil }
        let value = form[(item.startIndex + name.count)...]
        let isEncoded = !value.contains { " \"".utf8.contains($0) }
        return PercentCoding.decodeBytes(value, plusIsSpace: isEncoded, isLenient: true)
    }

    /// Copies the first object, and ignores what follows it.
    private mutating func readObject() {
        var depth = 0
        while let byte = rest.first {
            let word = rest.prefix { !$0.isSpace && !"{}[]:,\"'".utf8.contains($0) }
            rest.removeFirst(max(1, word.count))
            switch Unicode.Scalar(byte) {
            case "\"", "'": readString(until: byte)
            case "{", "[":
                depth += 1
                json.append(byte)
            case "}", "]":
                depth -= 1
                json.append(byte)
                if depth == 0 { return }
            case "," where nextToken == "}" || nextToken == "]": break
            case _ where word.isEmpty: json.append(byte)
            default:
                let word = String(decoding: word, as: UTF8.self)
                let value = Self.pythonWords[ByteString(word)] ?? word
                json += (nextToken == ":" ? "\"\(word)\"" : value).utf8
            }
        }
    }

    private var nextToken: Unicode.Scalar? { rest.first { !$0.isSpace }.map { Unicode.Scalar($0) } }

    private mutating func readString(until quote: UInt8) {
        json += "\"".utf8
        while let byte = rest.popFirst(), byte != quote {
            switch Unicode.Scalar(byte) {
            case "\\": readEscape()
            case "\"": json += #"\""#.utf8
            case ..<" ": json += (#"\u00"# + hexadecimal([byte])).utf8
            default: json.append(byte)
            }
        }
        json += "\"".utf8
    }

    /// Reads what follows a backslash. A backslash that begins no escape is text, as in `C:\Users`.
    private mutating func readEscape() {
        func codeUnit(after prefix: String) -> UInt16? {
            guard rest.starts(with: prefix.utf8) else { return nil }
            let digits = rest.dropFirst(prefix.count).prefix(4).compactMap(hexDigit)
            return digits.count == 4 ? digits.reduce(0) { $0 << 4 | UInt16($1) } : nil
        }
        if let unit = codeUnit(after: "u") {
            rest.removeFirst(5)
            var units = [unit]
            while let next = codeUnit(after: #"\u"#) {
                units.append(next)
                rest.removeFirst(6)
            }
            // Decoding replaces an unpaired surrogate.
            let text = JSONValue.string(String(decoding: units, as: UTF16.self))
            json += text.serialized().dropFirst().dropLast()
        } else if rest.first == UInt8(ascii: "'") {
            json.append(rest.removeFirst())
        } else if let next = rest.first, #""\/bfnrt"#.utf8.contains(next) {
            json += [UInt8(ascii: "\\"), rest.removeFirst()]
        } else {
            json += #"\\"#.utf8
        }
    }
}
