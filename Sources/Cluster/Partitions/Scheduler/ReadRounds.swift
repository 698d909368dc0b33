import Primitives

/// A table of linearizable reads that wait until the state store contains everything committed when
/// they began. Reads of one partition that arrive in the same iteration share one ReadIndex
/// request, called a *round*.
struct ReadRounds: Sendable {
    struct IndexRequest: Sendable {
        var partition: PartitionID
        var number: UInt64
    }

    private struct Round: Sendable {
        let partition: PartitionID
        /// The waiting reads, by the local gateway's tokens.
        var reads: [UInt64]
        let sinceTick: UInt64
        /// The tick at which to resend the request, because the request or its response may have
        /// been lost.
        var retryTick: UInt64
        /// The local replica's term when the request was last sent.
        var term = Term.zero
    }

    private var rounds: [UInt64: Round] = [:]
    /// The number of rounds for which each read is still waiting.
    private var left: [UInt64: Int] = [:]
    /// The rounds that began in this iteration, which later reads in the same iteration may join.
    private var fresh: [PartitionID: UInt64] = [:]

    var isEmpty: Bool { rounds.isEmpty }

    /// Begins a read of some partitions. Returns the ReadIndex requests to send to their leaders.
    mutating func begin(
        _ read: UInt64,
        of partitions: [PartitionID],
        tick: UInt64,
        againAfter pause: UInt64,
        _ numbers: inout ResponseTokens
    ) -> [IndexRequest] {
        left[read] = partitions.count
        var requests: [IndexRequest] = []
        for partition in partitions {
            if let number = fresh[partition] {
                rounds[number]!.reads.append(read)
                continue
            }
            let number = numbers.take()
            fresh[partition] = number
            rounds[number] = Round(
                partition: partition,
                reads: [read],
                sinceTick: tick,
                retryTick: tick + pause
            )
            requests.append(IndexRequest(partition: partition, number: number))
        }
        return requests
    }

    mutating func endIteration() {
        if !fresh.isEmpty { fresh.removeAll(keepingCapacity: true) }
    }

    func partition(of number: UInt64) -> PartitionID? { rounds[number]?.partition }

    /// Completes a round whose read index has been applied. Returns the reads that have no rounds
    /// left.
    mutating func finish(_ number: UInt64) -> [UInt64] {
        guard let round = rounds.removeValue(forKey: number) else { return [] }
        return round.reads.filter { read in
            // A read without a count has already failed.
            guard let count = left[read] else { return false }
            left[read] = count > 1 ? count - 1 : nil
            return count == 1
        }
    }

    /// Fails a round whose read index cannot be obtained. Returns the reads that fail with it.
    mutating func fail(_ number: UInt64) -> [UInt64] {
        guard let round = rounds.removeValue(forKey: number) else { return [] }
        return round.reads.filter { left.removeValue(forKey: $0) != nil }
    }

    /// Schedules a round to be retried at `tick`, because the partition had no leader.
    mutating func postpone(_ number: UInt64, to tick: UInt64) { rounds[number]?.retryTick = tick }

    /// Returns the rounds that have been outstanding for at least `ticks`, and those that wait for
    /// an unreachable partition.
    func late(_ tick: UInt64, after ticks: UInt64, unreachable: Set<PartitionID>) -> [UInt64] {
        rounds.filter { _, round in
            tick - round.sinceTick >= ticks || unreachable.contains(round.partition)
        }.keys.sorted()
    }

    mutating func noteSent(_ number: UInt64, in term: Term) { rounds[number]?.term = term }

    /// Returns the requests to resend now, and schedules their next retry after `pause`. A request
    /// of an earlier term is always due, because the leader of that term will not respond.
    ///
    /// - Parameter terms: The current term of each local replica.
    mutating func repeated(
        _ tick: UInt64,
        againAfter pause: UInt64,
        terms: [PartitionID: Term]
    ) -> [IndexRequest] {
        let due = rounds.filter { _, round in
            tick >= round.retryTick || round.term < terms[round.partition] ?? .zero
        }.keys.sorted()
        return due.map { number in
            rounds[number]!.retryTick = tick + pause
            return IndexRequest(partition: rounds[number]!.partition, number: number)
        }
    }
}
