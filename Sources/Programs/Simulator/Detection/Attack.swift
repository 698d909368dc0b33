import Homeserver
import MatrixModel
import Primitives

/// A family of simulated attacks. The intensity varies widely within each family, and the weakest
/// attacks resemble normal use.
package enum AttackFamily: String, CaseIterable, Sendable {
    case guessing
    case botnetGuessing = "guessing from a botnet"
    case spraying
    case botnetSpraying = "spraying from a botnet"
    case stolenSession = "stolen session"
    case bulkReading = "bulk reading"
    case bulkDownloading = "bulk downloading"
    case spam
    case invitationSpam = "invitation spam"
    case nightCommands = "commands at night"
    case escalation = "commands after a role change"

    var kind: DetectionKind {
        switch self {
        case .guessing, .botnetGuessing: .passwordGuessing
        case .spraying, .botnetSpraying: .passwordSpraying
        case .stolenSession: .sharedSession
        case .bulkReading, .bulkDownloading: .bulkReading
        case .spam, .invitationSpam: .spam
        case .nightCommands, .escalation: .privilegedAction
        }
    }
}

/// One simulated attack.
struct Attack {
    let family: AttackFamily
    private let victim: SimulatedUser
    private let network: IPAddress
    private(set) var start: Int
    private(set) var end: Int
    /// The seconds from the start to the first detection.
    var delay: Int?

    /// Adds an attack on the given day to the timeline.
    init(
        _ family: AttackFamily,
        day number: Int,
        on victim: SimulatedUser,
        among population: [SimulatedUser],
        _ timeline: inout Timeline,
        _ dice: inout Dice
    ) {
        (self.family, self.victim, network) = (family, victim, dice.ipv4())
        start = number * day + dice.number(0...day - 1)
        var seconds = Int(dice.magnitude(300, 12 * 3_600))
        switch family {
        case .guessing, .botnetGuessing:
            let count = Int(dice.magnitude(15, 3_000))
            for attempt in 0..<count {
                let source = family == .guessing ? network : dice.ipv4()
                let second = start + attempt * seconds / count
                timeline.login(victim, from: source, succeeded: false, at: second)
            }
        case .spraying, .botnetSpraying:
            let count = Int(dice.magnitude(family == .spraying ? 8 : 50, 3_000))
            for attempt in 0..<count {
                let source = family == .spraying ? network : dice.ipv4()
                // One third of the attacker's names belong to no account.
                let name = dice.number(0...population.count * 3 / 2)
                let user = name < population.count ? population[name] : nil
                let second = start + attempt * seconds / count
                timeline.login(user, name: name, from: source, succeeded: false, at: second)
            }
        case .stolenSession:
            // The victim's client synchronises while the thief uses the token.
            seconds = Int(dice.magnitude(120, 4 * 3_600))
            let device = DeviceID(trusted: "STOLEN")
            for second in stride(from: start - hour, to: start + seconds + 60, by: 30) {
                timeline.use(victim, from: victim.home, at: second, on: device)
            }
            for second in stride(from: start, to: start + seconds, by: Int(dice.magnitude(2, 180)))
            {
                timeline.use(victim, from: network, at: second, on: device)
            }
        case .bulkReading, .bulkDownloading, .spam, .invitationSpam:
            let (measure, total): (Activity.Measure, Double) =
                switch family {
                case .bulkReading: (.historyBytes, dice.magnitude(15, 3_000) * mebibyte)
                case .bulkDownloading: (.downloadBytes, dice.magnitude(500, 50_000) * mebibyte)
                case .spam: (.messages, dice.magnitude(200, 20_000))
                default: (.invitations, dice.magnitude(60, 2_000))
                }
            if family.kind == .spam { seconds = Int(dice.magnitude(120, 3 * 3_600)) }
            timeline.stream(
                total,
                of: measure,
                by: victim,
                from: network,
                at: start,
                lasting: seconds
            )
        case .nightCommands:
            // The attacker waits until the administrator has been off work for at least two hours.
            start = number * day + victim.startsAt + dice.number(11 * hour...22 * hour)
            seconds = dice.number(minute...hour)
            for _ in 0..<dice.number(1...8) {
                let second = start + dice.number(0...seconds)
                timeline.command(by: victim, isSensitive: dice.chance(0.5), at: second)
            }
        case .escalation:
            timeline.add(.roleChange(victim.userID), at: start)
            seconds = Int(dice.magnitude(10, 3_600))
            timeline.command(by: victim, isSensitive: true, at: start + seconds)
        }
        end = start + seconds
    }

    /// Returns whether a detection at the given time is a detection of this attack.
    func explains(_ subject: Detection.Subject, at second: Int) -> Bool {
        guard subject.kind == family.kind, (start...end + minute).contains(second) else {
            return false
        }
        return switch family {
        case .spraying: subject.network == network
        case .botnetSpraying: subject.network == nil
        default: subject.userID == victim.userID
        }
    }

    /// Returns whether the attack causes a detection of another family as a side effect. Such a
    /// detection is neither a success nor a false alert.
    func alsoCauses(_ subject: Detection.Subject, at second: Int) -> Bool {
        subject == .init(.passwordSpraying) && (family == .botnetGuessing || family == .spraying)
            && (start...end + minute).contains(second)
    }
}
