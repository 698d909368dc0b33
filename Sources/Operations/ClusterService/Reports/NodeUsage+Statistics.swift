package import ClusterReports
import Glibc
package import MatrixModel
import Primitives

extension NodeUsage {
    /// Replaces the sketch with one of `users`.
    ///
    /// - SeeAlso: Flajolet and others, "HyperLogLog: the analysis of a near-optimal cardinality
    ///   estimation algorithm", 2007.
    package mutating func setActiveUsers(_ users: Set<UserID>) {
        userSketch = users.isEmpty ? [] : [UInt8](repeating: 0, count: Self.registerCount)
        for user in users {
            // All nodes must compute the same hash, so `Hasher` is unsuitable. This is FNV-1a with
            // the finaliser of SplitMix64.
            var hash: UInt64 = 0xCBF2_9CE4_8422_2325
            for byte in user.raw.utf8 { hash = (hash ^ UInt64(byte)) &* 0x100_0000_01B3 }
            hash = (hash ^ (hash >> 30)) &* 0xBF58_476D_1CE4_E5B9
            hash = (hash ^ (hash >> 27)) &* 0x94D0_49BB_1331_11EB
            hash ^= hash >> 31
            let register = Int(hash % UInt64(Self.registerCount))
            userSketch[register] = max(userSketch[register], UInt8(hash.leadingZeroBitCount + 1))
        }
    }
}

extension UsageHistory.Bucket {
    /// Adds up the usage of all nodes. A user who is active on several nodes counts once.
    ///
    /// - Parameter bounds: The upper bounds of the ranges in `latencyCounts`, in seconds.
    package init(number: UInt32, summing usages: [NodeUsage], latencyBounds bounds: [Double]) {
        self.init(number: number)
        var counts = [Int](repeating: 0, count: bounds.count + 1)
        var registers = [UInt8](repeating: 0, count: NodeUsage.registerCount)
        for usage in usages {
            // Another release may use other ranges.
            if usage.latencyCounts.count == counts.count {
                counts = zip(counts, usage.latencyCounts).map { $0 + Int($1) }
            }
            for (register, rank) in usage.userSketch.enumerated() {
                registers[register] = max(registers[register], rank)
            }
        }
        messages = UInt32(clamping: usages.reduce(0) { $0 + Int($1.messages) })
        requests = UInt32(clamping: counts.reduce(0, +))
        activeUsers = Self.cardinality(of: registers)
        latencyP50Tenths = Self.percentile(0.5, of: counts, bounds)
        latencyP99Tenths = Self.percentile(0.99, of: counts, bounds)
    }

    /// Returns the HyperLogLog estimate, whose standard error is about 5 %.
    private static func cardinality(of registers: [UInt8]) -> UInt32 {
        let size = Double(registers.count)
        let empty = Double(registers.count(where: { $0 == 0 }))
        let sum = registers.reduce(0.0) { $0 + exp2(-Double($1)) }
        var estimate: Double = 0.7213 / (1 + 1.079 / size) * size * size / sum
        if estimate <= 2.5 * size, empty > 0 { estimate = size * log(size / empty) }
        return UInt32(min(estimate.rounded(), Double(UInt32.max)))
    }

    /// Returns a percentile in tenths of a millisecond, interpolated linearly within its range.
    private static func percentile(_ share: Double, of counts: [Int], _ bounds: [Double]) -> UInt16
    {
        var rank = share * Double(counts.reduce(0, +))
        guard rank > 0 else { return 0 }
        var lower = 0.0
        for (count, upper) in zip(counts, bounds) {
            if rank <= Double(count) {
                let seconds = lower + (upper - lower) * rank / Double(count)
                return UInt16(clamping: Int((seconds * 10_000).rounded()))
            }
            rank -= Double(count)
            lower = upper
        }
        return .max
    }
}
