package import MatrixModel

/// The operations of a PATCH request (RFC 7644, section 3.5.2).
///
/// Operations on unknown attributes are ignored, because providers send many attributes by default.
package struct SCIMPatch: Sendable {
    private enum Verb: String { case add, replace, remove }

    private struct Operation {
        let verb: Verb
        let path: SCIMPath
        let value: JSONValue
    }

    /// The maximum number of values of a multi-valued attribute other than `members`.
    private static let valuesMax = 20
    /// The maximum number of operations on attributes other than `members`.
    private static let operationsMax = 100

    private let type: SCIMAttribute
    private var operations: [Operation] = []
    /// Whether all members leave the group before `members` applies.
    package private(set) var clearsMembers = false
    /// The changes of a group's members in order. They are separate from the other operations, so
    /// that their cost does not depend on the size of the group.
    package private(set) var members: [(id: String, isMember: Bool)] = []

    /// Parses the body of a PATCH request.
    package init(_ body: JSONValue, for type: SCIMAttribute) throws(MatrixError) {
        self.type = type
        guard let items = body[anyCase: "Operations"]?.elements else {
            throw .scim(.invalidSyntax, "A PATCH request needs the array Operations.")
        }
        for item in items {
            let given = item[anyCase: "value"]
            guard let verb = Verb(rawValue: item[anyCase: "op"]?.string?.lowercased() ?? ""),
                verb == .remove || given != .none
            else { throw .scim(.invalidSyntax, "Use add or replace with a value, or remove.") }
            if let text = item[anyCase: "path"]?.string {
                guard let path = try SCIMPath.parse(text, for: type) else { continue }
                guard !path.attribute.traits.contains(.readOnly) else {
                    throw .scim(.mutability, "Omit the read-only attribute \(path.attribute.name).")
                }
                try append(verb, path, given ?? .null)
                continue
            }
            guard verb != .remove, let values = given?.members else {
                throw .scim(.noTarget, "The operation has no target. Add a path.")
            }
            // Entra ID uses paths as keys, and Okta includes the read-only `id`.
            for member in values {
                if let path = try SCIMPath.parse(member.key, for: type),
                    !path.attribute.traits.contains(.readOnly)
                {
                    try append(verb, path, member.value)
                }
            }
        }
    }

    /// Creates the patch that has the effect of a POST or PUT request.
    package init(replacingWith body: JSONValue, for type: SCIMAttribute) throws(MatrixError) {
        self.type = type
        for child in type.children where !child.traits.contains(.readOnly) {
            // An omission must neither unlock an account nor empty a group.
            let isKept = ["active", "members", "externalId"].contains(child.name)
            let value = body[anyCase: child.name]
            if isKept, value == .none { continue }
            try child.checkPresence(of: value)
            let path = SCIMPath(attribute: child)
            if child.kind == .complex { try append(.remove, path, .null) }
            try append(.replace, path, value ?? .null)
        }
    }

    private mutating func append(
        _ verb: Verb,
        _ path: SCIMPath,
        _ value: JSONValue
    ) throws(MatrixError) {
        if path.attribute.name == "members" { return try changeMembers(verb, path, value) }
        guard verb != .remove || !path.attribute.traits.contains(.required) else {
            throw .scim(
                .mutability,
                "The attribute \(path.attribute.name) is required. Replace it instead."
            )
        }
        guard operations.count < Self.operationsMax else {
            throw .scim(.invalidValue, "Send at most \(Self.operationsMax) operations at a time.")
        }
        operations.append(Operation(verb: verb, path: path, value: value))
    }

    private mutating func changeMembers(
        _ verb: Verb,
        _ path: SCIMPath,
        _ value: JSONValue
    ) throws(MatrixError) {
        let keys = path.filter?.keys(among: ["value"])
        guard path.child == nil, path.filter == nil || (keys != nil && verb != .add) else {
            throw .scim(.invalidPath, "Use the path members, or members[value eq \"ID\"].")
        }
        if let keys, let filter = path.filter {
            for key in keys where filter.matches(["value": .string(key.value)]) {
                members.append((key.value, false))
            }
        } else if verb == .replace || (verb == .remove && value == .null) {
            (clearsMembers, members) = (true, [])
        }
        // Entra ID lists the members to remove as the value.
        for item in try path.attribute.normalize(value)?.elements ?? [] {
            if let id = item["value"]?.string { members.append((id, verb != .remove)) }
        }
    }

    /// Whether the operations set `active` to false, regardless of the validity of other values.
    package var deactivates: Bool {
        guard let last = operations.last(where: { $0.path.attribute.name == "active" }) else {
            return false
        }
        return (try? Self.apply(last, toItem: .null))?.bool == false
    }

    /// Returns the writable attributes of a resource after the operations.
    package func apply(to resource: JSONValue) throws(MatrixError) -> JSONValue {
        var resource = resource
        for operation in operations {
            let attribute = operation.path.attribute
            let old = resource[attribute.name] ?? .null
            resource[attribute.name] =
                attribute.isMultiValued
                ? .array(try Self.apply(operation, toList: old.elements ?? []))
                : try Self.apply(operation, toItem: old)
        }
        return try type.resource(from: resource)
    }

    /// Returns the changed value, which is null if it was removed.
    private static func apply(
        _ operation: Operation,
        toItem old: JSONValue
    ) throws(MatrixError) -> JSONValue {
        let attribute = operation.path.attribute
        var value = operation.verb == .remove ? .null : operation.value
        if let child = operation.path.child { value = [child.name: value] }
        // The first member with a name wins, so sub-attributes that the request omits remain.
        if let new = value.members, let kept = old.members { value = .object(new + kept) }
        return try attribute.normalizeItem(value) ?? .null
    }

    private static func apply(
        _ operation: Operation,
        toList old: [JSONValue]
    ) throws(MatrixError) -> [JSONValue] {
        let path = operation.path
        let tooMany = MatrixError.scim(
            .invalidValue,
            "Send at most \(valuesMax) \(path.attribute.name)."
        )
        var items = old
        if path.filter == nil, path.child == nil {
            let given = try path.attribute.normalize(operation.value)?.elements ?? []
            guard given.count <= valuesMax else { throw tooMany }
            switch operation.verb {
            case .add: items += given.filter { !old.contains($0) }
            case .replace: return given
            case .remove:
                return old.filter { item in
                    operation.value != .null && !given.contains { $0["value"] == item["value"] }
                }
            }
        } else {
            let selected = old.indices.filter { path.filter?.matches(old[$0]) != false }
            for index in selected { items[index] = try apply(operation, toItem: old[index]) }
            if selected.isEmpty, operation.verb != .remove {
                // Entra ID sets `emails[type eq "work"].value` even if there is no such address.
                guard case .compare(let key, .eq, let value)? = path.filter else {
                    throw .scim(.noTarget, "No value matches the path. Add the value first.")
                }
                items.append(try apply(operation, toItem: [key.name: value]))
            }
        }
        guard items.count <= valuesMax else { throw tooMany }
        if let primary = items.lastIndex(where: { $0["primary"] == true && !old.contains($0) }) {
            for index in items.indices where index != primary && items[index]["primary"] == true {
                items[index]["primary"] = false
            }
        }
        return items.filter { $0 != .null }
    }
}
