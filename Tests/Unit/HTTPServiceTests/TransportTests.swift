import Configuration
import Primitives
import Testing

import HTTPService

/// Tests of client address resolution and of per-address connection limits.
@Suite("Client addresses and connection limits")
struct AddressTests {
    @Test("An IPv6 network is a /64 and a site is a /48, and for IPv4 both are the address")
    func networks() throws {
        let address = try #require(IPAddress("2001:db8:1:2:3:4:5:6"))
        #expect(address.network == IPAddress("2001:db8:1:2::"))
        #expect(address.site == IPAddress("2001:db8:1::"))
        let old = try #require(IPAddress("1.2.3.4"))
        #expect(old.network == old && old.site == old)
    }

    @Test("A forwarded link-local address is used as the client address without its zone")
    func zone() throws {
        let client = ForwardedClient.address(
            peer: try #require(IPAddress("::1")),
            forwardedFor: ["fe80::1%1"],
            trusted: [try #require(IPNetwork("::1"))]
        )
        #expect(client == IPAddress("fe80::1"))
    }

    @Test("A client's network is one IPv4 address or one IPv6 /64")
    func network() throws {
        let one = try #require(IPAddress("2001:db8::1"))
        let two = try #require(IPAddress("2001:db8::ffff:2"))
        #expect(one.network == two.network)
        let four = try #require(IPAddress("1.2.3.4"))
        #expect(four.network == four)
    }

    @Test(
        "The client address is the rightmost forwarded hop that is not a trusted proxy",
        arguments: [
            ("10.0.0.1", ["9.9.9.9"], "9.9.9.9"),
            ("10.0.0.1", ["8.8.8.8, 9.9.9.9"], "9.9.9.9"),
            ("10.0.0.1", ["8.8.8.8, 9.9.9.9, 10.0.0.2"], "9.9.9.9"),
            ("10.0.0.1", ["8.8.8.8", "9.9.9.9,10.0.0.2"], "9.9.9.9"),
            ("10.0.0.1", ["8.8.8.8, evil, 10.0.0.2"], "10.0.0.2"),
            ("10.0.0.1", ["", "9.9.9.9"], "9.9.9.9"),
            ("10.0.0.1", ["[2001:db8::1]:443"], "2001:db8::1"),
            ("10.0.0.1", ["9.9.9.9:1234"], "9.9.9.9"),
            ("10.0.0.1", [], "10.0.0.1"),
            ("10.0.0.1", ["10.0.0.3, 10.0.0.2"], "10.0.0.3"),
            ("11.0.0.1", ["9.9.9.9"], "11.0.0.1"),
        ]
    )
    func forwarded(peer: String, lines: [String], expected: String) throws {
        let trusted = [try #require(IPNetwork("10.0.0.0/8"))]
        let address = ForwardedClient.address(
            peer: try #require(IPAddress(peer)),
            forwardedFor: lines,
            trusted: trusted
        )
        #expect(address.description == expected)
    }

    @Test("Connections are limited per address and in total, and closing one frees its slot")
    func ledger() throws {
        var settings = HTTPSettings()
        settings.limits.connectionsPerAddress = 2
        settings.limits.connectionsPerTrustedAddress = 3
        settings.limits.connections = 4
        let ledger = ConnectionLimiter(settings)
        let untrusted = try #require(IPAddress("1.2.3.4"))
        let loopback = try #require(IPAddress("127.0.0.1"))
        func results(_ address: IPAddress, _ count: Int) -> [ConnectionLimiter.Limit?] {
            (0..<count).map { _ -> ConnectionLimiter.Limit? in
                do throws(ConnectionLimiter.Limit) { _ = try ledger.enter(address) } catch {
                    return error
                }
                return nil
            }
        }
        let first = try ledger.enter(untrusted)
        #expect(results(untrusted, 2) == [nil, .address])
        first.release()
        #expect(results(loopback, 4) == [nil, nil, nil, .trustedAddress])
        #expect(results(untrusted, 1) == [.total])
        #expect(ledger.refused == 3)
    }

    @Test(
        "Authenticated connections count against their user, within the limits of user and site",
        arguments: [
            (AddressKind.ordinary, 0, 8), (.shared, 0, 32), (.office, 0, 80), (.ordinary, 1, 10),
            (.shared, 1_000, 132), (.office, 1_000, 400),
        ] as [(AddressKind, Int, Int)]
    )
    func authenticated(kind: AddressKind, users: Int, admitted: Int) throws {
        var settings = HTTPSettings()
        settings.limits.connectionsPerAddress = 8
        settings.limits.connections = 400
        let limiter = ConnectionLimiter(settings)
        limiter.classifyAddresses { _ in kind }
        let address = try #require(IPAddress("1.2.3.4"))
        #expect(limiter.limitReached(withinMilliseconds: .max) == nil)
        // The second round shows that all counts have returned to zero.
        for _ in 0..<2 {
            var slots: [ConnectionSlot] = []
            while let slot = try? limiter.enter(address) {
                if users > 0 { slot.assign(to: "\(slots.count % users)") }
                slots.append(slot)
            }
            #expect(slots.count == admitted)
            for slot in slots {
                slot.release()
                slot.assign(to: "late")
            }
        }
        #expect(limiter.limitReached(withinMilliseconds: .max) != nil)
        #expect(limiter.limitReached(withinMilliseconds: 0) == nil)
    }

    @Test("A site is limited to the connections of four networks, however many it has")
    func sites() throws {
        var settings = HTTPSettings()
        settings.limits.connectionsPerAddress = 2
        let ledger = ConnectionLimiter(settings)
        let networks = try (1...9).map { try #require(IPAddress("2001:db8:1:\($0)::1")) }
        func enters(_ address: IPAddress) -> Bool { (try? ledger.enter(address)) != nil }
        let slots = try networks[..<4].flatMap { try [ledger.enter($0), ledger.enter($0)] }
        for network in networks[4...] { #expect(!enters(network)) }
        let elsewhere = try #require(IPAddress("2001:db8:2:1::1"))
        #expect(enters(elsewhere))
        slots[0].release()
        #expect(enters(networks[8]) && !enters(networks[7]))
    }
}

@Suite("HTTP dates and the timer wheel")
struct TimeTests {
    @Test(
        "Dates are formatted as RFC 9110 specifies",
        arguments: [
            (0, "Thu, 01 Jan 1970 00:00:00 GMT"), (784_111_777, "Sun, 06 Nov 1994 08:49:37 GMT"),
            (951_782_400, "Tue, 29 Feb 2000 00:00:00 GMT"),
            (4_102_444_799, "Thu, 31 Dec 2099 23:59:59 GMT"),
        ] as [(Int64, String)]
    )
    func dates(second: Int64, expected: String) {
        #expect(HTTPDate.text(second) == expected)
    }

    private final class TestTimer: WheelEntry {
        var wakeTicks: [Int] = []
        var next: Int?
        var wheelPosition = WheelPosition()

        func wake(at tick: Int) -> Int? {
            wakeTicks.append(tick)
            defer { next = nil }
            return next
        }
    }

    @Test("A timer fires at its tick, a distant timer wakes early, and the earliest deadline wins")
    func wheel() {
        let wheel = TimerWheel()
        let near = TestTimer()
        let far = TestTimer()
        let moved = TestTimer()
        let gone = TestTimer()
        wheel.schedule(near, at: 3)
        wheel.schedule(far, at: 2_000)
        wheel.schedule(moved, at: 100)
        wheel.schedule(moved, at: 5)
        wheel.schedule(moved, at: 50)
        wheel.schedule(gone, at: 3)
        wheel.remove(gone)
        near.next = 7
        for _ in 0..<600 { wheel.advance() }
        #expect(near.wakeTicks == [3, 7])
        #expect(far.wakeTicks == [511])
        #expect(moved.wakeTicks == [5])
        #expect(gone.wakeTicks.isEmpty)
        #expect(wheel.count == 0)
    }

    @Test("A timer scheduled for a past tick fires on the next tick, not a full rotation later")
    func sameSlot() {
        let wheel = TimerWheel()
        let timer = TestTimer()
        wheel.advance()
        wheel.schedule(timer, at: 0)
        wheel.advance()
        #expect(timer.wakeTicks == [2])
    }
}
