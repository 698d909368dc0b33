extension Record {
    private var access: String { options.flags.contains(.internal) ? "" : "package " }

    /// Adds the type with its initialiser and its codec.
    func generate(into code: inout Output, _ schemas: Schemas) throws {
        let isExternal = options.flags.contains(.external)
        let path = name.split(separator: ".")
        let outer = isExternal ? [] : path.dropLast()
        if !outer.isEmpty { code.add("extension \(outer.joined(separator: ".")) {", from: line) }
        let type = "\(access)\(cases.isEmpty ? "struct" : "enum") \(path.last!): \(protocols)"
        code.declare(isExternal ? "extension \(name) {" : "\(type) {", from: line)
        if let kind { code.add("\(access)static var kind: UInt8 { \(kind) }") }
        if let version = options.version {
            code.add("\(access)static var version: UInt8 { \(version) }", from: line)
        }
        if let level {
            code.add("\(access)static var introduced: FeatureLevel { \(level.code) }", from: line)
        }
        if let impliedAccount = options.impliedAccount {
            code.add("\(access)var impliedAccount: UserID? { \(impliedAccount) }", from: line)
        }
        if !cases.isEmpty {
            try generateUnion(into: &code, schemas)
        } else if !isExternal {
            try generateStruct(into: &code, schemas)
        }
        code.add(outer.isEmpty ? "}" : "}}")
    }

    private func generateStruct(into code: inout Output, _ schemas: Schemas) throws {
        for var field in fields {
            if options.flags.contains(.internal) { field.modifiers = "internal" }
            code.declare(field.declaration, from: field.line)
        }
        if !options.flags.contains(.customInit) {
            let parameters = parameters ?? fields.map { ("", $0) }
            let list = parameters.map { "\($0)\($1.name): \($1.type)\($1.defaultSuffix)" }
            // Other modules get access to an internal field only if an `init` line asks for it.
            let isPublic = self.parameters != nil || !fields.contains { $0.modifiers == "internal" }
            code.add("\(isPublic ? access : "")init(\(list.joined(separator: ", "))) {", from: line)
            for (_, field) in parameters { code.add("self.\(field.name) = \(field.name)") }
            code.add("}", from: line)
        }
        if keyword == .fact, let items = schemas.sealedItems(of: self, in: "self") {
            code.add("\(access)var encryptedItems: [[UInt8]] { \(items) }", from: line)
        }
        guard keyword != .message, !options.flags.contains(.customCodec) else { return }
        let codecs = try fields.filter(\.isStored).map {
            (field: $0, codec: try Codec.of($0, "self.\($0.name)", schemas.numbers))
        }
        code.add("\(access)func encode(into writer: inout ByteWriter) {")
        for (field, codec) in codecs { code.add(codec.write, from: field.line) }
        code.add("}\n\(access)init(from reader: inout ByteReader) throws(DecodeError) {")
        for (field, codec) in codecs {
            code.add("self.\(field.name) = try \(codec.read)", from: field.line)
        }
        code.add(options.flags.contains(.checked) ? "try check() }" : "}", from: line)
    }

    private func generateUnion(into code: inout Output, _ schemas: Schemas) throws {
        var (encoder, decoder) = (Output(), Output())
        for item in cases {
            let labels = item.values.map { $0.name.isEmpty ? "" : "\($0.name): " }
            let codecs = try item.values.enumerated().map {
                try Codec.of($1, "value\($0)", schemas.numbers)
            }
            func call(_ argument: (Int) -> String) -> String {
                let arguments = labels.indices.map(argument).joined(separator: ", ")
                return labels.isEmpty ? item.name : "\(item.name)(\(arguments))"
            }
            let declaration = call {
                "\(labels[$0])\(item.values[$0].type)\(item.values[$0].defaultSuffix)"
            }
            code.declare("case \(declaration)", from: item.line)
            encoder.add("case .\(call { "let value\($0)" }): writer.u8(\(item.tag))")
            for codec in codecs { encoder.add(codec.write, from: item.line) }
            decoder.add("case \(item.tag):")
            decoder.add(
                "self = .\(call { "\(labels[$0])try \(codecs[$0].read)" })",
                from: item.line
            )
        }
        code.add(
            """
            \(access)func encode(into writer: inout ByteWriter) {
            switch self {
            \(encoder.text)}}
            \(access)init(from reader: inout ByteReader) throws(DecodeError) {
            switch try reader.u8() {
            \(decoder.text)case let tag: throw .unknownKind(UInt64(tag))
            }}
            """
        )
    }
}

extension Schemas {
    /// Returns an expression that lists the `sealed` fields of a record and of the records in it, or
    /// nil if there are none.
    func sealedItems(of record: Record, in value: String) -> String? {
        func items(_ type: FieldType, of field: Field, in value: String) -> String? {
            switch type {
            case .optional(let inner):
                items(inner, of: field, in: "$0").map { "(\(value).map { \($0) } ?? [])" }
            case .list(let inner):
                items(inner, of: field, in: "$0").map { "\(value).flatMap { \($0) }" }
            case .dictionary(_, let inner): items(.list(inner), of: field, in: "\(value).values")
            case .named where field.encoding == "sealed": "[\(value)]"
            case .named(let name):
                self.record(named: name, inside: record.name).flatMap {
                    sealedItems(of: $0, in: value)
                }
            }
        }
        func joined(_ parts: [String]) -> String? {
            parts.count < 2 ? parts.first : "Array([\(parts.joined(separator: ", "))].joined())"
        }
        let branches = record.cases.compactMap { item -> String? in
            let parts = item.values.enumerated().map { items($1.type, of: $1, in: "value\($0)") }
            let names = parts.indices.map { parts[$0] == nil ? "_" : "let value\($0)" }
            return joined(parts.compactMap { $0 }).map {
                "if case .\(item.name)(\(names.joined(separator: ", "))) = value { return \($0) }; "
            }
        }
        guard branches.isEmpty else {
            return
                "{ (value: \(record.name)) -> [[UInt8]] in \(branches.joined())return [] }(\(value))"
        }
        return joined(
            record.fields.compactMap { items($0.type, of: $0, in: "\(value).\($0.name)") }
        )
    }
}
