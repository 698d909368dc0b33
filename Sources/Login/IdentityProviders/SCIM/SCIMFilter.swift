package import MatrixModel
import Platform
import Primitives

/// A condition on the attributes of a resource or of a complex value (RFC 7644, section 3.4.2.2).
package indirect enum SCIMFilter: Sendable {
    /// A comparison operator. The parser expresses `ne` as the negation of `eq`.
    package enum Operator: String, Sendable { case eq, co, sw, ew, gt, ge, lt, le }

    case and(SCIMFilter, SCIMFilter)
    case or(SCIMFilter, SCIMFilter)
    case not(SCIMFilter)
    case present(SCIMAttribute)
    case compare(SCIMAttribute, Operator, JSONValue)
    /// At least one value of a complex attribute matches.
    case within(SCIMAttribute, SCIMFilter)

    /// Parses a filter for a resource type.
    package init(_ text: String, for type: SCIMAttribute) throws(MatrixError) {
        var parser = try SCIMParser(text, failingAs: .invalidFilter)
        self = try parser.filter(in: type)
        try parser.finish()
    }

    /// Returns whether an object, whose keys are spelled as in the schema, meets the condition.
    package func matches(_ object: JSONValue) -> Bool {
        switch self {
        case .and(let left, let right): left.matches(object) && right.matches(object)
        case .or(let left, let right): left.matches(object) || right.matches(object)
        case .not(let filter): !filter.matches(object)
        case .present(let attribute): object[attribute.name].map { $0 != [] } == true
        case .compare(let attribute, let comparison, let operand):
            object[attribute.name].map { attribute.compare($0, comparison, operand) } == true
        case .within(let attribute, let filter):
            object[attribute.name].map { ($0.elements ?? [$0]).contains(where: filter.matches) }
                == true
        }
    }

    /// Returns values of indexed attributes, one of which every match has. Returns nil if only a
    /// scan can find all matches.
    package func keys(among indexed: [String]) -> [(name: String, value: String)]? {
        switch self {
        case .compare(let attribute, .eq, .string(let value)) where indexed.contains(attribute.name):
            [(attribute.name, value)]
        case .and(let left, let right): left.keys(among: indexed) ?? right.keys(among: indexed)
        case .or(let left, let right):
            left.keys(among: indexed).flatMap { keys in right.keys(among: indexed).map { keys + $0 }
            }
        default: nil
        }
    }

    /// Returns whether the result depends on a top-level attribute.
    package func reads(_ name: String) -> Bool {
        switch self {
        case .and(let left, let right), .or(let left, let right):
            left.reads(name) || right.reads(name)
        case .not(let filter): filter.reads(name)
        case .present(let attribute), .compare(let attribute, _, _), .within(let attribute, _):
            attribute.name == name
        }
    }
}

extension SCIMAttribute {
    fileprivate func compare(
        _ value: JSONValue,
        _ comparison: SCIMFilter.Operator,
        _ operand: JSONValue
    ) -> Bool {
        guard let left = value.string.map(sortKey), let right = operand.string.map(sortKey) else {
            return value == operand
        }
        return switch comparison {
        case .eq: left == right
        case .co: left.indices.contains { left[$0...].starts(with: right) }
        case .sw: left.starts(with: right)
        case .ew: left.suffix(right.count).elementsEqual(right)
        case .gt: right.lexicographicallyPrecedes(left)
        case .ge: !left.lexicographicallyPrecedes(right)
        case .lt: left.lexicographicallyPrecedes(right)
        case .le: !right.lexicographicallyPrecedes(left)
        }
    }

    private func sortKey(_ text: String) -> [UInt8] {
        if kind == .dateTime, let time = parseUTC(text) { return Array(utc(time).utf8) }
        return Array((traits.contains(.caseExact) ? text : text.lowercased()).utf8)
    }
}
