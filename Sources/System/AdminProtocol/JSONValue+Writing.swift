import MatrixModel

/// A JSON value of the admin protocol, intended for small documents that are read once and
/// displayed.
///
/// Object members keep the order in which the daemon wrote them, because that order determines the
/// columns of a table.
package enum AdminValue: Sendable, Equatable {
    case null
    case bool(Bool)
    case integer(Int64)
    case number(Double)
    case string(String)
    case array([AdminValue])
    case object([Member])

    /// A named field of a JSON object.
    package struct Member: Sendable, Equatable {
        package let name: String
        package let value: AdminValue
        package init(_ name: String, _ value: AdminValue) {
            self.name = name
            self.value = value
        }
    }

    /// Returns the first member with the given name, or nil if there is none or the value is not an
    /// object.
    package subscript(name: String) -> AdminValue? {
        guard case .object(let members) = self else { return nil }
        return members.first { $0.name == name }?.value
    }

    package var string: String? {
        if case .string(let text) = self { text } else { nil }
    }
    package var integer: Int64? {
        if case .integer(let number) = self { number } else { nil }
    }
    package var bool: Bool? {
        if case .bool(let flag) = self { flag } else { nil }
    }
    package var array: [AdminValue]? {
        if case .array(let items) = self { items } else { nil }
    }
    package var object: [Member]? {
        if case .object(let members) = self { members } else { nil }
    }
}

extension AdminValue: ExpressibleByStringLiteral, ExpressibleByIntegerLiteral,
    ExpressibleByBooleanLiteral, ExpressibleByArrayLiteral, ExpressibleByDictionaryLiteral,
    ExpressibleByNilLiteral
{
    package init(stringLiteral value: String) { self = .string(value) }
    package init(integerLiteral value: Int64) { self = .integer(value) }
    package init(booleanLiteral value: Bool) { self = .bool(value) }
    package init(arrayLiteral elements: AdminValue...) { self = .array(elements) }
    package init(dictionaryLiteral elements: (String, AdminValue)...) {
        self = .object(elements.map { Member($0.0, $0.1) })
    }
    package init(nilLiteral: ()) { self = .null }
}

// MARK: - Writing

extension AdminValue {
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
        case .number(let number): text += (number.isFinite ? String(number) : "null").utf8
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
                text.appendJSONString(member.name)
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
