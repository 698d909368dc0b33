package import MatrixModel

extension JSONValue {
    /// Returns compact JSON on one line, or human-readable JSON on several lines if `indented` is
    /// true.
    package func json(indented: Bool = false) -> String {
        var text: [UInt8] = []
        write(to: &text, indent: indented ? 0 : nil)
        return String(decoding: text, as: UTF8.self)
    }

    private func write(to text: inout [UInt8], indent: Int?) {
        switch self {
        case .null: text.append(ascii: "null")
        case .bool(let flag): text.append(ascii: flag ? "true" : "false")
        case .integer(let number): text.appendDecimal(number)
        case .double(let number): text += (number.isFinite ? String(number) : "null").utf8
        case .string(let string): text.appendJSONString(string)
        case .array(let items):
            Self.write(items, between: ("[", "]"), to: &text, indent: indent) { item, text, inner in
                item.write(to: &text, indent: inner)
            }
        case .object(let members):
            Self.write(members, between: ("{", "}"), to: &text, indent: indent) {
                member,
                text,
                inner in
                text.appendJSONString(member.key)
                text.append(ascii: inner == nil ? ":" : ": ")
                member.value.write(to: &text, indent: inner)
            }
        }
    }

    private static func write<Item>(
        _ items: [Item],
        between brackets: (StaticString, StaticString),
        to text: inout [UInt8],
        indent: Int?,
        each: (Item, inout [UInt8], Int?) -> Void
    ) {
        func startLine(indent: Int) {
            text.append(ascii: "\n")
            text += repeatElement(UInt8(ascii: " "), count: indent)
        }
        text.append(ascii: brackets.0)
        let inner = indent.map { $0 + 2 }
        for (position, item) in items.enumerated() {
            if position > 0 { text.append(ascii: ",") }
            if let inner { startLine(indent: inner) }
            each(item, &text, inner)
        }
        if let indent, !items.isEmpty { startLine(indent: indent) }
        text.append(ascii: brackets.1)
    }
}
