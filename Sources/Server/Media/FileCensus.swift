package import Partitions
package import Primitives
import Synchronization
import Platform

/// Asks nodes which uploaded files they have. Files come to a new node after the log: another one that goes for good
/// before they have come may take the only copies along.
package final class FileCensus: Sendable {
    package typealias Count = FilesHeld.Count

    /// What some nodes said, as far as they did in time.
    package struct Answers: Sendable {
        package var counts: [NodeID: Count]
        package init(_ counts: [NodeID: Count]) { self.counts = counts }

        /// Files that there are, as far as anybody said.
        package var named: UInt64 { counts.values.map(\.named).max() ?? 0 }

        /// Whether every file is on so many of these nodes, or there is none.
        package func areFiles(on copies: Int) -> Bool {
            counts.values.contains { $0.named == 0 }
                || counts.values.count { $0.missing == 0 } >= copies
        }
    }

    private struct Question {
        let bell: Semaphore
        var counts: [NodeID: Count] = [:]
    }

    /// What was not answered is asked again: messages may be lost.
    private static let pause: UInt64 = 1_000_000_000

    private let own: NodeID
    private let count: @Sendable (@escaping @Sendable (Count?) -> Void) -> Void
    private let send: @Sendable (FilesHeld, _ to: NodeID) -> Void
    private let questions = Mutex<[UInt64: Question]>([:])

    /// - Parameters:
    ///   - count: counts this node's files, and calls back; with nil where it cannot tell.
    ///   - send: takes what leaves for the others.
    package init(
        of own: NodeID,
        count: @escaping @Sendable (@escaping @Sendable (Count?) -> Void) -> Void,
        send: @escaping @Sendable (FilesHeld, _ to: NodeID) -> Void
    ) {
        self.own = own
        self.count = count
        self.send = send
    }

    /// Returns when `isEnough` says so, all have answered, or the time is over. Blocks.
    package func ask(
        _ nodes: Set<NodeID>,
        milliseconds: UInt64,
        until isEnough: (Answers) -> Bool = { _ in false }
    ) -> Answers {
        let (number, bell) = (UInt64.random(in: .min ... .max), Semaphore())
        questions.withLock { $0[number] = Question(bell: bell) }
        defer { questions.withLock { $0[number] = nil } }
        let end = MonotonicTime.now.adding(milliseconds: milliseconds)
        var next = MonotonicTime.zero
        while true {
            let answers = Answers(questions.withLock { $0[number]?.counts ?? [:] })
            let (left, now) = (nodes.subtracting(answers.counts.keys), MonotonicTime.now)
            guard !left.isEmpty, now < end, !isEnough(answers) else { return answers }
            if now >= next {
                next = now.adding(nanoseconds: Self.pause)
                for node in left {
                    if node == own {
                        answer(number, to: own)
                    } else {
                        send(FilesHeld(number), node)
                    }
                }
            }
            _ = bell.wait(until: min(next, end))
        }
    }

    /// Takes what another node asks, or says.
    package func take(_ message: FilesHeld, from node: NodeID) {
        guard let count = message.count else { return answer(message.number, to: node) }
        note(count, of: node, message.number)
    }

    private func answer(_ number: UInt64, to node: NodeID) {
        count { [self] count in
            guard let count else { return }
            if node == own {
                note(count, of: own, number)
            } else {
                send(FilesHeld(number, count), node)
            }
        }
    }

    private func note(_ count: Count, of node: NodeID, _ number: UInt64) {
        let bell = questions.withLock { questions in
            questions[number]?.counts[node] = count
            return questions[number]?.bell
        }
        bell?.signal()
    }
}
