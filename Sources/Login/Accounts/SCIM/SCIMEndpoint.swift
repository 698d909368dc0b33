import AuditLog
import Commands
package import Configuration
import GatewayCore
package import HTTPService
import Homeserver
import IdentityProviders
import MatrixModel
import Primitives

/// The changes to the resources of one SCIM type.
protocol SCIMWriter: Sendable {
    /// Creates a resource and returns its ID.
    func create(_ patch: SCIMPatch) async throws -> String
    func update(_ id: String, with patch: SCIMPatch) async throws
    func delete(_ id: String) async throws
}

/// The SCIM 2.0 API under `/_warbler/scim/v2`, through which an identity provider manages accounts
/// and groups.
///
/// - SeeAlso: RFC 7644 and `Specs/People/Groups.md#scim-attributes-and-rules`.
package struct SCIMEndpoint: Sendable {
    private static let prefix = "/_warbler/scim/v2"
    /// The size limit of a request, which suffices for a group with 10,000 members.
    private static let bodyBytesMax = 2 << 20

    private let accounts: AccountService
    private let provider: String?
    private let publicURL: String?
    private var gateway: Gateway { accounts.gateway }

    package init(_ accounts: AccountService, _ configuration: Configuration) {
        self.accounts = accounts
        provider = configuration.openIDProviders.first(where: \.linksSCIMUsers)?.id
        publicURL = configuration.server.publicBaseURL
    }

    /// Adds the routes. They cover all paths, so that every error has the format of SCIM.
    package func add(to router: inout Router<HTTPRoute>) {
        let verifier = CredentialVerifier<AccountService>(
            secret: { call, _ in call.request.bearerToken },
            verify: { call, _ in
                try await ServiceTokenVerifier(call.gateway).holderOfServiceToken(
                    in: call,
                    forSCIM: true
                )
            }
        )
        let endpoints = [HTTPMethod.get, .post, .put, .patch, .delete].map { method in
            ServiceEndpoint<AccountService>(
                method,
                "/{path...}",
                prefixes: [Self.prefix],
                byHolderOf: verifier,
                counts: .request,
                body: .afterAdmission(Self.bodyBytesMax),
                work: .raw { call, _ in
                    do { return try await respond(to: call) } catch let denial as PermissionDenied {
                        throw MatrixError.forbidden(denial.reason)
                    }
                } refuse: { _, error in
                    Self.response(to: error)
                }
            )
        }
        EndpointTable([(.login, endpoints)]).add(to: &router, gateway: gateway, services: accounts)
    }

    private func respond(to call: Call) async throws -> HTTPResponse {
        let path = call.path("path").split(separator: "/").map(String.init)
        guard path.count <= 2 else { throw MatrixError.noSuchResource }
        let id = path.dropFirst().first
        let documents: [JSONValue]
        switch (path.first, id) {
        case ("Users", _): return try await respond(to: call, .user, id)
        case ("Groups", _): return try await respond(to: call, .group, id)
        case (nil, _), (".search", nil):
            return try await search(call, [.user, .group], inBody: !path.isEmpty)
        case ("ServiceProviderConfig", nil):
            guard call.request.method == .get else { throw MatrixError.wrongSCIMMethod }
            return Self.response(SCIMDiscovery.configuration)
        case ("ResourceTypes", _):
            documents = SCIMDiscovery.resourceTypes(
                hasRegions: AccountRegions(call.gateway).areEnabled
            )
        case ("Schemas", _):
            documents = SCIMDiscovery.schemas(hasRegions: AccountRegions(call.gateway).areEnabled)
        case ("Bulk", _), ("Me", _):
            throw MatrixError(
                .unrecognized,
                "This endpoint is not supported. Use /Users or /Groups.",
                status: 501
            )
        default: throw MatrixError.noSuchResource
        }
        guard call.request.method == .get else { throw MatrixError.wrongSCIMMethod }
        guard let id else {
            return Self.response(SCIMResources.listResponse(documents, total: documents.count))
        }
        guard let found = documents.first(where: { $0["id"]?.string == id }) else {
            throw MatrixError.noSuchResource
        }
        return Self.response(found)
    }

    private func respond(
        to call: Call,
        _ type: SCIMAttribute,
        _ id: String?
    ) async throws -> HTTPResponse {
        let method = call.request.method
        if id == ".search" || (id == nil && method == .get) {
            return try await search(call, [type], inBody: id != nil)
        }
        let (token, query) = try (
            call.credential(ServiceTokenRow.self), SCIMQuery(parameters(of: call), for: type)
        )
        let roles = RoleAdministration(accounts, by: token.creator, tokenRole: .administrator)
        let writer: any SCIMWriter =
            type.isUser ? SCIMUsers(roles: roles, provider: provider) : SCIMGroups(gateway: gateway)
        let event = AuditEvent(
            type.isUser ? "scim.user" : "scim.group",
            actor: token.creator,
            role: token.roleName,
            address: call.request.remoteAddress.description,
            details: [
                AuditDetail("token", token.id), AuditDetail("token_name", token.name),
                AuditDetail("method", method.name),
            ]
        )
        let target = try await AuditScope.recording(event) { () async throws -> String in
            switch (method, id) {
            case (.post, nil):
                return try await writer.create(SCIMPatch(replacingWith: body(of: call), for: type))
            case (.put, let id?):
                try await writer.update(
                    id,
                    with: SCIMPatch(replacingWith: body(of: call), for: type)
                )
            case (.patch, let id?):
                try await writer.update(id, with: SCIMPatch(body(of: call), for: type))
            case (.delete, let id?): try await writer.delete(id)
            case (.get, _): try recordRead(by: call)
            default: throw MatrixError.wrongSCIMMethod
            }
            return id ?? ""
        }
        // The members of a group would make the response to a small change large.
        if method == .delete || (method == .patch && !type.isUser && !query.listsAttributes) {
            return HTTPResponse(status: 204)
        }
        let resource = try await SCIMResources(accounts, baseURL: baseURL(of: call)).resource(
            target,
            of: type,
            query
        )
        var response = Self.response(resource, status: method == .post ? 201 : 200)
        response.headers.append(
            HTTPHeader("Location", "\(baseURL(of: call))/\(type.name)s/\(target)")
        )
        return response
    }

    private func search(
        _ call: Call,
        _ types: [SCIMAttribute],
        inBody: Bool
    ) async throws -> HTTPResponse {
        guard call.request.method == (inBody ? .post : .get) else {
            throw MatrixError.wrongSCIMMethod
        }
        let given = inBody ? try await body(of: call) : try parameters(of: call)
        // A search of all types skips a type that lacks an attribute of the filter.
        let searched = types.filter { (try? SCIMQuery(given, for: $0)) != nil }
        let queries = try (searched.isEmpty ? types : searched).map {
            (type: $0, query: try SCIMQuery(given, for: $0))
        }
        try recordRead(by: call)
        return Self.response(
            try await SCIMResources(accounts, baseURL: baseURL(of: call)).list(queries)
        )
    }

    private func recordRead(by call: Call) throws {
        let token = try call.credential(ServiceTokenRow.self)
        let event = AuditEvent("scim.read", details: [AuditDetail("token", token.id)])
        gateway.count(event, of: token.creator, from: call.request.remoteAddress)
    }

    private func parameters(of call: Call) throws -> JSONValue {
        let items = call.request.queryItems
        // Without its filter, a lookup would return other users, whom the provider would then change.
        guard items.count >= call.request.queryBytes.split(separator: UInt8(ascii: "&")).count
        else {
            throw MatrixError.scim(.invalidSyntax, "The query must be percent-encoded UTF-8.")
        }
        return .object(items.map { JSONValue.Member($0.name, .string($0.value)) })
    }

    private func body(of call: Call) async throws -> JSONValue {
        let bytes = try await call.receivingBody().body.withoutLoneSurrogates
        var limits = JSONLimits(bytes: Self.bodyBytesMax, depth: 16, values: Self.bodyBytesMax / 8)
        // Users edit their own profiles, which must not make their deactivation unreadable.
        limits.limitsCombiningMarks = false
        guard let body = try? JSONValue(parsing: bytes, limits: limits), body.members != nil else {
            throw MatrixError.scim(.invalidSyntax, "The request body must be a JSON object.")
        }
        return body.withoutLongRunsOfMarks
    }

    private func baseURL(of call: Call) -> String {
        let host = (call.request.header("host") ?? gateway.settings.serverName).prefix(255)
        return (publicURL ?? "\(call.request.isTLS ? "https" : "http")://\(host)") + Self.prefix
    }

    private static func response(_ body: JSONValue, status: Int = 200) -> HTTPResponse {
        let headers = [
            HTTPHeader("Content-Type", "application/scim+json"),
            HTTPHeader("Cache-Control", "no-store"),
        ]
        return HTTPResponse(status: status, headers: headers, body: body.serialized())
    }

    private static func response(to error: MatrixError) -> HTTPResponse {
        let status = error.code == .userInUse ? 409 : error.status
        var body: JSONValue = [
            "schemas": ["urn:ietf:params:scim:api:messages:2.0:Error"],
            "status": .string(String(status)), "detail": .string(error.message),
        ]
        if error.code == .userInUse { body["scimType"] = "uniqueness" }
        if status == 400 {
            body["scimType"] = JSONValue.object(error.fields)["scimType"] ?? "invalidValue"
        }
        var response = response(body, status: status)
        if status == 401 { response.headers.append(HTTPHeader("WWW-Authenticate", "Bearer")) }
        if let seconds = error.retryAfterSeconds {
            response.headers.append(HTTPHeader("Retry-After", String(seconds)))
        }
        return response
    }
}

extension [UInt8] {
    /// The JSON text with U+FFFD in place of each escaped surrogate that is not part of a pair.
    fileprivate var withoutLoneSurrogates: [UInt8] {
        func unit(at start: Int) -> UInt16 {
            guard start + 6 <= count, self[start...].starts(with: "\\u".utf8) else { return 0 }
            let digits = String(decoding: self[start + 2..<start + 6], as: UTF8.self)
            return UInt16(digits, radix: 16) ?? 0
        }
        var (text, next) = (self, 0)
        while let start = dropFirst(next).firstIndex(of: UInt8(ascii: "\\")) {
            let first = unit(at: start)
            let isPair = UTF16.isLeadSurrogate(first) && UTF16.isTrailSurrogate(unit(at: start + 6))
            if UTF16.isSurrogate(first), !isPair {
                text.replaceSubrange(start + 2..<start + 6, with: "fffd".utf8)
            }
            next = start + (isPair ? 12 : 2)
        }
        return text
    }
}

extension JSONValue {
    /// The value without the keys and strings that exceed `CombiningMarks.runLimit`. Such a string
    /// becomes a number, which no attribute accepts.
    fileprivate var withoutLongRunsOfMarks: JSONValue {
        func isSafe(_ text: String) -> Bool {
            !CombiningMarks.exceedLimit(in: ArraySlice(text.utf8))
        }
        switch self {
        case .string(let text): return isSafe(text) ? self : .integer(0)
        case .array(let items): return .array(items.map(\.withoutLongRunsOfMarks))
        case .object(let members):
            let kept = members.filter { isSafe($0.key) }
            return .object(kept.map { JSONValue.Member($0.key, $0.value.withoutLongRunsOfMarks) })
        default: return self
        }
    }
}

extension MatrixError {
    fileprivate static let wrongSCIMMethod = MatrixError(
        .unrecognized,
        "This path does not support the method. "
            + "See `warbler guide Groups#scim-attributes-and-rules`.",
        status: 405
    )
}
