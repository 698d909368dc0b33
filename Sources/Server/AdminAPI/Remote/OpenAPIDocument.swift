import AdminDefinitions
import AdminProtocol
import Homeserver

/// The OpenAPI 3.1 description of the JSON API, generated from `CommandCatalogue`.
enum OpenAPIDocument {
    static let bytes = Array(value.json().utf8)

    /// The description, which has one operation for each command that some role may run.
    private static var value: AdminValue {
        let paths = CommandSignature.all.values.sorted { $0.rule.name < $1.rule.name }
            .compactMap { command -> AdminValue.Member? in
                guard case .roles(let roles) = command.rule.action.grant, !roles.isEmpty else {
                    return nil
                }
                let path = JSONAPI.prefix + command.rule.name
                return AdminValue.Member(path, ["post": operation(command, roles)])
            }
        let info: AdminValue = [
            "title": "Warbler admin API", "version": "1",
            "description": """
            Each operation runs one admin command. Times are milliseconds since the Unix epoch.
            """,
        ]
        let bearer: AdminValue = [
            "type": "http", "scheme": "bearer",
            "description": "A service token from `warbler token create`.",
        ]
        let approval = AdminSchema(of: ApprovalResponse.self, isReply: true).value
        let responses: AdminValue = [
            "Pending": body(approval, "The command has not run. Repeat it after the approval."),
            "Error": body(errorSchema, "The request failed. `errcode` identifies the cause."),
        ]
        return [
            "openapi": "3.1.0", "info": info, "security": [["bearer": []]],
            "paths": .object(paths),
            "components": ["securitySchemes": ["bearer": bearer], "responses": responses],
        ]
    }

    private static let errorSchema: AdminValue = [
        "title": "Error", "type": "object", "required": ["errcode", "error"],
        "properties": [
            "errcode": ["type": "string"], "error": ["type": "string"],
            "retry_after_ms": ["type": "integer"],
        ],
    ]

    private static func operation(_ command: CommandSignature, _ roles: [Role]) -> AdminValue {
        let (name, action) = (command.rule.name, command.rule.action)
        var description = "Requires the permission `\(action.rawValue)`: \(action.summary)"
        if let variant = command.rule.variant {
            description += " With `\(variant.flag)`, it requires `\(variant.action.rawValue)`."
        }
        if !command.rule.admitsServiceTokens { description += " Service tokens cannot run it." }
        var responses = [
            AdminValue.Member("200", body(command.response.value, "The command succeeded."))
        ]
        if command.isApprovable {
            responses.append(.init("202", ["$ref": "#/components/responses/Pending"]))
        }
        responses.append(.init("default", ["$ref": "#/components/responses/Error"]))
        let closed = AdminValue.Member("additionalProperties", false)
        let request = AdminValue.object((command.request.value.object ?? []) + [closed])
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

    private static func body(_ schema: AdminValue, _ description: String) -> AdminValue {
        ["description": .string(description), "content": ["application/json": ["schema": schema]]]
    }
}
