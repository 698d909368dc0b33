/// A generator of the membership changes that run concurrently with the other faults. The changes
/// are numbered after those faults.
struct MemberPlan: Sendable {
    struct Settings: Sendable {
        /// Whether the membership changes at all.
        var isOn = false
        /// The interval between two changes, in nanoseconds.
        var gap: ClosedRange<UInt64> = Span.seconds(3)...Span.seconds(9)
        /// The target number of nodes. A node that leaves is replaced.
        var nodes = 3
    }

    /// The maximum number of machines in one run.
    private static var machinesMax: Int { 12 }

    /// Draws the membership changes of a run.
    ///
    /// - Parameter initialNodes: The number of nodes that bootstrap the cluster.
    static func draw(
        _ settings: Settings,
        initialNodes: Int,
        after faults: [Fault],
        until end: UInt64,
        _ random: RandomStreams
    ) -> [Fault] {
        guard settings.isOn else { return [] }
        var random = random
        var plan: [Fault] = []
        var (machines, present) = (initialNodes, initialNodes)
        var time = Span.seconds(4)
        while true {
            // Some commands directly follow a removal or a drain, as in a script.
            let isHasty =
                [Fault.Kind.removal, .drain].contains(plan.last?.kind ?? .joining) && present > 1
                && random.happens(.perMille(400))
            time += random.within(isHasty ? 0...Span.seconds(1) : settings.gap)
            guard time < end else { return plan }
            var kind = random.one(of: [Fault.Kind.drain, .removal, .longOutage])
            if present < settings.nodes { kind = .joining }
            if isHasty { kind = .removal }
            if kind == .joining {
                guard machines < machinesMax else { return plan }
                machines += 1
                present += 1
            } else if kind == .removal {
                present -= 1
            }
            plan.append(
                Fault(
                    kind,
                    number: faults.count + plan.count + 1,
                    at: time,
                    machine: kind == .joining ? machines - 1 : nil,
                    leaderPerMille: 500,
                    &random
                )
            )
        }
    }
}
