package import Primitives

/// The `next_batch` token of the sliding sync to-device extension. It identifies the last message
/// sent to a device, and is valid only within one cluster timeline (`timelineNumber`).
package struct InboxToken: Hashable, Sendable {
    package let position: StreamPosition
    /// The number of the latest recovery of the account's partition, or 0 if there was none.
    package let recovery: UInt64
    private let timelineNumber: UInt64

    package init(timelineNumber: UInt64, position: StreamPosition, recovery: UInt64 = 0) {
        self.timelineNumber = timelineNumber
        self.position = position
        self.recovery = recovery
    }

    package var text: String {
        "\(timelineNumber).\(position.raw)" + (recovery == 0 ? "" : ".\(recovery)")
    }

    /// Returns nil for a token that this cluster did not issue. The client then receives all
    /// pending messages.
    package init?(_ text: String, timelineNumber: UInt64) {
        let numbers = text.split(separator: ".", omittingEmptySubsequences: false).map {
            UInt64($0)
        }
        guard (2...3).contains(numbers.count), numbers[0] == timelineNumber,
            let position = numbers[1],
            let recovery = numbers.count == 2 ? 0 : numbers[2]
        else {
            return nil
        }
        self.init(
            timelineNumber: timelineNumber,
            position: StreamPosition(position),
            recovery: recovery
        )
    }
}
