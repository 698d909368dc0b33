/// The rules that decide when typing, other users' receipts and presence wake a waiting sync.
///
/// Each wake-up costs one response, and these changes are far more frequent than messages. A change
/// that waits usually costs nothing, because it joins a response that is sent anyway.
///
/// The changes of a small room have fixed delays. Those of a large room wake only the requests that
/// have the room open. For these and for presence, a node has a budget of wake-ups. A change waits for
/// its minimum delay while the budget lasts, and for its maximum delay otherwise. Requests that wait
/// for a thread also drain the budget. A node whose budget is negative is overloaded, and these
/// changes then wait longer still.
package struct BackgroundPolicy: Sendable {
    /// The largest number of members in a small room.
    package let smallRoomMax: Int
    /// The rate at which the budget is refilled.
    package let wakesPerSecond: Int

    package init(smallRoomMax: Int = 20, wakesPerSecond: Int = 100) {
        self.smallRoomMax = smallRoomMax
        self.wakesPerSecond = wakesPerSecond
    }

    /// The budget of an idle node.
    var budgetMax: Int { 10 * wakesPerSecond }

    func classify(_ change: BackgroundChange, members: Int) -> BackgroundClass {
        let isSmall = members <= smallRoomMax
        return switch change {
        case .typingStart: isSmall ? .conversation : .openRoomTyping
        case .typingEnd: isSmall ? .smallRoomTypingEnd : .openRoomTypingEnd
        case .receipt where isSmall: members <= 2 ? .conversation : .smallRoomReceipt
        case .receipt: .openRoomReceipt
        }
    }
}

/// A change in a room that yields to messages.
enum BackgroundChange {
    case typingStart, typingEnd, receipt
}

/// A group of background changes with the same delays. The cases are in order of priority.
enum BackgroundClass: Int, CaseIterable {
    /// The start of typing in a small room, or a receipt in a direct chat.
    case conversation
    case smallRoomTypingEnd, smallRoomReceipt
    case openRoomTyping, openRoomTypingEnd, openRoomReceipt
    case presence

    /// The minimum and maximum delay, in milliseconds.
    var delay: ClosedRange<UInt64> {
        switch self {
        case .conversation: 0...0
        // A message usually follows the end of typing, and one response then contains both.
        case .smallRoomTypingEnd: 300...300
        case .openRoomTypingEnd: 2_000...2_000
        case .openRoomTyping: 0...2_000
        // Several members read the same message, and one response contains all their receipts.
        case .smallRoomReceipt: 1_200...1_200
        case .openRoomReceipt: 2_000...10_000
        case .presence: 0...30_000
        }
    }

    var isForSmallRoom: Bool { rawValue <= Self.smallRoomReceipt.rawValue }

    /// The delay on an overloaded node. Most classes outlast the usual poll timeout, so
    /// their changes leave the queue after they have been delivered, and wake no request.
    var overloadDelay: UInt64 { isForSmallRoom ? delay.upperBound : 60_000 }

    /// The percentage of the full budget that this class leaves to the classes before it.
    var reservedPercent: Int { self == .presence ? 50 : 0 }
}
