/// A command of the admin API: `admin NAME(Request) -> Response`.
struct AdminCommand {
    let line: Line
    let name: String
    let request: String?
    let response: FieldType
    let level: Level?
    /// The arguments of `AdminCommand.init` in `AdminProtocol` that follow the name.
    let rule: [Line]
    /// The lines `cli`, which each declare a command of `warbler` that makes this call.
    let callers: [Line]

    /// The name of the definition in `CommandCatalogue`.
    let property: String

    init(_ words: inout Words) throws {
        (line, name) = (words.line, try words.name())
        request = try words.parenthesized().first
        try words.expect("->")
        response = try FieldType(&words)
        property = words.skip("as") ? try words.name() : name.camelCase
        level = try Options(&words, allowed: ["since"]).level
        callers = line.children.filter { $0.content.split(separator: " ")[0] == "cli" }
        rule = line.children.filter { $0.content.split(separator: " ")[0] != "cli" }
        if rule.isEmpty {
            throw line.error("\(name) needs a permission, an audit rule and an effect")
        }
    }

    func generateDefinition(into code: inout Output) {
        let type = "AdminCommand<\(request ?? "NoArguments"), \(response)>"
        let arguments = ["\"\(name)\","] + rule.map { String($0.content) }
        let since = level.map { ", since: \($0.code)" } ?? ""
        code.declare(
            "package let \(property) = \(type)(\(arguments.joined(separator: "\n"))\(since))",
            from: line
        )
    }

    /// Adds the commands of `warbler` that make this call and print the response.
    func generateCLI(into code: inout Output, _ schemas: Schemas) throws {
        let record = request.flatMap { schemas.record(named: $0, inside: "") }
        let parameters = record?.parameters?.map(\.field) ?? record?.fields ?? []
        for caller in callers {
            var words = Words(caller)
            try words.expect("cli")
            let type = try words.name("the name of a type")
            try words.expectEnd()
            code.add("struct \(type): ParsableCommand {", from: caller)
            code.add(caller.configuration(named: name.split(separator: ".").last!), from: caller)
            var (values, before, show) = ([String: String](), Output(), "")
            for child in caller.children {
                var words = Words(child)
                switch try words.name() {
                case let wrapper where ["argument", "option", "flag"].contains(wrapper):
                    let name = try words.name()
                    let fieldName = words.skip("for") ? try words.name() : name
                    guard let field = parameters.first(where: { $0.name == fieldName }) else {
                        throw child.error("\(request ?? "the request") has no field `\(fieldName)`")
                    }
                    let type = words.skip(":") ? words.code(until: ";") : "\(field.type)"
                    let help = words.skip("; help") ? words.code() : child.text.literal
                    try words.expectEnd()
                    values[fieldName] = name
                    code.add(
                        "@\(wrapper.upperCamelCase)(help: \(help)) "
                            + "var \(name): \(wrapper == "flag" ? "Bool = false" : type)",
                        from: child
                    )
                case "confirm":
                    code.add("@Flag(help: \"Do not ask for confirmation.\") var yes = false")
                    let text = words.code() + child.children.map(\.content).joined()
                    before.add("if !yes { try Terminal.confirm(\(text)) }", from: child)
                case "show": show = ", " + words.code()
                default: throw child.error("expected argument, option, flag, confirm or show")
                }
            }
            let arguments = parameters.compactMap { field in
                values[field.name].map { "\(field.name): \($0)" }
            }
            let value = request.map { ", \($0)(\(arguments.joined(separator: ", ")))" } ?? ""
            code.add("@OptionGroup var node: NodeOptions\nfunc run() throws {\n\(before.text)")
            code.add("let response = try node.call(\\.\(property)\(value))", from: caller)
            code.add("node.show(response\(show)) }}", from: caller)
        }
    }
}

/// A command of `warbler` that only has subcommands: `commands NAME: Type`.
struct CommandGroup {
    let line: Line
    let name: String
    let type: String

    init(_ words: inout Words) throws {
        (line, name) = (words.line, try words.name())
        try words.expect(":")
        type = try words.name("the name of a type")
        try words.expectEnd()
    }

    func generate(into code: inout Output) {
        let types = line.children.flatMap { $0.content.split { ", ".contains($0) } }
        let list = ", subcommands: [\(types.map { "\($0).self" }.joined(separator: ", "))]"
        code.declare("struct \(type): ParsableCommand {", from: line)
        code.add(line.configuration(named: name[...], list) + "}", from: line)
    }
}

extension Line {
    /// Returns the `configuration` of a command. The first paragraph of the text is the abstract.
    fileprivate func configuration(named name: Substring, _ more: String = "") -> String {
        let abstract = Array(text.prefix { !$0.isEmpty })
        let discussion = Array(text.dropFirst(abstract.count + 1))
        return "static let configuration = CommandConfiguration(commandName: \"\(name)\", "
            + "abstract: \(abstract.literal), discussion: \(discussion.literal)\(more))"
    }
}
