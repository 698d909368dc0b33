import Primitives
import Testing

@Suite struct NetworkURLTests {
    @Test(
        "A URL is parsed into the origin that a browser sends, and a path",
        arguments: [
            ("https://Chat.Example.org:443", "https://chat.example.org", "/"),
            ("http://my_bridge:29318/A/", "http://my_bridge:29318", "/A/"),
            ("http://h:80?token=a@b", "http://h", "/?token=a@b"),
            ("https://h.:80", "https://h.:80", "/"),
            ("http://[0:0::1]:8080/x?y=1", "http://[::1]:8080", "/x?y=1"),
        ]
    )
    func accepted(text: String, origin: String, path: String) throws {
        let url = try #require(NetworkURL(text))
        #expect(url.origin == origin && url.path == path)
        #expect(NetworkURL(url.text) == url)
    }

    @Test(
        "Credentials, fragments and invalid hosts or ports are refused",
        arguments: [
            "", "push.example.org", "ftp://h/", "ldap://h", "https://", "https:///x",
            "https://u@h/",
            "https://h:1@i", "https://h:0/", "https://h:70000/", "https://h:x/", "https://h:+1",
            "https://h:", "https://h/#x", "https://h /", "https://h\\@i/", "https://[h]/",
            "https://[10.0.0.1]", "https://::1", "https://a..b", "https://10.0.0.256", "https://é/",
            "https://h/\r\nX: y",
        ]
    )
    func refused(text: String) { #expect(NetworkURL(text) == nil) }

    @Test("A base URL loses its trailing slashes, and leaves room for a path")
    func base() {
        #expect(NetworkURL(base: "https://h:443/a//")?.base == "https://h/a")
        #expect(NetworkURL(base: "https://h")?.basePath == "")
        #expect(NetworkURL(base: "https://h/?a") == nil)
        #expect(NetworkURL(base: "https://h/" + String(repeating: "a", count: 2_000)) == nil)
    }
}
