import Credentials
import Localization
import MatrixModel

/// The setup instructions for an authenticator app: a QR code, and the secret as text for users who
/// cannot scan it.
struct AuthenticatorQRCode: Sendable {
    let html: HTML

    init(_ secret: [UInt8], _ server: String, _ userID: UserID, in language: PageLanguage) {
        let address = TOTP.provisioningURI(secret, server: server, userID: userID)
        html = """
            <p>\(language.t("Scan this QR code with an authenticator app, such as Aegis, FreeOTP or your password manager."))</p>
            \(HTML.qrCode(of: address, described: language.t("QR code for your authenticator app")))
            <p class="small">\(language.t("If you cannot scan the QR code, enter this setup key in the app:"))<br><code>\(Base32.grouped(Base32.encode(secret)))</code></p>
            """
    }
}

/// The list of new recovery codes, which is shown once for the user to save.
struct RecoveryCodeList: Sendable {
    let html: HTML

    init(_ codes: [String], in language: PageLanguage) {
        let lines = codes.map { "<li><code>\($0)</code></li>" as HTML }
        html = """
            <h1>\(language.t("Save your recovery codes"))</h1>
            <p>\(language.t("If you lose your authenticator app or passkey, you can sign in with your password and a recovery code. Each code works once. Store the codes in a safe place now, because they will not be shown again."))</p>
            <ul>\(HTML(joining: lines))</ul>
            """
    }
}
