import Media
import Primitives
import Testing

@Suite("URLs of previews")
struct WebAddressTests {
    private static let relative: [(String, String)] = [
        ("g", "http://a/b/c/g"), ("./g", "http://a/b/c/g"), ("g/", "http://a/b/c/g/"),
        ("/g", "http://a/g"), ("//g", "http://g/"), ("?y", "http://a/b/c/d;p?y"),
        ("g?y/../x", "http://a/b/c/g?y/../x"), ("#s", "http://a/b/c/d;p?q"),
        ("", "http://a/b/c/d;p?q"), (".", "http://a/b/c/"), ("..", "http://a/b/"),
        ("../g", "http://a/b/g"), ("../../../g", "http://a/g"), ("g;x=1/../y", "http://a/b/c/y"),
        ("..g", "http://a/b/c/..g"), ("g?t=1:2", "http://a/b/c/g?t=1:2"),
    ]

    private static let absolute: [(String, String)] = [
        (" HTTPS://Example.ORG:443?q#top\n", "https://example.org/?q"),
        ("http://例子.中国/文 件?q=%41", "http://xn--fsqu00a.xn--fiqs8s/%E6%96%87%20%E4%BB%B6?q=%41"),
        ("https://faß.de:8443//a", "https://xn--fa-hia.de:8443//a"),
        ("http://[2001:DB8::1]/a\r\nHost: b", "http://[2001:db8::1]/a%0D%0AHost:%20b"),
    ]

    @Test("Relative references resolve as in RFC 3986, section 5.4", arguments: relative)
    func resolves(reference: String, expected: String) {
        let base = NetworkURL("http://a/b/c/d;p?q")
        #expect(WebAddress.resolve(reference, against: base)?.text == expected)
    }

    @Test("An absolute URL is converted to ASCII and loses its fragment", arguments: absolute)
    func normalizes(text: String, expected: String) {
        #expect(WebAddress.resolve(text)?.text == expected)
    }

    @Test(
        "Other schemes, credentials, invalid hosts and long URLs are rejected",
        arguments: [
            "file:///etc/passwd", "ftp://a/", "data:image/png;base64,AA", "javascript:x", "http:g",
            "http://user:secret@a/", "http://a\\@b/", "http://", "http://a:0/", "http://a\r\nb/",
            "http://é.org／b/", "http://[fe80::1%25lo]/",
            "http://a/" + String(repeating: "é", count: 400),
        ]
    )
    func rejects(text: String) {
        #expect(WebAddress.resolve(text, against: NetworkURL("http://a/b")) == nil)
    }

    @Test(
        "A relative reference without a base is rejected",
        arguments: ["", "/a", "//a/", "a.org"]
    )
    func needsBase(text: String) { #expect(WebAddress.resolve(text) == nil) }
}
