import Egress
package import GatewayCore
package import MatrixModel
package import Primitives

extension GatewaySettings {
    /// Parses the URL of an integration, and throws unless the server may send requests to it.
    @discardableResult
    package func receiver(_ address: String) throws(MatrixError) -> NetworkURL {
        guard let url = NetworkURL(address) else {
            throw .invalidParam(
                "The URL is invalid. Use the form https://HOST[:PORT]/PATH, without a user name."
            )
        }
        guard outbound.allows(url.host) else {
            throw .invalidParam(
                "The host \(url.host) is not allowed. Add it to `outbound.allowed_hosts` on all nodes."
            )
        }
        return url
    }
}
