import Accounts
import Commands
import Configuration
import Credentials
import Encryption
import GatewayCore
import GatewayTestSupport
import Homeserver
import Localization
import Logging
import MatrixModel
import Observability
import Platform
import Primitives
import Projections
import Queries
import Testing

@Suite("Email content and sender", .timeLimit(.minutes(5)))
struct EmailTests {
    private func content(_ text: String, url: String) -> EmailContent {
        EmailContent(
            language: .english,
            subject: text,
            paragraphs: [text],
            list: [.init(text, detail: text, url: url)],
            button: .init(text, url: url),
            notes: [text],
            unsubscribeURL: url
        )
    }

    @Test(
        "Hostile names and URLs add no markup and no lines",
        arguments: [
            "https://a.example/\"><evil>", "javascript:evil", "https://a.example/\nevil",
        ]
    )
    func hostile(url: String) {
        let name =
            "\"><evil>\u{338}\r\nevil\u{202E}\u{2028}evil" + String(repeating: "x", count: 99_999)
        var configuration = Configuration()
        configuration.branding.name = name
        let (branding, mail) = (Policies(configuration).branding, content(name, url: url))
        let (html, text) = (mail.html(branding), mail.text(branding))
        #expect(html.contains("evil") && html.utf8.count < 20_000)
        for part in ["<evil", "javascript:"] { #expect(!html.utf8.contains(part.utf8)) }
        for part in ["\nevil", "\r", "\u{202E}", "\u{2028}"] {
            #expect(!text.utf8.contains(part.utf8))
        }
    }

    @Test(
        "A payload matches its golden bytes, and a wrapped one is unreadable without the wrap key"
    )
    func payload() throws {
        let payload = EmailPayload(
            content("s", url: "http://u"),
            to: try #require(EmailAddress("a@t"))
        )
        let (plain, url) = (payload.encoded(under: nil) { _ in [] }, "08687474703a2f2f75")
        #expect(
            hexadecimal(plain)
                == "01000361407402656e017301017301017301017301\(url)010173\(url)01017301\(url)"
        )
        #expect(try EmailPayload.decode(plain) { _ in nil } == payload)

        let key = SecretKey([UInt8](repeating: 1, count: 32))
        let wrapped = payload.encoded(under: WrapKey(epoch: WrapEpoch(1, of: key), key: key)) {
            [UInt8](repeating: 2, count: $0)
        }
        #expect(!wrapped.contains("http".utf8))
        #expect(try EmailPayload.decode(wrapped) { _ in nil } == nil)
        let opened = try EmailPayload.decode(wrapped) {
            try? KeyWrap.unwrap($0[...], as: WrappedHeader(of: $0[...]), with: key)
        }
        #expect(opened == payload)
    }

    @Test("The queued copy of an invitation link never works, and each attempt sends the same link")
    func queuedLinks() async throws {
        try await TestServer.run { server in
            let (gateway, links) = (server.gateway, QueuedInvitationLink(accounts: server.accounts))
            let user = UserID(trusted: "@a:\(gateway.settings.serverName)")
            let end = gateway.time.adding(milliseconds: 3_600_000)
            let token = server.accounts.oauth.links.seal(
                [1],
                until: end,
                nonce: gateway.node.random(12)
            )
            let queued = links.inactiveCopy(of: "t=" + token)
            let sent = try await links.activate(queued, of: user)
            #expect(Set(["t=" + token, queued, sent]).count == 3)
            #expect(try await links.activate(queued, of: user) == sent)
            for url in [queued, sent] {
                let hash = CredentialHash(.accountLink, of: user, url.utf8.dropFirst(2))
                #expect(
                    try await IssuedCredentials(gateway.commands).hasIssued(hash) == (url == sent)
                )
            }
        }
    }

    @Test("Only a leader reports that it cannot send a waiting message", arguments: [true, false])
    func withoutSettings(isLeader: Bool) async throws {
        try await TestServer.run { server in
            let (gateway, user) = (
                server.gateway, UserID(trusted: try await server.user("alice").id)
            )
            let header = EmailHeader(
                .digest,
                timelineNumber: gateway.reading.settings.timelineNumber,
                queuedAt: .zero,
                expiresAt: gateway.time.adding(milliseconds: millisecondsPerDay)
            )
            let command = QueueEmail(QueuedEmailID(userID: user, number: 1), header, plaintext: [1])
            _ = try await gateway.perform(
                .queueEmail(command),
                in: gateway.node.map.partition(of: user)
            )
            try await server.settle()
            let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
            let sender = EmailSender(
                server.accounts,
                Leadership { isLeader ? [.control] : [] },
                Metrics(),
                logger
            )
            await ScheduledJob.alwaysDue(sender.job).runStep()
            #expect((sender.problem != nil) == isLeader)
            #expect(!Mailer(server.accounts).isAvailable)
        }
    }
}
