import AdminProtocol
import Homeserver
import MatrixModel

/// The OpenAPI 3.1 description of the JSON API, generated from `CommandCatalogue`.
enum OpenAPIDocument {
    static let bytes = Array(value.json().utf8)

    /// The description, which has one operation for each command that some role may run.
    private static var value: JSONValue {
        let paths = CommandSignature.all.values.sorted { $0.rule.name < $1.rule.name }
            .compactMap { command -> JSONValue.Member? in
                guard case .roles(let roles) = command.rule.action.grant, !roles.isEmpty else {
                    return nil
                }
                let path = JSONAPI.prefix + command.rule.name
                return JSONValue.Member(path, ["post": operation(command, roles)])
            }
        let info: JSONValue = [
            "title": "Warbler admin API", "version": "1",
            "description": """
            Each operation runs one admin command. Times are milliseconds since the Unix epoch.
            """,
        ]
        let bearer: JSONValue = [
            "type": "http", "scheme": "bearer",
            "description": "A service token from `warbler token create`.",
        ]
        let approval = AdminSchema(of: ApprovalResponse.self, isReply: true).value
        let responses: JSONValue = [
            "Pending": body(approval, "The command has not run. Repeat it after the approval."),
            "Error": body(errorSchema, "The request failed. `errcode` identifies the cause."),
        ]
        return [
            "openapi": "3.1.0", "info": info, "security": [["bearer": []]],
            "paths": .object(paths),
            "components": ["securitySchemes": ["bearer": bearer], "responses": responses],
        ]
    }

    private static let errorSchema: JSONValue = [
        "title": "Error", "type": "object", "required": ["errcode", "error"],
        "properties": [
            "errcode": ["type": "string"], "error": ["type": "string"],
            "retry_after_ms": ["type": "integer"],
        ],
    ]

    private static func operation(_ command: CommandSignature, _ roles: [Role]) -> JSONValue {
        let (name, action) = (command.rule.name, command.rule.action)
        var description = "Requires the permission `\(action.rawValue)`: \(action.summary)"
        if let variant = command.rule.variant {
            description += " With `\(variant.flag)`, it requires `\(variant.action.rawValue)`."
        }
        if !command.rule.admitsServiceTokens { description += " Service tokens cannot run it." }
        var responses = [
            JSONValue.Member("200", body(command.response.value, "The command succeeded."))
        ]
        if command.isApprovable {
            responses.append(.init("202", ["$ref": "#/components/responses/Pending"]))
        }
        responses.append(.init("default", ["$ref": "#/components/responses/Error"]))
        let closed = JSONValue.Member("additionalProperties", false)
        let request = JSONValue.object((command.request.value.members ?? []) + [closed])
        return [
            "operationId": .string(name),
            "tags": [.string(String(name.prefix { $0 != "." }))],
            "description": .string(description),
            "x-permission": .string(action.rawValue),
            "x-roles": .array(roles.map { .string($0.name) }),
            "requestBody": body(request, "The arguments of the command."),
            "responses": .object(responses),
        ]
    }

    private static func body(_ schema: JSONValue, _ description: String) -> JSONValue {
        ["description": .string(description), "content": ["application/json": ["schema": schema]]]
    }
}
