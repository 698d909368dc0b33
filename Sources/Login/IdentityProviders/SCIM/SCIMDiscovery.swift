package import MatrixModel

/// The documents in which the server describes its support for SCIM (RFC 7644, section 4).
package enum SCIMDiscovery {
    static let schemaPrefix = "urn:ietf:params:scim:schemas:core:2.0:"

    /// The content of `/ServiceProviderConfig`.
    package static let configuration = document(
        "ServiceProviderConfig",
        [
            "patch": ["supported": true],
            "bulk": ["supported": false, "maxOperations": 0, "maxPayloadSize": 0],
            "filter": ["supported": true, "maxResults": .integer(Int64(SCIMQuery.countMax))],
            "changePassword": ["supported": false],
            "sort": ["supported": false],
            "etag": ["supported": false],
            "authenticationSchemes": [
                [
                    "type": "oauthbearertoken", "name": "Bearer token",
                    "description": "A service token with the role scim.",
                ]
            ],
        ]
    )

    /// Returns the resources of `/ResourceTypes`. Only a server with regions offers its extension.
    package static func resourceTypes(hasRegions: Bool) -> [JSONValue] {
        [SCIMAttribute.user, .group].map { type in
            var content: JSONValue = [
                "id": .string(type.name), "name": .string(type.name),
                "endpoint": .string("/\(type.name)s"), "schema": .string(type.urn),
            ]
            if hasRegions, let schema = type.child(SCIMAttribute.userExtension.name) {
                content["schemaExtensions"] = [["schema": .string(schema.name), "required": false]]
            }
            return document("ResourceType", content)
        }
    }

    /// Returns the resources of `/Schemas`.
    package static func schemas(hasRegions: Bool) -> [JSONValue] {
        var schemas = [SCIMAttribute.user, .group].map { ($0.urn, $0.name, $0) }
        if hasRegions {
            schemas.append((SCIMAttribute.userExtension.name, "WarblerUser", .userExtension))
        }
        return schemas.map { id, name, type in
            document(
                "Schema",
                ["id": .string(id), "name": .string(name), "attributes": type.definitions]
            )
        }
    }

    private static func document(_ type: String, _ content: JSONValue) -> JSONValue {
        var document = content
        document["schemas"] = [.string(schemaPrefix + type)]
        document["meta"] = ["resourceType": .string(type)]
        return document
    }
}
