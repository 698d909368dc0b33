import Media
import Testing

/// The encoded samples were produced with Python's codecs.
@Suite("Character encodings of web pages")
struct PageEncodingTests {
    private static let chinese: [UInt8] = [214, 208, 206, 196, 233, 70, 162, 227, 149, 52, 178, 53]
    private static let samples: [(String, [UInt8], String)] = [
        ("GB2312", chinese, "中文镕€𠮷"), ("gbk", chinese, "中文镕€𠮷"),
        ("Big5", [193, 99, 197, 233, 164, 164, 164, 229], "繁體中文"),
        ("Shift_JIS", [147, 250, 150, 123, 140, 234], "日本語"),
        ("euc-kr", [199, 209, 177, 185, 190, 238], "한국어"),
        ("windows-1251", [207, 240, 232, 226, 229, 242], "Привет"),
        ("iso-8859-1", [0x80, 0xE9], "€é"),
    ]

    @Test("The header or either form of the meta tag selects the encoding", arguments: samples)
    func declared(label: String, bytes: [UInt8], text: String) {
        #expect(PageEncoding.decode(bytes, contentType: "text/html; charset=\"\(label)\"") == text)
        for tag in [
            "<meta name=a><META Charset = '\(label)'/>",
            "<meta http-equiv=Content-Type content=\"text/html;charset=\(label)\">",
        ] {
            #expect(PageEncoding.decode(tag.utf8 + bytes, contentType: "text/html") == tag + text)
        }
    }

    @Test("A byte order mark overrides the header, and the header overrides a meta tag")
    func precedence() {
        let gbk = "text/html; charset=gbk"
        #expect(PageEncoding.decode(Array("\u{FEFF}中".utf8), contentType: gbk) == "中")
        #expect(PageEncoding.decode([0xFF, 0xFE, 0x2D, 0x4E], contentType: gbk) == "中")
        let tag = "<meta charset=big5>"
        #expect(PageEncoding.decode(Array(tag.utf8) + [214, 208], contentType: gbk) == tag + "中")
    }

    @Test("An undeclared page is UTF-8, even if it ends inside a character, or else Windows-1252")
    func undeclared() {
        #expect(PageEncoding.decode(Array("中 文".utf8.dropLast()), contentType: "") == "中 \u{FFFD}")
        #expect(PageEncoding.decode([0xE9, 0x3C], contentType: "") == "é<")
        #expect(PageEncoding.decode([], contentType: "") == "")
    }

    @Test("Unknown labels, declarations outside meta tags and UTF-16 in a meta tag are ignored")
    func ignored() {
        for page in ["<script charset=gbk>中.", "<meta a>charset=gbk 中.", "<meta charset=utf-16>中."]
        {
            #expect(PageEncoding.decode(Array(page.utf8), contentType: "charset=utf-7") == page)
        }
    }

    @Test("An invalid byte does not end the text")
    func invalidByte() {
        let text = PageEncoding.decode([0xFF, 0x20, 214, 208], contentType: "charset=gb2312")
        #expect(text == "\u{FFFD} 中")
    }
}
