import Accounts
import AdminProtocol
import Alerting
import ClusterService
import Commands
import Configuration
import Egress
import GatewayCore
import GatewayTestSupport
import Glibc
import HTTPService
import Homeserver
import KeyFiles
import Logging
import MatrixModel
import Monitoring
import MultiRaft
import NodeStorage
import Observability
import Platform
import Primitives
import Queries
import Testing

@Suite("Jobs for monitoring", .timeLimit(.minutes(5)))
struct MonitoringJobTests {
    private struct CheckFailure: Error {}

    // MARK: Alerts

    /// Runs `body` with an alert service without hold times. The default webhook is unreachable.
    private func withAlerts(
        webhook: String = "https://127.0.0.1:1/alerts",
        check: @escaping @Sendable (AlertService.SlowCheck) throws -> AlertObservation = { _ in
            throw CheckFailure()
        },
        _ body: (TestNode, AlertService, [Job]) async throws -> Void
    ) async throws {
        try await TestNode.run({
            $0.testing.alertHoldSeconds = 0
            $0.alerts.roomMembers = ["alice"]
            $0.alerts.webhookURL = Secret(webhook)
        }) { test in
            let policy = EgressPolicy(test.configuration.outbound)
            let alerts = AlertService(test.configuration, policy, test.logger)
            alerts.attach(test.gateway) { text, id, members in
                try test.gateway.waiting {
                    try await ServerNotices(test.gateway).sendAlert(text, as: id, to: members)
                }
            } check: {
                try check($0)
            }
            try await body(test, alerts, alerts.start(test.view, test.health))
        }
    }

    @Test(
        "Slow checks run once an evaluation has elected the node, and their errors fail their jobs"
    )
    func slowChecks() async throws {
        try await withAlerts { _, _, jobs in
            #expect(try await !jobs.succeeds("alert-backups"))
            try await jobs.run("alert-evaluation")
            for name in ["alert-backups", "alert-integrations"] {
                await #expect(throws: CheckFailure.self) { try await jobs.succeeds(name) }
            }
        }
    }

    @Test(
        "The finding of a slow check reaches the webhook once",
        arguments: ["backups", "integrations"]
    )
    func findings(name: String) async throws {
        let check: @Sendable (AlertService.SlowCheck) -> AlertObservation = { check in
            let kind: AlertKind = check == .backups ? .backupStale : .integrationFailing
            var found = AlertObservation(of: [kind])
            found.add(kind, "target", isCritical: false, "a problem with \(check)")
            return found
        }
        let posted = CapturedLog()
        var router = Router<HTTPRoute>()
        let route = HTTPRoute { request, responder in
            posted.write(line: String(decoding: request.body, as: UTF8.self), level: .info)
            responder.respond(HTTPResponse(json: Array("{}".utf8)))
        }
        router.add(.post, "/alerts", route)
        try await withHTTPServer(router: router) { _, port in
            try await withAlerts(webhook: "http://127.0.0.1:\(port)/alerts", check: check) {
                _,
                _,
                jobs in
                for job in ["evaluation", name, "evaluation", "webhook", "evaluation", "webhook"] {
                    try await jobs.run("alert-" + job)
                }
            }
        }
        #expect(posted.count(of: "a problem with \(name)") == 1)
    }

    @Test("An alert email is retried for one day", arguments: [23, 25] as [UInt64])
    func emailRetries(ageHours: UInt64) async throws {
        var configuration = Configuration()
        configuration.email.smtpURL = "smtp://127.0.0.1:1"
        configuration.email.from = "chat@example.org"
        configuration.alerts.emailAddresses = ["ops@example.org"]
        let mailer = try #require(AlertMailer(configuration, Logger(label: "test")))
        let message = MIMEMessage(
            senderName: "",
            to: "ops@example.org",
            subject: "",
            text: "",
            html: "",
            id: "1",
            date: WallTime.now.subtracting(milliseconds: ageHours * 3_600_000)
        )
        mailer.retryLater(mailer.attempt([message], JobRun()))
        for _ in 0..<2 {
            let jobs = [mailer.retryJob(every: .seconds(1))]
            let isDone = try? await jobs.succeeds("alert-email-retry")
            #expect(isDone == (ageHours > 24 ? true : nil))
        }
    }

    @Test("An alert is stored, stays pending for each channel that fails, and is resolved")
    func alertDelivery() async throws {
        try await withAlerts { test, alerts, jobs in
            func list() throws -> AlertListResponse {
                try alerts.list(test.view, test.health, withDetections: true)
            }
            func pending() throws -> Set<String> {
                Set(try list().channels.filter { $0.pending > 0 }.map(\.name))
            }
            try await jobs.run("alert-evaluation")
            _ = try alerts.raiseTest(test.view, test.health)
            try await jobs.run("alert-ledger")
            let stored = try #require(test.files.keyRings.seal.read(cache: .alerts))
            #expect(try AlertLedger(versioned: stored[...]).firing.map(\.key.kind) == [.test])

            #expect(try await !jobs.succeeds("alert-webhook"))
            // The room's only member has no account yet.
            #expect(try await !jobs.succeeds("alert-room"))
            #expect(try pending() == ["room", "webhook"])
            try await test.createUser("alice")
            try await jobs.run("alert-room")
            #expect(try pending() == ["webhook"])

            try await jobs.run("alert-evaluation")
            #expect(try list().resolved.map(\.kind) == ["test"])
        }
    }

    // MARK: Detection

    @Test("The detection job fails while it cannot store a detection, and stores it later")
    func detection() async throws {
        try await TestNode.run { test in
            let jobs = AnomalyMonitor(
                test.gateway,
                test.view.links,
                Leadership { [.control] },
                test.configuration,
                test.logger
            ).start()
            func stored() throws -> [DetectionKind] {
                try test.gateway.reading.openDetections(at: test.gateway.time).map(\.row.kind)
            }
            let guess = Activity.Login(
                userID: try await test.createUser("alice"),
                nameHash: 1,
                network: try #require(IPAddress("192.0.2.1")),
                succeeded: false
            )
            try await jobs.run("detection")
            test.node.updateStorageSpace(.critical)
            try await test.node.readBarrier([.control])
            for _ in 0..<20 { test.gateway.activity.record(guess) }
            await #expect(throws: MatrixError.storageFull) {
                try await test.repeatUntil { try await !jobs.succeeds("detection") }
            }
            #expect(try stored() == [])
            test.node.updateStorageSpace(.enough)
            try await test.repeatUntil {
                // A write from before the change can still fail a run.
                let hasSucceeded = try? await jobs.succeeds("detection")
                return try hasSucceeded == true && !stored().isEmpty
            }
            #expect(try stored() == [.passwordGuessing])
        }
    }

    // MARK: Logs

    @Test("A request appears in the access log once, after the job has run")
    func accessLog() async throws {
        let log = CapturedLog()
        let access = AccessLog(log.handler)
        let (added, signal) = AsyncStream.makeStream(of: Void.self)
        try await withHTTPServer(accessLog: {
            access.add($0)
            signal.finish()
        }) { _, port in
            try await TestServer.run { try await $0.ask("GET", "/missing", port: port).expect(404) }
            for await _ in added {}
        }
        #expect(log.count(of: "request") == 0)
        for _ in 0..<2 { try await [access.job].run("access-log") }
        #expect(log.count(of: "method=GET route=- status=404") == 1)
    }

    @Test("Warnings about requests are limited, and the omitted ones are counted once")
    func requestWarnings() async throws {
        let log = CapturedLog()
        let requests = SlowRequestLog(log.logger)
        var router = Router<HTTPRoute>()
        let route = HTTPRoute { _, responder in
            responder.respond(HTTPResponse(status: 503, json: Array("{}".utf8)))
        }
        router.add(.get, "/fail", route)
        try await withHTTPServer(router: router, accessLog: { requests.add($0) }) { _, port in
            try await TestServer.run { client in
                _ = try await client.ask("GET", "/missing", port: port)
                for _ in 0..<7 { _ = try await client.ask("GET", "/fail", port: port) }
            }
        }
        for _ in 0..<2 { try await [requests.job].run("slow-request-log") }
        #expect(log.count(of: "route=/fail") == 5)
        #expect(log.count(of: "omitted") == 1 && log.count(of: "omitted count=2") == 1)
    }

    @Test("The syslog receiver gets each log line once", .needsOpenSSL)
    func syslog() async throws {
        try await SyslogReceiver.run { receiver in
            var settings = Configuration().logging
            (settings.syslogHost, settings.syslogPort) = ("127.0.0.1", receiver.port)
            settings.syslogAuthorityFile = receiver.authorityFile
            let forwarder = try #require(
                SyslogForwarder(settings, reportingTo: CapturedLog().logger)
            )
            // The first run only connects.
            for line in ["first line", "second line", "third line"] {
                forwarder.destination(isAccessLog: false).write(line: line, level: .info)
                try await [forwarder.job].run("log-syslog")
            }
            #expect(await receiver.count(of: "first line", through: "third line") == 1)
        }
    }

    @Test("Log forwarding fails while the receiver is unreachable, and logs that once")
    func unreachableSyslog() async throws {
        var settings = Configuration().logging
        // No server listens on this port.
        (settings.syslogHost, settings.syslogPort) = ("127.0.0.1", 1)
        let log = CapturedLog()
        let jobs = [try #require(SyslogForwarder(settings, reportingTo: log.logger)).job]
        for _ in 0..<2 { #expect(try await !jobs.succeeds("log-syslog")) }
        #expect(log.count(of: "log forwarding failed") == 1)
    }

    // MARK: Certificates and systemd

    @Test(
        "A changed certificate is loaded at the second check, and a warning precedes its expiry",
        .needsOpenSSL
    )
    func certificates() async throws {
        try await withDirectory { directory in
            let tls = try issueCertificate(in: directory, days: 30)
            let log = CapturedLog()
            let watcher = CertificateWatcher(tls, log.logger)
            try await withHTTPServer(tls: tls) { server, _ in
                let jobs = watcher.jobs(for: server)
                func days() -> Int? { server.certificateDates.map { ($0.end - $0.begin) / 86_400 } }
                try issueCertificate(in: directory, days: 3)
                for (loaded, warnings) in [(30, 0), (3, 1)] {
                    try await jobs.run("certificate-reload")
                    try await jobs.run("certificate-expiry")
                    #expect(days() == loaded)
                    #expect(log.count(of: "expires soon") == warnings)
                }
                try replaceFile(Array("not a certificate".utf8), at: tls.certificateChainPath)
                try await jobs.run("certificate-reload")
                #expect(try await !jobs.succeeds("certificate-reload"))
                #expect(days() == 3)
            }
        }
    }

    @Test("systemd receives each change of the status once, and the job fails without a listener")
    func systemd() async throws {
        let name = "warbler-test-" + hexadecimal(randomBytes(8))
        let health = Health()
        let notifier = ServiceNotifier(health, socketName: "@" + name)
        #expect(try await !notifier.jobs.succeeds("systemd-status"))

        let listener = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        defer { close(listener) }
        let address = withUnsafeBytes(of: sa_family_t(AF_UNIX)) { Array($0) } + [0] + name.utf8
        let bound = address.withUnsafeBytes {
            bind(
                listener,
                $0.assumingMemoryBound(to: sockaddr.self).baseAddress,
                socklen_t($0.count)
            )
        }
        try #require(bound == 0)
        /// Runs the job and returns the next message, or an empty string if there is none.
        func next() async throws -> String {
            try await notifier.jobs.run("systemd-status")
            var bytes = [UInt8](repeating: 0, count: 1_024)
            let count = recv(listener, &bytes, 1_024, Int32(MSG_DONTWAIT))
            return String(decoding: bytes.prefix(max(count, 0)), as: UTF8.self)
        }
        #expect(try await next().contains("EXTEND_TIMEOUT_USEC="))
        notifier.reportStarted()
        #expect(try await next().hasPrefix("READY=1\nSTATUS=Not ready: replaying"))
        health.remove(.replaying)
        #expect(try await next() == "STATUS=Ready")
        #expect(try await next() == "")
    }
}
