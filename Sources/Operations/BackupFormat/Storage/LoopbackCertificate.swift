import Crypto
import FoundationEssentials

/// A self-signed TLS certificate for 127.0.0.1 with a new random key.
///
/// - SeeAlso: RFC 5280, section 4.1.
struct LoopbackCertificate: Sendable {
    /// The certificate in PEM format.
    let certificate: [UInt8]
    /// The private key in PEM format.
    let privateKey: [UInt8]

    init() throws {
        func item(_ tag: UInt8, _ parts: [UInt8]...) -> [UInt8] {
            let content = Array(parts.joined())
            let length = withUnsafeBytes(of: content.count.bigEndian) { Array($0.drop { $0 == 0 }) }
            let header: [UInt8] = content.count < 0x80 ? [tag] : [tag, 0x80 | UInt8(length.count)]
            return header + length + content
        }
        let key = P256.Signing.PrivateKey()
        let ecdsaWithSHA256 = item(0x30, item(0x06, [0x2A, 0x86, 0x48, 0xCE, 0x3D, 4, 3, 2]))
        let commonName = item(0x30, item(0x06, [0x55, 4, 3]), item(0x0C, Array("Warbler".utf8)))
        let name = item(0x30, item(0x31, commonName))
        let address = item(0x30, item(0x87, [127, 0, 0, 1]))
        let alternativeName = item(0x30, item(0x06, [0x55, 29, 17]), item(0x04, address))
        let (version3, serialNumber) = (item(0xA0, item(0x02, [2])), item(0x02, [1]))
        let content = item(
            0x30,
            version3,
            serialNumber,
            ecdsaWithSHA256,
            name,
            item(
                0x30,
                item(0x17, Array("700101000000Z".utf8)),
                item(0x18, Array("99991231235959Z".utf8))
            ),
            name,
            Array(key.publicKey.derRepresentation),
            item(0xA3, item(0x30, alternativeName))
        )
        let signature = item(0x03, [0], Array(try key.signature(for: content).derRepresentation))
        let text = Data(item(0x30, content, ecdsaWithSHA256, signature))
            .base64EncodedString(options: [.lineLength64Characters, .endLineWithLineFeed])
        let body = text.hasSuffix("\n") ? text : text + "\n"
        certificate = Array("-----BEGIN CERTIFICATE-----\n\(body)-----END CERTIFICATE-----\n".utf8)
        privateKey = Array((key.pemRepresentation + "\n").utf8)
    }
}
