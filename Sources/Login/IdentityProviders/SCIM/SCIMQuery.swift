package import MatrixModel

/// The filter, the page and the choice of attributes of a request (RFC 7644, section 3.4.2).
package struct SCIMQuery: Sendable {
    static let countMax = 200
    private static let pathsMax = 100

    package let filter: SCIMFilter?
    /// The position of the first result, starting at 1.
    package let startIndex: Int
    package let count: Int
    private let included: [SCIMPath]?
    private let excluded: [SCIMPath]

    /// Parses the query items of a URL, given as an object, or the body of a search request.
    package init(_ parameters: JSONValue, for type: SCIMAttribute) throws {
        func parameter(_ name: String) -> JSONValue? {
            parameters[anyCase: name].flatMap { $0 == .null ? .none : .some($0) }
        }
        func number(_ name: String) throws -> Int? {
            guard let value = parameter(name) else { return nil }
            guard let number = value.integer ?? value.string.flatMap({ Int64($0) }) else {
                throw MatrixError.scim(.invalidValue, "The parameter \(name) must be an integer.")
            }
            return Int(number)
        }
        func paths(_ name: String) throws -> [SCIMPath]? {
            guard let value = parameter(name) else { return nil }
            let names = (value.elements ?? [value]).compactMap(\.string).flatMap {
                $0.split(separator: ",")
            }
            guard names.count <= Self.pathsMax else {
                throw MatrixError.scim(.invalidValue, "List at most \(Self.pathsMax) attributes.")
            }
            return names.isEmpty
                ? nil : try names.compactMap { try SCIMPath.parse(String($0), for: type) }
        }
        filter = try parameter("filter").map { try SCIMFilter($0.string ?? "", for: type) }
        startIndex = max(1, try number("startIndex") ?? 1)
        count = min(max(0, try number("count") ?? Self.countMax), Self.countMax)
        included = try paths("attributes")
        excluded = try paths("excludedAttributes") ?? []
    }

    /// Whether the request lists the attributes to return.
    package var listsAttributes: Bool { included != nil }

    /// Returns whether the response contains an attribute, or the given sub-attribute of it.
    package func returns(_ name: String, child: String? = nil) -> Bool {
        func covers(_ path: SCIMPath) -> Bool {
            path.attribute.name == name && (path.child == nil || path.child?.name == child)
        }
        if name == "id" || name == "schemas" { return true }
        return !excluded.contains(where: covers)
            && included?.contains { child == nil ? $0.attribute.name == name : covers($0) } != false
    }

    /// Returns the requested attributes of a resource.
    package func project(_ resource: JSONValue) -> JSONValue {
        func project(_ value: JSONValue, of name: String) -> JSONValue {
            switch value {
            case .array(let items): .array(items.map { project($0, of: name) })
            case .object(let members): .object(members.filter { returns(name, child: $0.key) })
            default: value
            }
        }
        let members = (resource.members ?? []).filter { returns($0.key) }
        return .object(members.map { JSONValue.Member($0.key, project($0.value, of: $0.key)) })
    }
}
