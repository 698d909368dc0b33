import Homeserver
import MatrixModel
import Primitives

let minute = 60
let hour = 3_600
let day = 86_400
let mebibyte = 1_048_576.0

/// The random choices of a simulation, which the seed determines.
struct Dice {
    private var generator: SeededGenerator

    init(seed: UInt64) { generator = SeededGenerator(seed: seed) }

    mutating func unit() -> Double { Double(generator.next() >> 11) / Double(1 << 53) }
    mutating func chance(_ probability: Double) -> Bool { unit() < probability }

    mutating func number(_ range: ClosedRange<Int>) -> Int {
        range.lowerBound + Int(generator.next() % UInt64(range.count))
    }

    /// Returns a number whose logarithm is uniformly distributed, so that each order of magnitude
    /// is equally likely.
    mutating func magnitude(_ low: Double, _ high: Double) -> Double {
        var (value, factor, bits) = (low, high / low, generator.next())
        for _ in 0..<8 {
            factor = factor.squareRoot()
            if bits & 1 == 1 { value *= factor }
            bits >>= 1
        }
        return value
    }

    mutating func ipv4() -> IPAddress { IPAddress(ipv4: UInt32(generator.next() >> 32)) }
    mutating func ipv6() -> IPAddress { IPAddress(high: generator.next() << 16 | 1 << 61, low: 0) }
}

/// The events of a simulation that have not yet reached the detectors, grouped by day.
struct Timeline {
    enum Event {
        case login(Activity.Login)
        case use(Activity.SessionUse)
        case admin(Activity.AdminAction)
        case roleChange(UserID)
    }

    private var days: [[(second: Int, event: Event)]]

    init(days count: Int) { days = Array(repeating: [], count: count) }

    /// Adds an event, unless it is outside the simulated time.
    mutating func add(_ event: Event, at second: Int) {
        if second >= 0, second / day < days.count { days[second / day].append((second, event)) }
    }

    /// Adds a login attempt. If `user` is nil, the name belongs to no account.
    mutating func login(
        _ user: SimulatedUser?,
        name: Int? = nil,
        from network: IPAddress,
        succeeded: Bool,
        at second: Int
    ) {
        let login = Activity.Login(
            userID: user?.userID,
            nameHash: UInt32(truncatingIfNeeded: name ?? user?.number ?? 0),
            network: network,
            succeeded: succeeded
        )
        add(.login(login), at: second)
    }

    mutating func use(
        _ user: SimulatedUser,
        from network: IPAddress,
        at second: Int,
        on device: DeviceID? = nil,
        _ measure: Activity.Measure = .messages,
        _ amount: Double = 0
    ) {
        var use = Activity.SessionUse(
            userID: user.userID,
            deviceID: device ?? user.deviceID,
            network: network
        )
        use.amounts[measure.rawValue] = UInt64(amount.rounded())
        add(.use(use), at: second)
    }

    /// Spreads `total` evenly over a period, in steps of at least one unit and 20 seconds.
    mutating func stream(
        _ total: Double,
        of measure: Activity.Measure,
        by user: SimulatedUser,
        from network: IPAddress,
        at start: Int,
        lasting seconds: Int
    ) {
        let steps = max(1, min(seconds / 20, Int(total), 200))
        for step in 0..<steps {
            let second = start + step * seconds / steps
            use(user, from: network, at: second, on: .second, measure, total / Double(steps))
        }
    }

    mutating func command(by user: SimulatedUser, isSensitive: Bool, at second: Int) {
        let command = isSensitive ? "role.assign" : "user.unlock"
        add(
            .admin(.init(userID: user.userID, command: command, isSensitive: isSensitive)),
            at: second
        )
    }

    /// Removes and returns the events of one day in order.
    mutating func take(day number: Int) -> [(second: Int, event: Event)] {
        exchange(&days[number], with: []).sorted { $0.second < $1.second }
    }
}

extension DeviceID {
    fileprivate static let second = DeviceID(trusted: "SECOND")
}
