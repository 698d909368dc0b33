package import Egress
package import MatrixModel
import Platform
package import Primitives
import Queries
import Synchronization

/// An HTTP client for the server's requests to application services.
///
/// - SeeAlso: <https://spec.matrix.org/v1.15/application-service-api/#homeserver---application-service-api>
package final class AppServiceClient: Sendable {
    private let client = Mutex<EgressClient?>(nil)

    /// The timeout of a request for which a client waits.
    private static let queryMilliseconds = 10_000

    /// Sets the client for requests to application services. Until then, these requests fail.
    package func connect(through client: EgressClient) {
        self.client.withLock { $0 = client }
    }

    /// Sends a request with the service's `hs_token`. It must be safe to repeat.
    ///
    /// - Parameter path: The percent-encoded path and query below `/_matrix/app/v1`.
    package func call(
        _ service: AppServiceRegistration,
        _ method: EgressRequest.Method,
        _ path: String,
        timeoutMilliseconds: Int
    ) async throws(EgressFailure) -> EgressResponse {
        guard let client = self.client.withLock({ $0 }) else { throw .stopped }
        guard let url = NetworkURL("\(service.url ?? "")/_matrix/app/v1\(path)") else {
            throw .unreachable("the URL of the request is invalid or too long")
        }
        var request = EgressRequest(method, url)
        request.headers = [("Authorization", "Bearer \(service.hsToken)")]
        (request.allowsPrivateAddress, request.isHostConfigured) = (true, true)
        (request.reusesConnection, request.truncatesBody) = (true, true)
        (request.timeoutMilliseconds, request.responseBytesMax) = (timeoutMilliseconds, 1 << 20)
        return try await client.call(request)
    }

    /// Pings an application service, and returns the duration in milliseconds.
    package func ping(
        _ integration: Integration,
        transactionID: ByteString? = nil
    ) async throws(MatrixError) -> Int {
        guard let service = integration.appService, service.url != nil else {
            throw MatrixError(.urlNotSet, "The registration of this service has no URL.")
        }
        let body: JSONValue = transactionID.map { ["transaction_id": .string($0.raw)] } ?? [:]
        let began = MonotonicTime.now
        let response: EgressResponse
        do throws(EgressFailure) {
            response = try await call(
                service,
                .post(body.serialized(), type: "application/json"),
                "/ping",
                timeoutMilliseconds: Self.queryMilliseconds
            )
        } catch {
            throw MatrixError(
                error == .timedOut ? .connectionTimeout : .connectionFailed,
                "Cannot reach the application service: \(error). "
                    + "Check that the service is running and that its URL is correct."
            )
        }
        guard response.status / 100 == 2 else {
            let text = String(decoding: response.body.prefix(1_024), as: UTF8.self)
            throw MatrixError(
                .badStatus,
                "The application service responded with HTTP status \(response.status).",
                fields: [
                    .init("status", .integer(Int64(response.status))), .init("body", .string(text)),
                ]
            )
        }
        return Int(MonotonicTime.now.milliseconds(since: began))
    }

    /// Sends a GET request to an active service. Returns nil unless it responds with JSON and
    /// status 200.
    fileprivate func query(
        _ integration: Integration,
        _ path: String,
        ifActiveIn store: IntegrationStore
    ) async -> JSONValue? {
        guard let service = integration.appService,
            (try? await store.confirmedIntegration(integration.id))?.isActive == true,
            let response = try? await call(
                service,
                .get,
                path,
                timeoutMilliseconds: Self.queryMilliseconds
            ), response.status == 200
        else { return nil }
        return try? JSONValue(parsing: response.body, limits: JSONLimits())
    }
}

/// Queries application services on behalf of a client.
extension Call {
    /// The active application services that have a URL, for an authenticated caller.
    ///
    /// A service's own request is never sent back to it, because it may be answering a query.
    package var queryableServices: [Integration] {
        guard authenticated != nil, !isExternal else { return [] }
        let own = appService?.id
        return gateway.integrations.all.filter {
            $0.isActive && $0.appService?.url != nil && $0.id != own
        }
    }

    /// Sends GET requests concurrently. Returns the response to each, or nil for a failure.
    package func query(_ requests: [(service: Integration, path: String)]) async -> [JSONValue?] {
        await withTaskGroup(of: (Int, JSONValue?).self) { group in
            let (client, store) = (gateway.appServices, IntegrationStore(gateway))
            for (index, request) in requests.enumerated() {
                group.addTask {
                    (index, await client.query(request.service, request.path, ifActiveIn: store))
                }
            }
            var responses = [JSONValue?](repeating: .none, count: requests.count)
            for await (index, response) in group { responses[index] = response }
            return responses
        }
    }

    /// Returns the room of an alias. If the alias is unknown, the services whose namespaces contain
    /// it can create it first.
    package func roomID(of alias: RoomAlias) async throws -> RoomID? {
        if let known = try await latest(alias).alias(alias) { return known.roomID }
        guard alias.serverName == settings.serverName else { return nil }
        let path = "/rooms/" + PercentEncoding.encode(alias.raw)
        let services = queryableServices.filter { $0.appService?.aliases.matches(alias) == true }
        guard await query(services.map { ($0, path) }).contains(where: { $0 != .none }) else {
            return nil
        }
        return try await gateway.reading.latest([alias]).alias(alias)?.roomID
    }

    /// Lets application services create those of the users that are in their namespaces and do not
    /// exist yet.
    package func provision(_ users: [UserID]) async throws {
        let services = queryableServices
        var requests: [(service: Integration, path: String)] = []
        for user in users where user.serverName == settings.serverName {
            let owners = services.filter { $0.appService?.users.matches(user) == true }
            guard !owners.isEmpty, try await latest(user).account(user) == nil else { continue }
            requests += owners.map { ($0, "/users/" + PercentEncoding.encode(user.raw)) }
        }
        guard !requests.isEmpty else { return }
        _ = await query(requests)
        // A service may have registered the users through another node.
        _ = try await gateway.reading.latest(users, .confirmedIfReachable)
    }
}
