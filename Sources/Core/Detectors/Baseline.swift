extension Baseline {
    /// The number of days whose working hours are kept.
    static let adminDaysMax = 20

    /// Adds one day. A peak rises faster than it falls, so that an occasional busy day stays usual.
    mutating func learn(peaks today: SIMD8<Double>, adminHours: UInt32) {
        for index in 0..<8 where today[index] > 0 {
            let usual = Double(peaks[index])
            let rate = usual == 0 ? 1 : today[index] > usual ? 0.3 : 0.05
            peaks[index] = UInt64(min(usual + rate * (today[index] - usual), 1e18).rounded())
        }
        if adminHours != 0 { adminDays = (adminDays + [adminHours]).suffix(Self.adminDaysMax) }
    }
}
