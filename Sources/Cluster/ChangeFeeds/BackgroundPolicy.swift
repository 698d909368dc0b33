/// The rules that decide when typing, other users' receipts and presence wake a waiting sync.
///
/// Each wake-up costs one response, and these changes are far more frequent than messages. A change
/// that waits usually costs nothing, because it joins a response that is sent anyway. A node therefore
/// has a budget of wake-ups. A change waits for its minimum delay while the budget lasts, and for its
/// maximum delay otherwise. Requests that wait for a thread also drain the budget. A node whose
/// budget is negative is overloaded, and most changes then wait longer still.
package struct BackgroundPolicy: Sendable {
    /// The largest number of subscribed users in a small room.
    package let smallRoomMax: Int
    /// The largest number of subscribed users in a medium room.
    package let mediumRoomMax: Int
    /// The rate at which the budget is refilled.
    package let wakesPerSecond: Int

    package init(smallRoomMax: Int = 20, mediumRoomMax: Int = 100, wakesPerSecond: Int = 100) {
        self.smallRoomMax = smallRoomMax
        self.mediumRoomMax = mediumRoomMax
        self.wakesPerSecond = wakesPerSecond
    }

    /// The budget of an idle node.
    var budgetMax: Int { 10 * wakesPerSecond }

    func classify(_ change: BackgroundChange, subscribers: Int) -> BackgroundClass {
        let isSmall = subscribers <= smallRoomMax
        return switch change {
        case .typingStart where isSmall: .conversation
        case .typingStart: subscribers <= mediumRoomMax ? .mediumRoomTyping : .largeRoomTyping
        case .typingEnd: isSmall ? .smallRoomTypingEnd : .typingEnd
        case .receipt where isSmall: subscribers <= 2 ? .conversation : .smallRoomReceipt
        case .receipt: .receipt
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
    case mediumRoomTyping, largeRoomTyping, typingEnd
    case receipt, presence

    /// The minimum and maximum delay, in milliseconds.
    var delay: ClosedRange<UInt64> {
        switch self {
        case .conversation: 0...0
        // A message usually follows the end of typing, and one response then contains both.
        case .smallRoomTypingEnd: 300...300
        case .typingEnd: 2_000...2_000
        case .smallRoomReceipt: 0...10_000
        case .mediumRoomTyping: 0...2_000
        case .largeRoomTyping: 0...4_000
        // Many members read the same message, and one response contains all their receipts.
        case .receipt: 2_000...30_000
        case .presence: 0...30_000
        }
    }

    /// The delay on an overloaded node. Most classes outlast the usual poll timeout, so
    /// their changes leave the queue after they have been delivered, and wake no request.
    var overloadDelay: UInt64 {
        self == .conversation || self == .smallRoomTypingEnd ? delay.upperBound : 60_000
    }

    /// The percentage of the full budget that this class leaves to the classes before it.
    var reservedPercent: Int {
        switch self {
        case .conversation, .smallRoomTypingEnd, .smallRoomReceipt: 0
        case .mediumRoomTyping, .largeRoomTyping, .typingEnd: 10
        case .receipt, .presence: 50
        }
    }
}
