import CQRCode
import Identity
import MatrixModel

/// The setup instructions for an authenticator app: a QR code, and the secret as text for users who
/// cannot scan it.
struct AuthenticatorQRCode: Sendable {
    let html: HTML

    init(_ secret: [UInt8], _ server: String, _ userID: UserID, _ strings: FactorStrings) {
        let address = TOTP.provisioningURI(secret, server: server, userID: userID)
        html = """
            <p>\(strings.scan)</p>
            \(Self.svg(of: address, described: strings.qrCodeLabel))
            <p class="small">\(strings.orType)<br><code>\(Base32.grouped(Base32.encode(secret)))</code></p>
            """
    }

    private static func svg(of text: String, described description: String) -> HTML {
        // The largest QR code has 177 modules on each side.
        var modules = [UInt8](repeating: 0, count: 177 * 177)
        let side = Int(WQR_draw(text, &modules, modules.count))
        guard side > 0 else { return "" }
        var path = ""
        for row in 0..<side {
            let line = modules[row * side..<(row + 1) * side]
            var rest = line[...]
            while let start = rest.firstIndex(of: 1) {
                let end = rest[start...].firstIndex(of: 0) ?? rest.endIndex
                let (x, width) = (start - line.startIndex + 4, end - start)
                path += "M\(x) \(row + 4)h\(width)v1h-\(width)z"
                rest = rest[end...]
            }
        }
        // Scanners need a quiet zone of four modules around the code.
        let whole = side + 8
        return """
            <svg role="img" aria-label="\(description)" viewBox="0 0 \(String(whole)) \(String(whole))" \
            shape-rendering="crispEdges"><path fill="#fff" d="M0 0h\(String(whole))v\(String(whole))H0z"/>\
            <path fill="#000" d="\(path)"/></svg>
            """
    }
}

/// The list of new recovery codes, which is shown once for the user to save.
struct RecoveryCodeList: Sendable {
    let html: HTML

    init(_ codes: [String], _ strings: FactorStrings) {
        let lines = codes.map { "<li><code>\($0)</code></li>" as HTML }
        html = """
            <h1>\(strings.recoveryCodes)</h1>
            <p>\(strings.saveCodes)</p>
            <ul>\(HTML(joining: lines))</ul>
            """
    }
}
