import Primitives

/// Reads that wait until the rows here hold all that was committed when they began. Those that meet in
/// a turn and are about one partition ask its leader together, once: a *round*.
struct ReadRounds: Sendable {
    struct Question: Sendable {
        var partition: PartitionID
        var number: UInt64
    }

    private struct Round: Sendable {
        let partition: PartitionID
        /// By the tokens of this node's gateway.
        var reads: [UInt64]
        let sinceTick: UInt64
        /// Nobody may have heard the question, or the answer.
        var retryTick: UInt64
    }

    private var rounds: [UInt64: Round] = [:]
    /// Rounds that each read still waits for.
    private var left: [UInt64: Int] = [:]
    /// Rounds that began in this turn: whoever comes in it may join.
    private var fresh: [PartitionID: UInt64] = [:]

    var isEmpty: Bool { rounds.isEmpty }

    /// Begins a read of some partitions. Returns whose leaders have to be asked for it.
    mutating func begin(
        _ read: UInt64,
        of partitions: [PartitionID],
        tick: UInt64,
        againAfter pause: UInt64,
        _ numbers: inout AnswerTokens
    ) -> [Question] {
        left[read] = partitions.count
        var questions: [Question] = []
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
            questions.append(Question(partition: partition, number: number))
        }
        return questions
    }

    mutating func endTurn() {
        if !fresh.isEmpty { fresh.removeAll(keepingCapacity: true) }
    }

    func partition(of number: UInt64) -> PartitionID? { rounds[number]?.partition }

    /// The rows hold what a round asked for. Returns the reads that wait for nothing more.
    mutating func finish(_ number: UInt64) -> [UInt64] {
        guard let round = rounds.removeValue(forKey: number) else { return [] }
        return round.reads.filter { read in
            // Without a count it was given up.
            guard let count = left[read] else { return false }
            left[read] = count > 1 ? count - 1 : nil
            return count == 1
        }
    }

    /// Nobody can say how far the partition is. Returns the reads that end with that.
    mutating func fail(_ number: UInt64) -> [UInt64] {
        guard let round = rounds.removeValue(forKey: number) else { return [] }
        return round.reads.filter { left.removeValue(forKey: $0) != nil }
    }

    /// Nobody was there to be asked: again at `tick`.
    mutating func postpone(_ number: UInt64, to tick: UInt64) { rounds[number]?.retryTick = tick }

    /// Rounds that have taken `ticks`.
    func late(_ tick: UInt64, after ticks: UInt64) -> [UInt64] {
        rounds.filter { tick - $0.value.sinceTick >= ticks }.keys.sorted()
    }

    /// What is to be asked again now, and once more after a pause.
    mutating func repeated(_ tick: UInt64, againAfter pause: UInt64) -> [Question] {
        let due = rounds.filter { tick >= $0.value.retryTick }.keys.sorted()
        return due.map { number in
            rounds[number]!.retryTick = tick + pause
            return Question(partition: rounds[number]!.partition, number: number)
        }
    }
}
