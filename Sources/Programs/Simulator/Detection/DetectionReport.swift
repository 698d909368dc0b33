import Detectors
package import Homeserver
import MatrixModel
import Primitives

/// The result of one or more simulations of anomaly detection.
package struct DetectionReport: Sendable, Equatable {
    package private(set) var userDays = 0
    /// For each attack, the seconds until its detection, or nil if it was not detected.
    package private(set) var delays: [AttackFamily: [Int?]] = [:]
    package private(set) var falseAlerts: [DetectionKind: Int] = [:]

    package init() {}

    package var attacks: Int { delays.values.reduce(0) { $0 + $1.count } }
    package var detected: Int { delays.values.reduce(0) { $0 + $1.count { $0 != nil } } }
    package var falseAlertsPer1000UserDays: Double {
        Double(falseAlerts.values.reduce(0, +)) * 1_000 / Double(userDays)
    }

    /// Whether at least 90 % of the attacks were detected, with at most one false alert per 1,000
    /// user-days.
    package var meetsTarget: Bool {
        detected * 10 >= attacks * 9 && falseAlertsPer1000UserDays <= 1
    }

    /// Simulates an organisation, passes its activity to the production detectors, and adds the
    /// result. Attacks begin after the first week, but false alerts count from the first day.
    ///
    /// - Parameter users: At least 200.
    /// - Parameter days: At least 10.
    package mutating func simulate(seed: UInt64, users: Int, days: Int) {
        precondition(
            users >= 200 && days >= 10,
            "the simulation has fewer than 200 users or 10 days"
        )
        var dice = Dice(seed: seed)
        var timeline = Timeline(days: days)
        let offices = (0..<3).map { _ in dice.ipv4() }
        let population = (0..<users).map { SimulatedUser($0, offices: offices, &dice) }
        var attacks = Self.plan(among: population, days: days, &timeline, &dice)
        let expiryDay = dice.number(0...days - 1)
        var detectors = AnomalyDetectors(AnomalyDetectors.Settings())
        var baselines: [UserID: Baseline] = [:]
        var openUntil: [Detection.Subject: WallTime] = [:]
        for number in 0..<days {
            for user in population {
                user.live(day: number, passwordsExpire: number == expiryDay, &timeline, &dice)
            }
            for (second, event) in timeline.take(day: number) {
                let now = WallTime(milliseconds: UInt64(20_000 * day + second) * 1_000)
                for (user, baseline) in detectors.advance(to: now) { baselines[user] = baseline }
                var activity = Activity()
                switch event {
                case .login(let login): activity.logins = [login]
                case .use(let use): activity.sessions = [use]
                case .admin(let action): activity.adminActions = [action]
                case .roleChange(let user):
                    detectors.noteRoleChange(of: user, to: "owner", at: now) { baselines[$0] }
                }
                for found in detectors.observe(activity, at: now, stored: { baselines[$0] }) {
                    let subject = found.subject
                    let isNew = openUntil[subject, default: .zero] <= now
                    openUntil[subject] = now.adding(milliseconds: Detection.openMilliseconds)
                    if !Self.attribute(subject, at: second, to: &attacks), isNew {
                        falseAlerts[subject.kind, default: 0] += 1
                    }
                }
            }
        }
        userDays += users * days
        for attack in attacks { delays[attack.family, default: []].append(attack.delay) }
    }

    /// Adds the same number of attacks of each family: ten for 2,000 users and 30 days.
    private static func plan(
        among population: [SimulatedUser],
        days: Int,
        _ timeline: inout Timeline,
        _ dice: inout Dice
    ) -> [Attack] {
        let administrators = population.filter(\.isAdministrator)
        var attacks: [Attack] = []
        for family in AttackFamily.allCases {
            let victims = family == .nightCommands ? administrators : population
            for _ in 0..<max(1, population.count * days / 6_000) {
                let victim = victims[dice.number(0...victims.count - 1)]
                let number = dice.number(7...days - 3)
                attacks.append(
                    Attack(family, day: number, on: victim, among: population, &timeline, &dice)
                )
            }
        }
        return attacks
    }

    /// Marks the attacks that a detection reveals. Returns false if no attack caused it.
    private static func attribute(
        _ subject: Detection.Subject,
        at second: Int,
        to attacks: inout [Attack]
    ) -> Bool {
        var isCaused = false
        for (index, attack) in attacks.enumerated() {
            if attack.explains(subject, at: second) {
                attacks[index].delay = attack.delay ?? second - attack.start
                isCaused = true
            }
            isCaused = isCaused || attack.alsoCauses(subject, at: second)
        }
        return isCaused
    }

    /// The report as text, with one line for each attack family and each kind of false alert.
    package var lines: [String] {
        func rounded(_ value: Double) -> String { "\((value * 100).rounded() / 100)" }
        let families = AttackFamily.allCases.map { family in
            let all = delays[family] ?? []
            let found = all.compactMap { $0 }.sorted()
            let delay = found.isEmpty ? "" : ", median delay \(found[found.count / 2]) s"
            return "  \(family.rawValue): \(found.count) of \(all.count)\(delay)"
        }
        let share = rounded(Double(detected) * 100 / Double(attacks))
        return ["attacks detected: \(detected) of \(attacks) (\(share) %)"] + families
            + [
                "false alerts: \(falseAlerts.values.reduce(0, +)) in \(userDays) user-days "
                    + "(\(rounded(falseAlertsPer1000UserDays)) per 1,000)"
            ]
            + DetectionKind.allCases.map { "  \($0.name): \(falseAlerts[$0] ?? 0)" }
    }
}
