import Homeserver
import MatrixModel
import Primitives

/// A simulated user, and the harmless behaviour that the user shows. Some of that behaviour
/// resembles an attack.
struct SimulatedUser {
    let number: Int
    let userID: UserID
    let deviceID = DeviceID(trusted: "MAIN")
    let home: IPAddress
    let mobile: IPAddress
    /// The NAT address of the user's office, which hundreds of users share.
    let office: IPAddress?
    /// The IPv6 network of a dual-stack device.
    let ipv6: IPAddress?
    /// The second of the day (UTC) at which the user usually starts to work.
    let startsAt: Int
    /// The user's activity relative to a typical user, from 0.1 to 10.
    let level: Double
    let isAdministrator: Bool
    /// The messages per day of a bot, or nil for a human.
    let botMessages: Double?

    init(_ number: Int, offices: [IPAddress], _ dice: inout Dice) {
        self.number = number
        userID = UserID(trusted: "@u\(number):sim")
        (home, mobile) = (dice.ipv4(), dice.ipv4())
        let site = dice.number(0...offices.count - 1)
        office = dice.chance(0.6) ? offices[site] : nil
        ipv6 = dice.chance(0.25) ? dice.ipv6() : nil
        startsAt = (1 + 6 * site) * hour + dice.number(0...2 * hour)
        level = dice.magnitude(0.3, 3.2) * dice.magnitude(0.3, 3.2)
        isAdministrator = number % 100 == 0
        botMessages = number % 200 == 1 ? dice.magnitude(50, 30_000) : nil
    }

    /// Adds one day of the user's life.
    ///
    /// - Parameter passwordsExpire: Whether this is the day on which many users change their
    ///   passwords and then mistype them.
    func live(
        day number: Int,
        passwordsExpire: Bool,
        _ timeline: inout Timeline,
        _ dice: inout Dice
    ) {
        let start = number * day + startsAt
        if let botMessages {
            let total = botMessages * dice.magnitude(0.5, 2) * (dice.chance(0.03) ? 4 : 1)
            timeline.stream(total, of: .messages, by: self, from: home, at: start, lasting: day)
            let read = total * 4_000
            timeline.stream(read, of: .historyBytes, by: self, from: home, at: start, lasting: day)
            return
        }
        let isWeekday = number % 7 < 5
        guard dice.chance(isWeekday ? 0.92 : 0.25) else { return }
        let isTravelling = dice.chance(0.03)
        let place =
            isTravelling ? dice.ipv4() : isWeekday && dice.chance(0.7) ? office ?? home : home
        signIn(from: place, at: start, passwordsExpire: passwordsExpire, &timeline, &dice)
        chat(from: place, at: start, &timeline, &dice)
        if dice.chance(isTravelling ? 0.6 : 0.05) {
            // The phone switches between a weak wireless network and the mobile network.
            var second = start - hour
            repeat {
                for network in [place, mobile] {
                    timeline.use(self, from: network, at: second)
                    second += dice.number(20...240)
                }
            } while dice.chance(0.5)
        }
        let later = start + dice.number(0...8 * hour)
        if dice.chance(0.003) {
            // A new phone loads history and files.
            timeline.login(self, from: mobile, succeeded: true, at: later)
            for (measure, low, high) in [
                (Activity.Measure.historyBytes, 0.5, 12.0), (.downloadBytes, 10, 400),
            ] {
                let total = dice.magnitude(low, high) * mebibyte * level.squareRoot()
                timeline.stream(
                    total,
                    of: measure,
                    by: self,
                    from: mobile,
                    at: later,
                    lasting: hour
                )
            }
        }
        if dice.chance(0.01) {
            // The user creates a room for a team, or sometimes for a department.
            let total = dice.magnitude(2, dice.chance(0.1) ? 120 : 25)
            timeline.stream(total, of: .invitations, by: self, from: place, at: later, lasting: 300)
        }
        administer(at: start, isWeekday: isWeekday, &timeline, &dice)
    }

    private func signIn(
        from network: IPAddress,
        at start: Int,
        passwordsExpire: Bool,
        _ timeline: inout Timeline,
        _ dice: inout Dice
    ) {
        guard dice.chance(passwordsExpire ? 0.5 : 0.1) else { return }
        var (failures, succeeds) = (0, true)
        if dice.chance(0.001) {
            // A script keeps using an old password.
            (failures, succeeds) = (dice.number(10...60), false)
        } else if dice.chance(0.06) {
            // The user has forgotten the password.
            (failures, succeeds) = (Int(dice.magnitude(3, 16)), dice.chance(0.6))
        } else if dice.chance(passwordsExpire ? 0.5 : 0.15) {
            failures = dice.number(1...2)
        }
        if dice.chance(0.03) {
            let typo = 1_000_000 + dice.number(0...1_000_000)
            timeline.login(nil, name: typo, from: network, succeeded: false, at: start - 10)
        }
        for attempt in 0..<failures {
            timeline.login(self, from: network, succeeded: false, at: start + 20 * attempt)
        }
        if succeeds {
            timeline.login(self, from: network, succeeded: true, at: start + 20 * failures)
        }
    }

    private func chat(
        from network: IPAddress,
        at start: Int,
        _ timeline: inout Timeline,
        _ dice: inout Dice
    ) {
        // An incident or a deadline makes a day several times as busy.
        let intensity = level * (dice.chance(0.03) ? dice.magnitude(2, 5) : 1)
        var second = start + minute
        for _ in 0..<dice.number(2...6) {
            for _ in 0..<dice.number(2...8) {
                let source = dice.chance(0.5) ? ipv6 ?? network : network
                let (measure, amount): (Activity.Measure, Double) =
                    switch dice.number(0...9) {
                    case 0...5: (.messages, min(dice.magnitude(0.5, 3) * intensity, 25))
                    case 6...8: (.historyBytes, dice.magnitude(5_000, 300_000) * intensity)
                    default:
                        (
                            .downloadBytes,
                            dice.magnitude(0.05, dice.chance(0.03) ? 300 : 10) * mebibyte
                        )
                    }
                timeline.use(self, from: source, at: second, measure, amount)
                second += dice.number(30...180)
            }
            second += dice.number(10 * minute...2 * hour)
        }
    }

    private func administer(
        at start: Int,
        isWeekday: Bool,
        _ timeline: inout Timeline,
        _ dice: inout Dice
    ) {
        if dice.chance(0.000_2) {
            // A newly appointed administrator starts to work.
            timeline.add(.roleChange(userID), at: start)
            let second = start + Int(dice.magnitude(300, 8 * 3_600))
            timeline.command(by: self, isSensitive: dice.chance(0.2), at: second)
        }
        guard isAdministrator else { return }
        for _ in 0..<(isWeekday ? dice.number(0...6) : 0) {
            let second = start + dice.number(0...9 * hour)
            timeline.command(by: self, isSensitive: dice.chance(0.15), at: second)
        }
        // The administrator is on call.
        if dice.chance(0.02) {
            timeline.command(by: self, isSensitive: false, at: start + dice.number(9 * hour...day))
        }
    }
}
