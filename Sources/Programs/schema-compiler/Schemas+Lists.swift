/// The code that lists the declarations of all features.
extension Schemas {
    func generateLists(of module: String, into code: inout Output) throws {
        switch module {
        case "PeerCatalogue":
            // The scheduler's own messages are cases of `PeerMessage` instead.
            let peers = records(.peer).filter { $0.line.module != "Partitions" }

            let types = peers.map { "\($0.name).self" }.joined(separator: ", ")
            code.add("let declaredMessages: [any PeerPayload.Type] = [\(types)]")
        case "Projections":
            code.add("/// The byte of a key in the `state` database that follows the generation.")
            code.add("package enum Table: UInt8, Sendable, CaseIterable {")
            for table in stateTables.sorted(by: { $0.number < $1.number }) {
                code.add(since: table.options.level) {
                    $0.declare("case \(table.name) = \(table.number)", from: table.line)
                }
            }
            code.add("}")
        case "Homeserver":
            generateEnum("Fact", of: .fact, into: &code)
            code.add("extension Command {")
            generateEnum("Action", of: .command, into: &code)
            code.add("}\nextension Table {")
            code.add(
                "func impliedAccount(_ key: inout KeyParser, _ value: ArraySlice<UInt8>) throws -> UserID? {"
            )
            code.add("switch self {")
            for table in stateTables {
                guard let account = table.options.impliedAccount else { continue }
                code.add("case .\(table.name):")
                code.add("return \(account)", from: table.line)
            }
            code.add("default: return nil\n}}}")
        case "Configuration": try generateConfiguration(into: &code)
        case "AdminProtocol":
            code.add("package struct CommandCatalogue: Sendable {")
            for command in adminCommands { command.generateDefinition(into: &code) }
            code.add("}")
        case "AdminAPI":
            code.add("extension CommandHandlers { mutating func addFeatures() {")
            for (feature, commands) in Dictionary(grouping: adminCommands, by: \.line.feature)
                .sorted(by: { $0.key < $1.key })
            {
                code.add("add\(feature)()", from: commands[0].line)
            }
            code.add("}}")
        case "warbler":
            code.add("import AdminProtocol\nimport ArgumentParser")
            for command in adminCommands { try command.generateCLI(into: &code, self) }
            for group in commandGroups { group.generate(into: &code) }
            let types = commandGroups.map { "\($0.type).self" }.joined(separator: ", ")
            code.add("let declaredCommandGroups: [any ParsableCommand.Type] = [\(types)]")
        default: break
        }
    }

    /// Adds an enum with a case for each fact or command, and the decoder that selects the case.
    private func generateEnum(_ name: String, of keyword: Record.Keyword, into code: inout Output) {
        func addEach(_ line: (Record, _ name: String) -> String) {
            for record in records(keyword) {
                code.add(since: record.level) { $0.add(line(record, record.name.lowerCamelCase)) }
            }
        }
        code.add("package enum \(name): Hashable, Sendable {")
        addEach {
            "\($0.options.flags.contains(.indirect) ? "indirect " : "")case \($1)(\($0.name))"
        }
        code.add("package var payload: any \(keyword.protocols) { switch self {")
        addEach { "case .\($1)(let payload): payload" }
        code.add("}}\npackage init(from reader: inout ByteReader) throws(DecodeError) {")
        code.add("let kind = try reader.u8(), version = try reader.u8()\nswitch kind {")
        addEach { "case \($0.kind!): self = .\($1)(try \($0.name).read(version, from: &reader))" }
        code.add("default: throw .unknownKind(UInt64(kind))\n}}}")
    }

    private func generateConfiguration(into code: inout Output) throws {
        let named = sections.filter { !$0.isListEntry }
        code.add("package struct Configuration: Sendable, Equatable {")
        for section in named {
            code.add("package var \(section.key.camelCase) = \(section.type)()", from: section.line)
        }
        for field in configurationFields { code.declare(field.declaration, from: field.line) }
        code.add("package init() {}")
        for section in sections { section.generateType(into: &code) }
        code.add("}\nextension ConfigurationSchema {")
        for section in sections { section.generateSchema(into: &code) }
        let names = named.map(\.key.camelCase).joined(separator: ", ")
        code.add("static let declaredSections: [Section] = [\(names)]\n}")
    }
}
