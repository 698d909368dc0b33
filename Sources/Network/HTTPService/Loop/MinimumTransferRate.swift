/// A moving deadline that enforces a minimum transfer rate.
///
/// Each transferred byte extends the deadline by the time that it would take at the minimum rate.
/// The deadline is never more than the stall timeout away, so a fast start does not permit a long
/// pause.
struct MinimumTransferRate {
    /// The deadline on the timer wheel's clock, in microseconds.
    private var due: Int
    private let stall: Int

    /// Starts the deadline.
    ///
    /// - Parameter grace: The time allowed for the first byte, in milliseconds.
    /// - Parameter stall: The longest pause, in milliseconds.
    init(grace: Int, stall: Int, _ context: LoopContext) {
        self.stall = max(grace, stall) * 1_000
        due = context.microseconds + grace * 1_000
    }

    mutating func recordProgress(_ bytes: Int, bytesPerSecondMin: Int, _ context: LoopContext) {
        let earned = bytes.multipliedReportingOverflow(by: 1_000_000)
        let time = earned.overflow ? stall : earned.partialValue / max(bytesPerSecondMin, 1)
        due = min(due + min(time, stall), context.microseconds + stall)
    }

    func dueTick(_ context: LoopContext) -> Int {
        let tick = context.settings.tickMilliseconds * 1_000
        return (due + tick - 1) / tick + 1
    }
}
