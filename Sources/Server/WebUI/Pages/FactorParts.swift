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
            \(HTML.qrCode(of: address, described: strings.qrCodeLabel))
            <p class="small">\(strings.orType)<br><code>\(Base32.grouped(Base32.encode(secret)))</code></p>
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
