/// How a host's turn goes about its work. Ticks are Raft's: ten a second.
package struct HostSettings: Sendable {
    /// A partition asks for more keys when it has fewer IDs left than this.
    package var keysLow: UInt64 = 32
    package var keyBlock = 64
    /// Keys of the server itself, some of them for later.
    package var serverKeys = 16
    /// Receipts of a partition make at most one record in this time: 200 ms.
    package var receiptTicks: UInt64 = 2
    /// Answers wait this long for other partitions to fold what they were told.
    package var spreadTicks: UInt64 = 10
    /// Messages that a target has folded are forgotten so many at once, so that most entries cost no
    /// second one.
    package var acknowledgedTogether: UInt64 = 64
    /// Commands that wait for keys are given up after this.
    package var parkedTicks: UInt64 = 50
    /// Messages of one partition to another that may be on their way at once.
    package var messagesUnderWay = 32
    /// The same of one partition to all others together, but for one to each. A message may cost as much as a
    /// client's command, and one new name may be a message for hundreds of rooms: commands come in between.
    package var messagesUnderWayInAll = 32
    /// Requests of this node's clients that leaders on other nodes may have at once.
    package var requestsMax = 8_192
    /// A read that waits for a leader's word asks again after this, and after that is given up: 1 s
    /// and 5 s.
    package var readAgainTicks: UInt64 = 10
    package var readTicks: UInt64 = 50
    /// What another node was asked is given up after this: 2 s.
    package var answerTicks: UInt64 = 20
    /// Nodes tell each other of their replicas this often: 200 ms.
    package var pulseTicks: UInt64 = 2
    /// Whose disk takes longer than this for one batch hands over what it leads: 2 s.
    package var stalledTicks: UInt64 = 20
    /// A partition that moved to a disk with more room stays where it is for this long: 30 s.
    package var spaceRestTicks: UInt64 = 300
    /// Rows of one pass, in bytes, before the entries still to be applied wait for the next: a
    /// long replay must not be held in memory whole.
    package var passRowBytes = 16 << 20
    /// What one pass sends of the logs in memory to followers that lag behind: everybody else waits meanwhile.
    package var catchUpBytes = 64 << 10
    /// How often a leader looks whether other members are due.
    package var memberTicks: UInt64 = 10
    /// A node that was not heard for so long can do nothing for a change of members.
    package var missingTicks: UInt64 = 30
    /// Within this time after a start, other nodes say whether this one's disks are of the past: 2 s.
    package var vouchTicks: UInt64 = 20
    /// Another node takes its place where it votes after this: 10 min.
    package var awayTicks: UInt64 = 6_000
    package init() {}
}
