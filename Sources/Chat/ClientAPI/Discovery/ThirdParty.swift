import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Primitives
import Queries

/// `GET /_matrix/client/v3/account/3pid`
/// <https://spec.matrix.org/v1.19/client-server-api/#get_matrixclientv3account3pid>
///
/// Users change the address in My account, so the capability `m.3pid_changes` is disabled.
extension Endpoint {
    static let thirdPartyIDs = Endpoint(.get, "/account/3pid", by: .userOrService, counts: .request)
    { call in
        let account = try await call.ownAccount()
        // An application service that acts as the user does not need the address.
        guard call.appService == nil, let address = try account.email() else {
            return Reply(["threepids": []])
        }
        let time = JSONValue.integer(Int64(clamping: try account.emailRow().setAt.milliseconds))
        let entry: JSONValue = [
            "medium": "email", "address": .string(address), "added_at": time, "validated_at": time,
        ]
        return Reply(["threepids": [entry]])
    }
}

/// `GET /_matrix/client/v3/thirdparty/…`
/// <https://spec.matrix.org/v1.19/client-server-api/#third-party-lookups>
///
/// The application services answer these lookups. A service that fails is omitted.
extension Endpoint {
    static let thirdPartyProtocols = Endpoint(
        .get,
        "/thirdparty/protocols",
        by: .userOrService,
        counts: .request
    ) { call in
        Reply(JSONValue.object(await call.protocols { _ in true }))
    }
    static let thirdPartyProtocol = Endpoint(
        .get,
        "/thirdparty/protocol/{protocol}",
        by: .userOrService,
        counts: .request
    ) { call in
        let found = await call.protocols { $0.sameBytes(as: call.path("protocol")) }
        guard let metadata = found.first?.value else {
            throw MatrixError.notFound("No application service provides this protocol")
        }
        return Reply(metadata)
    }
    static let thirdPartyRooms = Endpoint(
        .get,
        "/thirdparty/location",
        by: .userOrService,
        counts: .request
    ) { call in
        await call.lookUp("location", nil)
    }
    static let thirdPartyProtocolRooms = Endpoint(
        .get,
        "/thirdparty/location/{protocol}",
        by: .userOrService,
        counts: .request
    ) { call in
        await call.lookUp("location", call.path("protocol"))
    }
    static let thirdPartyUsers = Endpoint(
        .get,
        "/thirdparty/user",
        by: .userOrService,
        counts: .request
    ) { call in
        await call.lookUp("user", nil)
    }
    static let thirdPartyProtocolUsers = Endpoint(
        .get,
        "/thirdparty/user/{protocol}",
        by: .userOrService,
        counts: .request
    ) { call in
        await call.lookUp("user", call.path("protocol"))
    }
}

extension Call {
    /// Returns the metadata of protocols by name. The instances of several services are merged.
    fileprivate func protocols(where isWanted: (String) -> Bool) async -> [JSONValue.Member] {
        let offers = queryableServices.flatMap { service in
            (service.appService?.protocols ?? []).filter(isWanted).map { (service, $0) }
        }
        let responses = await query(
            offers.map { ($0, "/thirdparty/protocol/" + PercentEncoding.encode($1)) }
        )
        var merged: [JSONValue.Member] = []
        for ((_, name), response) in zip(offers, responses) {
            guard let response, let instances = response["instances"]?.elements else { continue }
            guard let index = merged.firstIndex(where: { $0.key.sameBytes(as: name) }) else {
                merged.append(.init(name, response))
                continue
            }
            let known = merged[index].value["instances"]?.elements ?? []
            merged[index].value.merge([.init("instances", .array(known + instances))])
        }
        return merged
    }

    /// Forwards a lookup to the services of a protocol or, without a protocol, to the services whose
    /// namespaces contain the user or alias.
    fileprivate func lookUp(_ kind: String, _ name: String?) async -> Reply {
        // The caller's credentials must not reach a service.
        let fields = request.queryItems.filter { $0.name != "access_token" }
        let base = "/thirdparty/\(kind)" + (name.map { "/" + PercentEncoding.encode($0) } ?? "")
        let services = queryableServices.filter { integration in
            guard let service = integration.appService else { return false }
            if let name { return service.protocols.contains { $0.sameBytes(as: name) } }
            return kind == "user"
                ? request.query("userid").map { service.users.matches(ByteString($0)) } == true
                : request.query("alias").map { service.aliases.matches(ByteString($0)) } == true
        }
        let path = PercentEncoding.add(fields, to: base)
        let responses = await query(services.map { ($0, path) })
        return Reply(JSONValue.array(responses.flatMap { $0?.elements ?? [] }))
    }
}
