import Testing

/// WebAuthn responses to the challenges of `PasskeyTests`, created by independent implementations.
///
/// The client data and the layout of the authenticator data come from the Python packages
/// `soft-webauthn` (ES256) and `fido2`. The keys, the signatures and the encrypted challenges come
/// from the package `cryptography`, following `Specs/Formats/AccessToken.md`.
struct PasskeyVector: Sendable, CustomTestStringConvertible {
    static let registrationChallenge = """
        AQEBAQEBAQEBAQEBarjsqnO0iZsPmW55DEh7xWoFmn2CgoPWuQOUkgSEbyCtdu2e76B_fcgIQzV1dCuD9EVHOB\
        2tlw09bMOrJj086nDqjA
        """
    static let authenticationChallenge = """
        AgICAgICAgICAgICP3W9_saAMT-EufH2Y3bWlNkwbkbxWx5W_M5VgAhvnQs972rZa932z_MT4LWHFpXdsb98Wy\
        b39VJAELMVggfKu5E4jA
        """

    let testDescription: String
    /// The client data of the registration, with `%` in place of the challenge above.
    let clientDataToAdd: String
    let dataToAdd: String
    let id: String
    let clientDataToProve: String
    let dataToProve: String
    let signature: String
    let signCount: UInt32

    static let all = [
        PasskeyVector(
            testDescription: "es256",
            clientDataToAdd: #"""
                {"type": "webauthn.create", "challenge": "%", \#
                "origin": "https://chat.example.org"}
                """#,
            dataToAdd: """
                yC4dhRT9Zyx5ZFmoriKuwiO3YClQ2v4xtgPbhRtuG_tBAAAAAAAAAAAAAAAAAAAAAAAAAAAAIDR7n0\
                LVBL5LJC_b8-pT0xLLPyhp_Wke_kuJkZEaDWr0pQECAyYgASFYIIAZmxarD0DV-L0cxSRZv0mZmMa1\
                LDRNRr2FS4Hy4sD1IlggmUMfLb3VfX2IsUQdfS5F18NsrsK1Mj8cKS76Tw2PiO4
                """,
            id: "NHufQtUEvkskL9vz6lPTEss_KGn9aR7-S4mRkRoNavQ",
            clientDataToProve: #"""
                {"type": "webauthn.get", "challenge": "%", \#
                "origin": "https://chat.example.org"}
                """#,
            dataToProve: "yC4dhRT9Zyx5ZFmoriKuwiO3YClQ2v4xtgPbhRtuG_sBAAAAAQ",
            signature: """
                MEUCIQDOvbdOp5KDA98ndj-B8Lik0IZtc_0xVCJIJ58D34qxIgIgIJ_ccCq72P6SdJf8Q9xPiRZ80I\
                gaA6Po7J7IuvsTrDU
                """,
            signCount: 1
        ),
        PasskeyVector(
            testDescription: "edDSA",
            clientDataToAdd: #"""
                {"type":"webauthn.create","challenge":"%",\#
                "origin":"https://chat.example.org","crossOrigin":false}
                """#,
            dataToAdd: """
                yC4dhRT9Zyx5ZFmoriKuwiO3YClQ2v4xtgPbhRtuG_vFAAAAAAAAAAAAAAAAAAAAAAAAAAAAELzekY\
                1pJilxHuGC-_zu9KWkAQEDJyAGIVggf4-yponZtGKlpH19gUFoba6HVBWrhPwyDA00eqMkn3Wha2Ny\
                ZWRQcm90ZWN0Ag
                """,
            id: "vN6RjWkmKXEe4YL7_O70pQ",
            clientDataToProve: #"""
                {"type":"webauthn.get","challenge":"%",\#
                "origin":"https://chat.example.org","crossOrigin":false}
                """#,
            dataToProve: "yC4dhRT9Zyx5ZFmoriKuwiO3YClQ2v4xtgPbhRtuG_sFAAAAAA",
            signature: """
                b1dftUp75lhOmYaZbghLWpwuB4uMX0lLjfV14MtGpe0EjwwrEdHxMIjyORM2Y9P_OfTp5LP-mH1srb\
                ZDHF8bBQ
                """,
            signCount: 0
        ),
        PasskeyVector(
            testDescription: "rs256",
            clientDataToAdd: #"""
                {"type":"webauthn.create","challenge":"%",\#
                "origin":"https://chat.example.org","crossOrigin":false}
                """#,
            dataToAdd: """
                yC4dhRT9Zyx5ZFmoriKuwiO3YClQ2v4xtgPbhRtuG_vFAAAAAAAAAAAAAAAAAAAAAAAAAAAAEJkQnD\
                VfIUHqItZD-Rpm2yakAQMDOQEAIFkBAMX6u3wduS-qpJGmGl3nvCQfJu8vwpyqqwDEYlEJ48XxVdj1\
                OnDftMJEOlvpgYX9fqruz9fqDE1mslK3o8NdtmemJcI94K1zlMgypmo6tgfToqj3-88tydEJs-gFTw\
                CB5Obyk4-wDbZlytRGfqJNS3ycJvjNUrNiho8v0R3LXef36gX6X_EqQJbG3BhhvXIypd1EOtQ1P7ZP\
                TX8_AHYYFP4jaz-vOq2nbuSKTmMzJcPdJNPEepo-bcBCmoEf37JtVEWzo-oy7EXPLCR-pXR8jAU3Q3\
                EVbNXRW1X4BhBqbc0x3_1uQ19Uso2n9L5tuav6w7BQEs5CLXeI44cidol0ZBEhQwEAAaFrY3JlZFBy\
                b3RlY3QC
                """,
            id: "mRCcNV8hQeoi1kP5GmbbJg",
            clientDataToProve: #"""
                {"type":"webauthn.get","challenge":"%",\#
                "origin":"https://chat.example.org","crossOrigin":false}
                """#,
            dataToProve: "yC4dhRT9Zyx5ZFmoriKuwiO3YClQ2v4xtgPbhRtuG_sFAAAAAA",
            signature: """
                nUa5EChz3CHjMEvUhyL0LnGLSDiritNto3hTemN4w-5AA7KZNTuFhOGn7JTKeJb5pf4ca8zOrZ12LU\
                T10pRE7XpBbcQB5dgxHzEyI4rGzu1T9KeePMVwPPsOqwi3kTymHkNQbTz7Kp_6IJNxqqyiIzvLXOyO\
                IrhVnhXV7ko_suc_nmmR78W9_ZfkIoIEJ6LFEwotsJOmrSMozSeT7zYcWodZhhDOc-IjfeVfmW2zBM\
                JLACnWTERLNV3WP-2md8eyF-9nF-k354IWX7PHN7q1AUnAUvM6R-rrGTkIsdl5ROXm_2ASXNQ8HTuC\
                CqkmivZc9j5yNBN3KtxdRBjAUzfQew
                """,
            signCount: 0
        ),
    ]
}
