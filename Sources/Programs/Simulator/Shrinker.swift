/// A test case minimiser. It repeats a failing run with fewer and fewer faults, as long as the same
/// invariant is violated.
package struct Shrinker {
    /// The smallest set of faults found to reproduce a violation, with the trace of that run.
    package struct ShrinkResult: Sendable {
        /// The numbers of the faults that the violation does not need.
        package var without: Set<Int>
        /// The number of remaining faults.
        package var faults: Int
        package var trace: [String]
    }

    /// The maximum number of runs. Each takes seconds, so groups of faults are removed before
    /// single faults.
    private static var runsMax: Int { 40 }

    private let options: SimulationOptions

    package init(_ options: SimulationOptions) { self.options = options }

    package func run() -> ShrinkResult {
        var runs = 0
        guard var best = attempt(options.without), let invariant = best.invariant else {
            return ShrinkResult(without: options.without, faults: 0, trace: [])
        }
        var left = best.faults
        var size = max(1, left.count / 2)
        while true {
            var position = 0
            while position < left.count, runs < Self.runsMax {
                let group = left[position..<min(position + size, left.count)]
                runs += 1
                if let next = attempt(best.without.union(group)), next.invariant == invariant {
                    best = next
                    left.removeSubrange(group.indices)
                } else {
                    position += size
                }
            }
            guard size > 1, runs < Self.runsMax else { break }
            size /= 2
        }
        return ShrinkResult(without: best.without, faults: left.count, trace: best.trace)
    }

    private struct Attempt {
        var without: Set<Int>
        var invariant: String?
        /// The faults that had begun when the run ended.
        var faults: [Int]
        var trace: [String]
    }

    private func attempt(_ without: Set<Int>) -> Attempt? {
        var options = options
        options.without = without
        guard let simulation = try? Simulation(options) else { return nil }
        var invariant: String?
        do { try simulation.run() } catch {
            invariant = (error as? Violation)?.invariant ?? "\(error)"
        }
        let begun = simulation.faults.filter {
            $0.begins <= simulation.now && !without.contains($0.number)
        }
        let later = simulation.faults.filter { $0.begins > simulation.now }.map(\.number)
        return Attempt(
            without: without.union(later),
            invariant: invariant,
            faults: begun.map(\.number),
            trace: simulation.trace.lines
        )
    }
}
