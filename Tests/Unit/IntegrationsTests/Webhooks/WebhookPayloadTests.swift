import Integrations
import MatrixModel
import MessageText
import Testing

@Suite("Webhook payloads")
struct WebhookPayloadTests {
    private func text(_ body: some Sequence<UInt8>, type: String? = nil) throws -> String? {
        try SlackMessage(WebhookPayload.parse(Array(body), contentType: type))
            .content(allowsRoomMention: false)["body"]?.string
    }

    @Test(
        "The JSON and the forms that scripts write by hand are accepted",
        arguments: [
            ("{\"text\": \"a\n\tb\"}", "a\n\tb"), ("{'text': 'from a script'}", "from a script"),
            (#"{'text': '*it\'s* "a"', 'mrkdwn': False, 'icon': None}"#, #"*it's* "a""#),
            (#"{text : "it's, }", attachments: [{},], }"#, "it's, }"),
            (#"{"text": "C:\Users\user\\n\n\"\/"}"#, "C:\\Users\\user\\n\n\"/"),
            (#"{"text": "\u0022\ud83d\ude00\ud83d"}"#, "\"😀\u{FFFD}"),
            ("\u{FEFF} {\"text\": \"a\", \"Text\": \"b\"}}'", "b"),
            (#"payload={"text": "100% & 1+1 %26"}"#, "100% & 1+1 &"),
            ("a=1&payload=%7B%22text%22%3A%22a+%BB%22%7D&b=2", "a »"),
        ]
    )
    func repaired(body: String, expected: String) throws {
        #expect(try text(body.utf8) == expected)
    }

    @Test("Latin-1, UTF-16 and UTF-8 that ends inside a character are decoded")
    func encodings() throws {
        let json = #"{"text": "Tools » nightly failed"}"#
        let latin1 = json.utf16.map { UInt8($0) }
        #expect(try text(latin1) == "Tools » nightly failed")
        #expect(try text([0xFF, 0xFE] + latin1.flatMap { [$0, 0] }) == "Tools » nightly failed")
        #expect(try text(Array("{text: '失败".utf8.dropLast()) + Array("'}".utf8)) == "失\u{FFFD}")
    }

    @Test("A multipart form is read with and without quoted parameters", arguments: ["", "\""])
    func multipart(quote: String) throws {
        let body =
            "--b\r\nContent-Disposition: form-data; name=\(quote)payload\(quote)\r\n\r\n"
            + "{\"text\": \"%41+\"}\r\n--b--\r\n"
        let type = "multipart/form-data; charset=utf-8; boundary=\(quote)b\(quote)"
        #expect(try text(body.utf8, type: type) == "%41+")
    }

    @Test(
        "A body without a complete object is rejected",
        arguments: ["", "text=a", "payload=", "{'text': 'a\\", #"{"text": "a "b" c"}"#, "}{"]
    )
    func rejected(body: String) { #expect(throws: MatrixError.self) { try text(body.utf8) } }
}
