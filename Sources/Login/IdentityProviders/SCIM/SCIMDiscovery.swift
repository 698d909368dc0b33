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

    /// The resources of `/ResourceTypes`.
    package static let resourceTypes = [SCIMAttribute.user, .group].map { type in
        document(
            "ResourceType",
            [
                "id": .string(type.name), "name": .string(type.name),
                "endpoint": .string("/\(type.name)s"), "schema": .string(type.urn),
            ]
        )
    }

    /// The resources of `/Schemas`.
    package static let schemas = [SCIMAttribute.user, .group].map { type in
        document(
            "Schema",
            ["id": .string(type.urn), "name": .string(type.name), "attributes": type.definitions]
        )
    }

    private static func document(_ type: String, _ content: JSONValue) -> JSONValue {
        var document = content
        document["schemas"] = [.string(schemaPrefix + type)]
        document["meta"] = ["resourceType": .string(type)]
        return document
    }
}
