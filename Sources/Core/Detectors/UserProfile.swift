import Homeserver
import MatrixModel
import Primitives

/// The recent activity of one user, and the detectors that compare it with the user's baseline:
/// bulk reading, spam and privileged actions.
struct UserProfile: Evictable {
    /// The multiple of the usual daily peak at which activity is unusual.
    private static let factor = 4.0
    private static let shortMilliseconds = 15 * minuteMilliseconds
    private static let longMilliseconds = 6 * hourMilliseconds
    private static let mebibyte = 1_048_576.0
    /// The smallest thresholds, in the order of `Baseline.peaks`.
    private static let floors = SIMD8<Double>(
        14 * mebibyte,
        512 * mebibyte,
        200,
        70,
        18 * mebibyte,
        700 * mebibyte,
        600,
        80
    )
    /// The time after a role change in which commands are suspicious.
    private static let probationMilliseconds = hourMilliseconds
    private static let commandsOnProbationMax = 20
    /// The number of days with admin commands after which working hours are known.
    private static let adminDaysMin = 5
    /// The largest distance in hours from a known working hour that is still usual.
    private static let hoursTolerated = 1

    private(set) var baseline: Baseline
    /// The decaying amounts, in the order of `Baseline.peaks`.
    private var recent = SIMD8<Double>.zero
    /// The part of `recent` that has already caused a detection.
    private var reported = SIMD8<Double>.zero
    private var updatedAt = WallTime.zero
    private var peaksToday = SIMD8<Double>.zero
    private var adminHoursToday: UInt32 = 0
    private var probation: (role: String, since: WallTime, commands: Int)?

    init(_ baseline: Baseline) { self.baseline = baseline }

    func weight(at now: WallTime) -> Double {
        (recent * decayFactors(at: now) / Self.floors).max() + (isOnProbation(at: now) ? 1 : 0)
    }

    /// Adds the amounts of a session. After a detection, only further activity counts towards the
    /// next one.
    mutating func observe(
        _ use: Activity.SessionUse,
        at now: WallTime,
        scale: Double,
        into found: inout [Detection]
    ) {
        let amounts = SIMD4<Double>(use.amounts)
        let factors = decayFactors(at: now)
        recent = recent * factors + SIMD8(lowHalf: amounts, highHalf: amounts)
        reported *= factors
        updatedAt = max(updatedAt, now)
        for index in 0..<8 where amounts[index % 4] > 0 {
            let usual = Double(baseline.peaks[index])
            let threshold = max(Self.floors[index] * scale, Self.factor * usual)
            // The cap limits how much an attack can raise the baseline. The first day has none, so
            // that a busy bot causes detections for one day only.
            let cap = baseline.peaks == .zero ? .infinity : threshold
            peaksToday[index] = max(peaksToday[index], min(recent[index], cap))
            guard recent[index] - reported[index] >= threshold else { continue }
            found.append(detection(of: index, by: use, usual: usual, threshold: threshold))
            for window in [index % 4, index % 4 + 4] { reported[window] = recent[window] }
        }
    }

    mutating func noteRoleChange(to role: String, at now: WallTime) { probation = (role, now, 0) }

    /// Checks an admin command that was run in the given hour of the day.
    mutating func observe(
        _ action: Activity.AdminAction,
        hour: Int,
        at now: WallTime
    ) -> Detection? {
        adminHoursToday |= 1 << UInt32(hour)
        let evidence = afterRoleChange(action, at: now) ?? atUnusualHour(action, hour)
        return evidence.map {
            Detection(.init(.privilegedAction, userID: action.userID), evidence: $0)
        }
    }

    /// Adds the past day to the baseline. Returns false if the user was not active.
    mutating func endDay() -> Bool {
        guard peaksToday != .zero || adminHoursToday != 0 else { return false }
        baseline.learn(peaks: peaksToday, adminHours: adminHoursToday)
        (peaksToday, adminHoursToday) = (.zero, 0)
        return true
    }

    private func decayFactors(at now: WallTime) -> SIMD8<Double> {
        let elapsed = now.milliseconds(since: updatedAt)
        return SIMD8(
            lowHalf: SIMD4(repeating: decay(after: elapsed, window: Self.shortMilliseconds)),
            highHalf: SIMD4(repeating: decay(after: elapsed, window: Self.longMilliseconds))
        )
    }

    private func detection(
        of index: Int,
        by use: Activity.SessionUse,
        usual: Double,
        threshold: Double
    ) -> Detection {
        let measure = Activity.Measure.allCases[index % 4]
        let isBytes = measure == .historyBytes || measure == .downloadBytes
        func text(_ amount: Double) -> String {
            isBytes
                ? "\((amount / Self.mebibyte * 10).rounded() / 10) MiB"
                : "\(UInt64(min(amount, 1e18)))"
        }
        let activity =
            switch measure {
            case .historyBytes: "read \(text(recent[index])) of message history"
            case .downloadBytes: "downloaded \(text(recent[index])) of files"
            case .messages: "sent \(text(recent[index])) messages"
            case .invitations: "sent \(text(recent[index])) invitations"
            }
        let hasAddress = use.network != IPAddress(high: 0, low: 0)
        let origin = hasAddress ? "from \(use.network)" : "through an assistant"
        let habit =
            usual > 0
            ? "The user's usual daily peak is \(text(usual))" : "The user has no baseline"
        return Detection(
            .init(isBytes ? .bulkReading : .spam, userID: use.userID),
            evidence: """
                The user \(activity) within about \(index < 4 ? "15 minutes" : "6 hours"), most \
                recently \(origin). \(habit), and the threshold is \(text(threshold)).
                """
        )
    }

    private func isOnProbation(at now: WallTime) -> Bool {
        probation.map { now.milliseconds(since: $0.since) < Self.probationMilliseconds } ?? false
    }

    private mutating func afterRoleChange(
        _ action: Activity.AdminAction,
        at now: WallTime
    ) -> String? {
        guard isOnProbation(at: now), let (role, since, commands) = probation else { return nil }
        probation = (role, since, commands + 1)
        let minutes = now.milliseconds(since: since) / minuteMilliseconds + 1
        let when = "within \(minutes) min of receiving the role \(role)"
        if action.isSensitive { return "The user ran the command \(action.command) \(when)." }
        guard commands + 1 >= Self.commandsOnProbationMax else { return nil }
        return
            "The user ran \(commands + 1) admin commands \(when), most recently \(action.command)."
    }

    private func atUnusualHour(_ action: Activity.AdminAction, _ hour: Int) -> String? {
        guard baseline.adminDays.count >= Self.adminDaysMin else { return nil }
        let usual = baseline.adminDays.reduce(0, |)
        let isNearUsual = (-Self.hoursTolerated...Self.hoursTolerated).contains {
            usual >> UInt32((hour + $0 + 24) % 24) & 1 == 1
        }
        guard !isNearUsual else { return nil }
        let hours = (0..<24).filter { usual >> UInt32($0) & 1 == 1 }.map { "\($0)" }
        return """
            The user ran the command \(action.command) between \(hour):00 and \(hour + 1):00 UTC. \
            On the user's last \(baseline.adminDays.count) working days, admin commands ran only \
            in the hours \(hours.joined(separator: ", ")) UTC.
            """
    }
}
