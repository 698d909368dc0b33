import Detectors
import Homeserver
import MatrixModel
import Primitives
import Simulator
import TestLiterals
import Testing

private let home = IPAddress(ipv4: 0xC000_020A)
private let attacker = IPAddress(ipv4: 0xCB00_7142)

/// The detectors, with a clock and a store of baselines.
private struct Subject {
    var detectors: AnomalyDetectors
    var now = WallTime(milliseconds: 20_000 * 86_400_000)
    var baselines: [UserID: Baseline] = [:]

    init(_ change: (inout AnomalyDetectors.Settings) -> Void = { _ in }) {
        var settings = AnomalyDetectors.Settings()
        change(&settings)
        detectors = AnomalyDetectors(settings)
        wait(seconds: 0)
    }

    mutating func wait(seconds: UInt64) {
        now = now.adding(milliseconds: seconds * 1_000)
        baselines.merge(detectors.advance(to: now)) { $1 }
    }

    private mutating func observe(_ fill: (inout Activity) -> Void) -> [Detection] {
        var activity = Activity()
        fill(&activity)
        let baselines = baselines
        return detectors.observe(activity, at: now) { baselines[$0] }
    }

    @discardableResult
    mutating func login(
        _ name: UInt32,
        from network: IPAddress,
        succeeded: Bool = false,
        times: Int = 1
    ) -> [Detection.Subject] {
        let user = UserID(trusted: "@\(name):t")
        let login = Activity.Login(
            userID: user,
            nameHash: name,
            network: network,
            succeeded: succeeded
        )
        return observe { $0.logins = Array(repeating: login, count: times) }.map(\.subject)
    }

    @discardableResult
    mutating func use(from network: IPAddress = home, messages: UInt64 = 0) -> [Detection] {
        let amounts: SIMD4<UInt64> = [0, 0, messages, 0]
        return observe {
            $0.sessions = [.init(userID: "@1:t", deviceID: "D", network: network, amounts: amounts)]
        }
    }

    /// Uses a session from each network in turn, and returns the suspected networks.
    mutating func visit(_ networks: [IPAddress], every seconds: UInt64) -> [IPAddress?] {
        networks.flatMap { network in
            wait(seconds: seconds)
            return use(from: network).map(\.subject.network)
        }
    }

    /// Runs an admin command and returns whether it was detected.
    @discardableResult
    mutating func command(isSensitive: Bool = false) -> Bool {
        let action = Activity.AdminAction(userID: "@1:t", command: "c", isSensitive: isSensitive)
        return !observe { $0.adminActions = [action] }.isEmpty
    }
}

/// Tests each detection rule at its threshold, and the bounds on memory.
@Suite("Anomaly detectors")
struct DetectorTests {
    @Test("The victim's own logins do not hide password guessing")
    func guessing() {
        var subject = Subject()
        #expect(subject.login(1, from: attacker, times: 17) == [])
        subject.login(1, from: home, succeeded: true)
        let expected = Detection.Subject(.passwordGuessing, userID: "@1:t", network: attacker)
        #expect(subject.login(1, from: attacker) == [expected])
    }

    @Test("A successful login forgives the failures of its own network")
    func forgottenPassword() {
        var subject = Subject()
        subject.login(1, from: home, times: 17)
        subject.login(1, from: home, succeeded: true)
        #expect(subject.login(1, from: home, times: 17) == [])
    }

    @Test("Guessing from many networks does not blame the network of the last failure")
    func distributedGuessing() {
        var subject = Subject()
        for number: UInt32 in 1...17 { subject.login(1, from: IPAddress(ipv4: number)) }
        #expect(subject.login(1, from: home) == [.init(.passwordGuessing, userID: "@1:t")])
    }

    @Test(
        "Successful logins raise the spraying threshold of a network, but only up to a limit",
        arguments: [
            (0, 1, 10), (40, 40, 30), (10_000, 9, 60), (500, 500, 166), (10_000, 10_000, 250),
        ]
    )
    func spraying(successes: Int, users: Int, threshold: Int) {
        var subject = Subject()
        for user in 0..<UInt32(successes) {
            subject.login(1_000 + user % UInt32(users), from: attacker, succeeded: true)
        }
        for name in 1..<UInt32(threshold) { #expect(subject.login(name, from: attacker) == []) }
        #expect(subject.login(999, from: attacker) == [.init(.passwordSpraying, network: attacker)])
    }

    @Test("A flood of single failures neither exceeds the capacity nor evicts an attack")
    func eviction() {
        var subject = Subject { $0.loginsMax = 64 }
        subject.login(1, from: attacker, times: 17)
        for name: UInt32 in 2...5_000 { subject.login(name, from: IPAddress(ipv4: name)) }
        #expect(subject.detectors.count <= 128)
        #expect(subject.login(1, from: attacker).contains { $0.kind == .passwordGuessing })
    }

    @Test("A session that alternates between unrelated networks is detected")
    func sharedSession() {
        var subject = Subject()
        let alternating = (0..<9).map { $0 % 2 == 0 ? home : attacker }
        #expect(subject.visit(Array(alternating.prefix(8)), every: 15) == [])
        #expect(subject.visit([home], every: 15) == [attacker])
    }

    @Test("Moves, dual-stack devices and related networks are not shared sessions")
    func sessionLookalikes() {
        let ipv6 = IPAddress(high: 0x2001_0DB8 << 32, low: 0)
        for (other, seconds) in [(ipv6, 5), (IPAddress(ipv4: 0xC000_6301), 5), (attacker, 600)] {
            var subject = Subject()
            let networks = (0..<100).map { $0 % 2 == 0 ? home : other }
            #expect(subject.visit(networks, every: UInt64(seconds)) == [])
        }
        var subject = Subject()
        #expect(subject.visit((1...100).map { IPAddress(ipv4: $0 << 24) }, every: 20) == [])
    }

    @Test("A baseline raises the threshold unless baselines are off", arguments: [true, false])
    func baseline(isOn: Bool) {
        var subject = Subject { $0.usesBaselines = isOn }
        #expect(subject.use(messages: 150) == [])
        subject.wait(seconds: 86_400)
        #expect(subject.baselines.isEmpty == !isOn)
        // Inactive users leave the memory, so the next request must load the stored baseline.
        subject.wait(seconds: 10 * 86_400)
        #expect(subject.detectors.count == 0)
        #expect(subject.use(messages: 599).isEmpty == isOn)
        #expect(subject.use(messages: 1).map(\.subject.kind) == (isOn ? [.spam] : []))
    }

    @Test("One attack raises a baseline only a little")
    func poisoning() {
        var subject = Subject()
        for messages: UInt64 in [10, 1_000_000] {
            subject.use(messages: messages)
            subject.wait(seconds: 86_400)
        }
        #expect(subject.baselines["@1:t"]?.peaks[Activity.Measure.messages.rawValue] == 67)
    }

    @Test("Forgetting a user removes all entries about the user")
    func forgetting() {
        var subject = Subject()
        subject.use(messages: 1)
        #expect(subject.detectors.count == 2)
        subject.detectors.forget(["@1:t"])
        #expect(subject.detectors.count == 0)
    }

    @Test("Only sensitive or numerous commands are suspicious in the hour after a role change")
    func roleChange() {
        var subject = Subject()
        #expect(subject.command(isSensitive: true) == false)
        subject.detectors.noteRoleChange(of: "@1:t", to: "owner", at: subject.now) { _ in nil }
        #expect(subject.command(isSensitive: true) == true)
        #expect((2...20).filter { _ in subject.command() } == [20])
        subject.wait(seconds: 3_600)
        #expect(subject.command(isSensitive: true) == false)
    }

    @Test("Working hours are known after five days, and wrap around midnight")
    func unusualHours() {
        var subject = Subject()
        for _ in 0..<5 {
            #expect(subject.command() == false)
            subject.wait(seconds: 86_400)
        }
        let unusual = (0..<24).filter { _ in
            defer { subject.wait(seconds: 3_600) }
            return subject.command()
        }
        #expect(unusual == Array(2...22))
    }

    @Test("A baseline matches its golden bytes")
    func golden() throws {
        var baseline = Baseline()
        baseline.peaks = [1, 2, 3, 4, 5, 6, 7, 300]
        baseline.adminDays = [0x80_0001]
        #expect(hexadecimal(baseline.withVersion()) == "0101020304050607ac020100800001")
        #expect(try Baseline(versioned: baseline.withVersion()[...]) == baseline)
    }

    @Test("The seed determines a simulation, which runs every attack family")
    func simulation() {
        var (first, second) = (DetectionReport(), DetectionReport())
        first.simulate(seed: 1, users: 200, days: 10)
        second.simulate(seed: 1, users: 200, days: 10)
        #expect(first == second)
        #expect(first.attacks == AttackFamily.allCases.count)
        #expect(first.detected * 2 > first.attacks)
    }
}
