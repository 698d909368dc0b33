import CQRCode
import Identity
import MatrixModel

/// What an authenticator app is told: as a picture, and as letters for who cannot take one.
struct AuthenticatorPicture: Sendable {
    let html: HTML

    init(_ secret: [UInt8], _ server: String, _ userID: UserID, _ words: FactorWords) {
        let address = AuthenticatorCode.address(secret, server: server, userID: userID)
        html = """
            <p>\(words.scan)</p>
            \(Self.picture(of: address, described: words.picture))
            <p class="small">\(words.orType)<br><code>\(Base32.grouped(Base32.encode(secret)))</code></p>
            """
    }

    private static func picture(of text: String, described description: String) -> HTML {
        // The largest code has 177 dots a side.
        var dots = [UInt8](repeating: 0, count: 177 * 177)
        let side = Int(WQR_draw(text, &dots, dots.count))
        guard side > 0 else { return "" }
        var path = ""
        for row in 0..<side {
            let line = dots[row * side..<(row + 1) * side]
            var rest = line[...]
            while let start = rest.firstIndex(of: 1) {
                let end = rest[start...].firstIndex(of: 0) ?? rest.endIndex
                let (x, width) = (start - line.startIndex + 4, end - start)
                path += "M\(x) \(row + 4)h\(width)v1h-\(width)z"
                rest = rest[end...]
            }
        }
        // Four dots of white around it, as readers want them.
        let whole = side + 8
        return """
            <svg role="img" aria-label="\(description)" viewBox="0 0 \(String(whole)) \(String(whole))" \
            shape-rendering="crispEdges"><path fill="#fff" d="M0 0h\(String(whole))v\(String(whole))H0z"/>\
            <path fill="#000" d="\(path)"/></svg>
            """
    }
}

/// Shown once, to be written down.
struct RecoveryCodeList: Sendable {
    let html: HTML

    init(_ codes: [String], _ words: FactorWords) {
        let lines = codes.map { "<li><code>\($0)</code></li>" as HTML }
        html = """
            <h1>\(words.recoveryCodes)</h1>
            <p>\(words.writeDown)</p>
            <ul>\(HTML(joining: lines))</ul>
            """
    }
}
