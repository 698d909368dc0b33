import Platform
package import Primitives

extension EgressClient {
    /// Blocks until a server that the administrator configured responds. Every status counts,
    /// because all nodes would get the same.
    package func reach(serverOf url: NetworkURL) throws {
        guard let root = NetworkURL(url.origin + "/") else { return }
        var request = EgressRequest(.get, root)
        (request.allowsPrivateAddress, request.isHostConfigured) = (true, true)
        request.truncatesBody = true
        _ = try blocking { [request] in try await self.call(request) }
    }
}
