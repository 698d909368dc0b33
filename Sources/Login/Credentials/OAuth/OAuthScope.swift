package import MatrixModel
import Primitives

/// The scope that a client requests: the whole Client-Server API, as one device whose ID the client
/// chooses, or the MCP endpoint.
///
/// - SeeAlso: <https://spec.matrix.org/v1.19/client-server-api/#scope>
package struct OAuthScope: Sendable, Hashable {
    /// Clients that predate Matrix v1.15 use the second, unstable prefix.
    private static let prefixes = ["urn:matrix:client:", "urn:matrix:org.matrix.msc2967.client:"]

    private static let agentTokens: [Substring] = ["chat:read", "chat:propose", "chat:write"]

    /// The client's device, or nil for an AI agent, which can use only the MCP endpoint.
    package let device: DeviceID?
    /// The granted scope, spelt as in the request.
    package let text: String
    /// Whether the client requested an ID token.
    package let includesOpenID: Bool

    package init(_ text: String) throws(OAuthError) {
        var (granted, devices, hasAPI) = ([String](), Set<ByteString>(), false)
        for word in text.split(separator: " ") {
            let rest = Self.prefixes.first { word.hasPrefix($0) }.map {
                word.dropFirst($0.count)
            }
            if rest == "api:*" {
                hasAPI = true
            } else if let device = rest, device.hasPrefix("device:") {
                devices.insert(ByteString(String(device.dropFirst("device:".count))))
            } else if word != "openid" {
                // Unknown scope tokens are not granted, and the response omits them.
                continue
            }
            granted.append(String(word))
        }
        let agentWords = Self.agentTokens.filter(text.split(separator: " ").contains)
        if devices.isEmpty, !agentWords.isEmpty {
            device = nil
            self.text = agentWords.joined(separator: " ")
            includesOpenID = false
            return
        }
        guard hasAPI, let name = devices.first, devices.count == 1,
            let device = DeviceID(name.raw), device.utf8.allSatisfy(Self.isScopeByte)
        else {
            throw OAuthError(
                .invalidScope,
                "The scope must include urn:matrix:client:api:* and exactly one urn:matrix:client:device:<device ID>"
            )
        }
        self.device = device
        self.text = granted.joined(separator: " ")
        includesOpenID = granted.contains("openid")
    }

    /// Returns whether a scope token may contain `byte` (RFC 6749 §3.3).
    private static func isScopeByte(_ byte: UInt8) -> Bool {
        (0x21...0x7E).contains(byte) && byte != 0x22 && byte != 0x5C
    }
}
