package import MatrixModel
import Primitives

/// What a client asks for: all of the Client-Server API, as one device that it names itself
/// (<https://spec.matrix.org/v1.19/client-server-api/#scope>).
package struct OAuthScope: Sendable, Hashable {
    /// Clients of before v1.15 know the second.
    private static let spellings = ["urn:matrix:client:", "urn:matrix:org.matrix.msc2967.client:"]

    package let device: DeviceID
    /// What is granted, as it was spelt.
    package let text: String
    /// An ID token is wanted.
    package let hasIdentity: Bool

    package init(_ text: String) throws(OAuthRefusal) {
        var (granted, devices, hasAPI) = ([String](), Set<ByteString>(), false)
        for word in text.split(separator: " ") {
            let rest = Self.spellings.first { word.hasPrefix($0) }.map {
                word.dropFirst($0.count)
            }
            if rest == "api:*" {
                hasAPI = true
            } else if let device = rest, device.hasPrefix("device:") {
                devices.insert(ByteString(String(device.dropFirst("device:".count))))
            } else if word != "openid" {
                // What is not known is not granted, and the answer says so.
                continue
            }
            granted.append(String(word))
        }
        guard hasAPI, let name = devices.first, devices.count == 1,
            let device = DeviceID(name.raw), device.utf8.allSatisfy(Self.isScopeByte)
        else {
            throw OAuthRefusal(
                .invalidScope,
                "The scope must include urn:matrix:client:api:* and exactly one urn:matrix:client:device:<device ID>"
            )
        }
        self.device = device
        self.text = granted.joined(separator: " ")
        hasIdentity = granted.contains("openid")
    }

    /// RFC 6749 §3.3.
    private static func isScopeByte(_ byte: UInt8) -> Bool {
        (0x21...0x7E).contains(byte) && byte != 0x22 && byte != 0x5C
    }
}
