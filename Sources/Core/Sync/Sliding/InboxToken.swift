package import Primitives

/// The `next_batch` token of the sliding sync to-device extension. It identifies the last message
/// sent to a device, and is valid only within one cluster timeline (`timelineNumber`).
package struct InboxToken: Hashable, Sendable {
    package let position: StreamPosition
    private let timelineNumber: UInt64

    package init(timelineNumber: UInt64, position: StreamPosition) {
        self.timelineNumber = timelineNumber
        self.position = position
    }

    package var text: String { "\(timelineNumber).\(position.raw)" }

    /// Returns nil for a token that this cluster did not issue. The client then receives all
    /// pending messages.
    package init?(_ text: String, timelineNumber: UInt64) {
        let numbers = text.split(separator: ".", omittingEmptySubsequences: false).map {
            UInt64($0)
        }
        guard numbers.count == 2, numbers[0] == timelineNumber, let position = numbers[1] else {
            return nil
        }
        self.init(timelineNumber: timelineNumber, position: StreamPosition(position))
    }
}
