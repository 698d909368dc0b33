import Egress
package import GatewayCore
package import MatrixModel
import Primitives
import Configuration

extension GatewaySettings {
    /// Validates a pusher and returns the fields that are stored and later returned to its user.
    package func storedPusher(_ body: JSONView) throws(MatrixError) -> [UInt8] {
        guard try body.text("kind") == "http" else {
            throw .invalidParam("This server supports only pushers of kind http")
        }
        let data = try body.requiredObject("data")
        // Gateways on a private network may omit TLS if the administrator has allowed such
        // gateways.
        guard let url = NetworkURL(try data.requiredText("url")),
            url.isSecure || allowsPrivatePushGateways,
            url.path == "/_matrix/push/v1/notify"
        else {
            throw .invalidParam(
                "data.url must be an HTTPS URL with the path /_matrix/push/v1/notify"
            )
        }
        guard outbound.allows(url.host) else {
            throw .forbidden(
                "This server does not allow the push gateway \(url.host). Ask the administrator to "
                    + "add it to outbound.allowed_hosts."
            )
        }
        var target = JSONValue(data)
        if try data.text("format") == nil { target["format"] = nil }
        var kept: JSONValue = ["kind": "http", "data": target]
        for name in ["app_id", "pushkey", "app_display_name", "device_display_name", "lang"]
            as [StaticString]
        {
            kept["\(name)"] = .string(try body.requiredText(name))
        }
        if let tag = try body.text("profile_tag") { kept["profile_tag"] = .string(tag) }
        let bytes = kept.serialized()
        guard bytes.count <= 8 << 10 else {
            throw .tooLarge("A pusher must not be larger than 8 KiB")
        }
        return bytes
    }
}
