import Testing

/// What passkeys answered to the questions of `PasskeyTests`: a whole device of the package `soft-webauthn`, and two
/// more kinds of keys by the packages `fido2` and `cryptography`. The questions were sealed there, too, by what
/// `Specs/Reference/Formats/AccessToken.md` says.
struct PasskeyVector: Sendable, CustomTestStringConvertible {
    static let questionToAdd = """
        AQEBAQEBAQEBAQEB7wuWujCaxNfo03uDDFuTa675_XHNg7qLL6ahyQR_x1lnXc6RB7SbZzyy_-fgYBGvlROpA1\
        OqyLJctYIMQ7sboIBh3Q
        """
    static let questionToProve = """
        AgICAgICAgICAgICZnK0wZ2fR6vJdxAJBHFI9zG0y_VwnHUmMYEahAXDBY1-mG0JuwsftHx-P7A3ywnuAIkc4R\
        C3k1Aws94t2EFisAyYVw
        """

    let testDescription: String
    /// Of what is signed, the question is left out: it stands above.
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
                LVBL5LJC_b8-pT0xLLPyhp_Wke_kuJkZEaDWr0pQECAyYgASFYIID4kaIm8Zb-ofxMY7_7WFUh01RX\
                VJdxY9GlfGoGRJrjIlggTvb8KRMyhd5ah8jmVMHQiHuk66PMpKG7oOyoGOvhUGo
                """,
            id: "NHufQtUEvkskL9vz6lPTEss_KGn9aR7-S4mRkRoNavQ",
            clientDataToProve: #"""
                {"type": "webauthn.get", "challenge": "%", \#
                "origin": "https://chat.example.org"}
                """#,
            dataToProve: "yC4dhRT9Zyx5ZFmoriKuwiO3YClQ2v4xtgPbhRtuG_sBAAAAAQ",
            signature: """
                MEUCIBMtIZZKh62EO53TR9_bGyPEPxF1oBa9qvXRmPYQLUnMAiEAlLpBbG_ZcY4tK0MK_13Z-jkGQc\
                yP60jTUXEcQnUDrHU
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
                1pJilxHuGC-_zu9KWkAQEDJyAGIVgghdzAhRikwrSeZdymx9-5XOxI4L1LTut3eB37deApUtiha2Ny\
                ZWRQcm90ZWN0Ag
                """,
            id: "vN6RjWkmKXEe4YL7_O70pQ",
            clientDataToProve: #"""
                {"type":"webauthn.get","challenge":"%",\#
                "origin":"https://chat.example.org","crossOrigin":false}
                """#,
            dataToProve: "yC4dhRT9Zyx5ZFmoriKuwiO3YClQ2v4xtgPbhRtuG_sFAAAAAA",
            signature: """
                7w89G51JAQuHElApi2kO3wY4fclfIH6MaEHE1W4ZzNSuT1Qy7ZPgozU-CDbCe3TXBcVKjD9d8x04HY\
                0NTp3dBw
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
                VfIUHqItZD-Rpm2yakAQMDOQEAIFkBAM62QUoI6nuGjSFilWx-O6dsVqBzSaF5B6ZfbWe_kKlXR-5x\
                c5JN3RGv3zUBe_dvH4rkS7TddDJejsmm1XUiJjfOqQa3oz4aCL6O0whr6enejWukDIxfJ65wCDUiJu\
                a3lKkbbs3WVTOcuiCl_xLRdWrS2V6I6nMf-vaL3Iq_FYIp2g827So8NvnzsrrAmRFfafeLBwxPlLcx\
                InB6VRlPKda16ZxCQsdfpMosk8q74lydE_XukDdv_3fmIykDT5ANWb7blX7vFJruO18QmjJoiHYMxe\
                vrJsvlVWpCHZsKwMvQI4Rkbge471P4b3axE1LR6p0cMxFHkY-vihPvkjPtMC0hQwEAAaFrY3JlZFBy\
                b3RlY3QC
                """,
            id: "mRCcNV8hQeoi1kP5GmbbJg",
            clientDataToProve: #"""
                {"type":"webauthn.get","challenge":"%",\#
                "origin":"https://chat.example.org","crossOrigin":false}
                """#,
            dataToProve: "yC4dhRT9Zyx5ZFmoriKuwiO3YClQ2v4xtgPbhRtuG_sFAAAAAA",
            signature: """
                Ok3PQgwhhc-c7qVUtpZKr2LbFwu3GfiItGr3cRSuSIlVcRejpg0xGwziyq6yEuipw7XDZB813GMK2C\
                kPtwdwC2FR9CpkvJZT0NPn5TBD9dl7KcZ5CR7g5Qih3igfw1yvo4kCQfySk5w0FX48QGTVAXULEzIz\
                _ulnIZyeHFZiyQAAQvf4s-v_cOZGxdIZ8nPA52tZC3uuO4oKBXExXaZpZC-vNbnclaDALWm6eVkQxo\
                b-pw2WtzPTrgN7HSVWwzFEh8oEa0HCU_iyke5Kotvq0Ons0a6WKTkKzKLnDlL7nvdqbSWj5JWFTV3X\
                rsbiFvSoeyJ-2RLaFAVBZfFVlazW7Q
                """,
            signCount: 0
        ),
    ]
}
