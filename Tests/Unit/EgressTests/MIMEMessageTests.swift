import Configuration
import Egress
import Primitives
import Testing

@Suite("MIME messages")
struct MIMEMessageTests {
    /// Returns the lines of a message in which every text is `text`.
    private func lines(
        _ text: String,
        to recipient: String = "anna@example.org"
    ) throws -> [String]? {
        var message = MIMEMessage(
            senderName: text,
            to: recipient,
            subject: text,
            text: text,
            html: text,
            id: text,
            date: WallTime(milliseconds: 1_700_000_000_000)
        )
        message.logo = .init(bytes: [UInt8](repeating: 7, count: 200), type: text)
        (message.language, message.unsubscribeURL) = (text, text)
        return message.encoded(from: try #require(MailboxAddress("chat@example.org"))).map {
            String(decoding: $0, as: UTF8.self).split(
                separator: "\r\n",
                omittingEmptySubsequences: false
            ).map(String.init)
        }
    }

    @Test("A message has the headers of automatic mail with one-click unsubscribe")
    func headers() throws {
        let expected = [
            "From: \"x\"", " <chat@example.org>", "To: anna@example.org", "Subject: x",
            "Date: Tue, 14 Nov 2023 22:13:20 +0000", "Message-ID: <x@example.org>",
            "Auto-Submitted: auto-generated", "X-Auto-Response-Suppress: OOF, AutoReply",
            "MIME-Version: 1.0", "Content-Language: x", "List-Unsubscribe: <x>",
            "List-Unsubscribe-Post: List-Unsubscribe=One-Click",
            "Content-Type: multipart/alternative; boundary=\"=_alternative\"", "",
        ]
        #expect(try lines("x")?.starts(with: expected) == true)
    }

    @Test(
        "Hostile text adds no header and no part, and exceeds no line limit",
        arguments: [
            "a\r\nBcc: eve@example.org", "a\nBcc: x", "a\rBcc: x\0", "\" <eve@example.org>, \"",
            "\n--=_alternative\n\n--=_related--\n", "=?utf-8?Q?=0D=0ABcc:?=", "a \n.\n",
            String(repeating: "x", count: 5_000), String(repeating: "🐦", count: 5_000),
        ]
    )
    func hostileText(text: String) throws {
        let all = try #require(try lines(text))
        #expect(
            all.allSatisfy {
                $0.utf8.count <= 998 && $0.utf8.allSatisfy { $0 >= 0x20 && $0 < 0x7F }
            }
        )
        #expect(
            all.allSatisfy {
                $0.count <= 76 || $0.hasPrefix("Content-") || $0.hasPrefix("Message-ID")
            }
        )
        #expect(all.count { $0.hasPrefix("--=_") } == 6)
        let names = all.prefix { !$0.isEmpty }.filter {
            !$0.hasPrefix(" ") && !$0.hasPrefix("List-")
        }
        #expect(names.count == 10)
        #expect(all[0].hasPrefix("From: =?utf-8?B?") || all[0].count { $0 == "\"" } == 2)
    }

    @Test("Encoded words contain whole characters, and the body escapes a trailing space")
    func encodings() throws {
        let text = "a" + String(repeating: "欢迎🐦", count: 12)
        let subject = try #require(try lines(text)).drop { !$0.hasPrefix("Subject:") }.prefix {
            !$0.hasPrefix("Date:")
        }
        let words = subject.compactMap { Base64.decode(String($0.split(separator: "?")[3])) }
        #expect(words.compactMap { String(validating: $0, as: UTF8.self) }.joined() == text)
        #expect(try lines("ü = 1 ")?.contains("=C3=BC =3D 1=20") == true)
    }

    @Test(
        "A message is not encoded for an address that could name another recipient",
        arguments: [
            "a@b.org\r\nRCPT TO:<e@b.org>", "a@b.org>", "a,e@b.org", "a@e@b.org", "a b@b.org", "a",
            "e%evil.org@b.org", "evil.org!e@b.org", "=?x?q?e=40evil.org=3e?=@b.org", "a..b@b.org",
            "a@[10.0.0.1]", "ä@b.org", "a\u{1FEF}@b.org", "a@b.org\0",
        ]
    )
    func hostileAddress(address: String) throws {
        #expect(try lines("x", to: address) == nil)
        #expect(try lines("x", to: "o'neil+chat@mail-1.example.org") != nil)
    }
}
