/// The rule that selects the plural form for a number, such as `nplurals=2; plural=(n != 1);`.
///
/// - SeeAlso: GNU gettext manual, "Additional functions for plural forms".
package struct PluralRule: Sendable {
    private typealias Expression = @Sendable (_ n: Int) -> Int
    private typealias Operation = @Sendable (Int, Int) -> Int

    /// The number of plural forms.
    package let formCount: Int
    private let expression: Expression

    /// Parses the value of a `Plural-Forms` header, or returns nil if it is invalid.
    package init?(_ header: Substring) {
        let parts = header.filter { $0 != " " }.split(separator: ";")
        guard parts.count == 2, parts[0].hasPrefix("nplurals="), parts[1].hasPrefix("plural="),
            let count = Int(parts[0].dropFirst("nplurals=".count))
        else { return nil }
        var rest = parts[1].dropFirst("plural=".count)
        guard let expression = Self.conditional(&rest), rest.isEmpty else { return nil }
        self.formCount = count
        self.expression = expression
    }

    /// Returns the index of the plural form for `count`.
    package func form(for count: Int) -> Int { expression(count) }

    /// The binary operators that plural rules use, from the lowest to the highest precedence.
    private static let operators: [[(symbol: String, apply: Operation)]] = [
        [("||", test { $0 != 0 || $1 != 0 })],
        [("&&", test { $0 != 0 && $1 != 0 })],
        [("==", test(==)), ("!=", test(!=))],
        [("<=", test(<=)), (">=", test(>=)), ("<", test(<)), (">", test(>))],
        [("%", remainder)],
    ]

    private static func test(_ holds: @escaping @Sendable (Int, Int) -> Bool) -> Operation {
        { holds($0, $1) ? 1 : 0 }
    }

    private static func remainder(_ dividend: Int, _ divisor: Int) -> Int {
        dividend.remainderReportingOverflow(dividingBy: divisor).partialValue
    }

    private static func conditional(_ rest: inout Substring) -> Expression? {
        guard let condition = binary(&rest, level: 0) else { return nil }
        guard skip("?", &rest) else { return condition }
        guard let yes = conditional(&rest), skip(":", &rest), let no = conditional(&rest)
        else { return nil }
        return { condition($0) != 0 ? yes($0) : no($0) }
    }

    private static func binary(_ rest: inout Substring, level: Int) -> Expression? {
        guard level < operators.count else { return operand(&rest) }
        guard var result = binary(&rest, level: level + 1) else { return nil }
        while let apply = operators[level].first(where: { skip($0.symbol, &rest) })?.apply {
            guard let right = binary(&rest, level: level + 1) else { return nil }
            result = { [left = result] in apply(left($0), right($0)) }
        }
        return result
    }

    private static func operand(_ rest: inout Substring) -> Expression? {
        if skip("n", &rest) { return { $0 } }
        if skip("(", &rest) {
            let inner = conditional(&rest)
            return skip(")", &rest) ? inner : nil
        }
        let digits = rest.prefix { $0.isNumber }
        rest = rest[digits.endIndex...]
        guard let number = Int(digits) else { return nil }
        return { _ in number }
    }

    private static func skip(_ symbol: String, _ rest: inout Substring) -> Bool {
        guard rest.hasPrefix(symbol) else { return false }
        rest = rest.dropFirst(symbol.count)
        return true
    }
}
