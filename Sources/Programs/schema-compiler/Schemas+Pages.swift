/// The tables of the pages in `Specs/Formats`.
extension Schemas {
    /// The tables of all formats, each preceded by a line `# KEYWORD`.
    var tables: String {
        let numbered = [Record.Keyword.fact, .command, .peer].map { keyword in
            // Commands and peer messages are never stored, so their schemas suffice.
            let isStored = keyword == .fact
            let rows = records(keyword).compactMap { record -> String? in
                guard case .released(let level) = record.level ?? .released(2) else { return nil }
                let fields = isStored ? " \(layout(of: record)) |" : ""
                return "| \(record.kind!) | `\(record.name)` | \(level) |\(fields)\n"
            }
            let heading = isStored ? " Fields |\n|---:|---|---:|---|" : "\n|---:|---|---:|"
            return "# \(keyword)\n| Kind | Name | Level |\(heading)\n" + rows.joined()
        }
        let named = [[Record.Keyword.row], [.struct, .union]].map { keywords in
            let rows = records.filter { keywords.contains($0.keyword) }
                .sorted { $0.name < $1.name }.map { "| `\($0.name)` | \(layout(of: $0)) |\n" }
            return "# \(keywords[0])\n| Name | Fields |\n|---|---|\n" + rows.joined()
        }
        let integers = numbers.values.sorted { $0.type < $1.type }
            .map { "| `\($0.type)` | `\($0.encoding)` |\n" }
        return (numbered + named + ["# number\n| Type | Encoding |\n|---|---|\n"] + integers)
            .joined()
    }

    private func layout(of record: Record) -> String {
        func list(_ fields: [Field]) -> String {
            fields.filter(\.isStored).map { field in
                (field.name.isEmpty ? "" : "\(field.name): ") + "\(field.type)"
                    + (field.encoding.map { " as \($0)" } ?? "")
            }.joined(separator: ", ")
        }
        guard record.options.flags.isDisjoint(with: [.customCodec, .external]) else {
            return "See its `encode` method."
        }
        let parts =
            !record.cases.isEmpty
            ? record.cases.map {
                "\($0.tag) \($0.name)" + ($0.values.isEmpty ? "" : "(\(list($0.values)))")
            } : [list(record.fields)]
        return parts == [""] ? "none" : parts.map { "`\($0)`" }.joined(separator: " or ")
    }
}
