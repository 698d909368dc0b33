import Homeserver
import Localization
import Platform
import Primitives

/// Formats values in the user's language. Times are in milliseconds since the Unix epoch, as in the
/// responses of admin commands.
extension ConsoleContext {
    /// Returns a time such as `2026-11-21 10:15 UTC`, which `TimeZoneScript` converts in the browser.
    func time(_ milliseconds: Int64, withSeconds: Bool = false) -> String {
        let time = WallTime(milliseconds: UInt64(clamping: milliseconds))
        let text = language.localizingDate(in: readableUTC(time))
        return withSeconds ? text : text.dropLast(":00 UTC".count) + " UTC"
    }

    /// Returns the age of a time, such as `5 min ago`.
    func ago(_ milliseconds: Int64) -> String {
        let age = duration(Int64(clamping: now.milliseconds) - milliseconds)
        return t("\(age) ago")
    }

    /// Returns a duration in its largest sensible unit, rounded down.
    func duration(_ milliseconds: Int64) -> String {
        let seconds = max(0, milliseconds) / 1_000
        let (minutes, hours, days) = (seconds / 60, seconds / 3_600, seconds / 86_400)
        if days >= 2 { return t("\(days) days", context: "short duration") }
        if hours >= 2 { return t("\(hours) hours") }
        if minutes >= 1 { return t("\(minutes) min") }
        return t("\(seconds) s")
    }

    /// Returns an integer with thousands separators.
    func number(_ value: some BinaryInteger) -> String {
        var digits = Array(String(value.magnitude))
        for index in stride(from: digits.count - 3, to: 0, by: -3) {
            digits.insert(contentsOf: language.thousandsSeparator, at: index)
        }
        return (value < 0 ? "-" : "") + String(digits)
    }

    /// Returns a non-negative number, with one decimal place if it is small and not an integer.
    func decimal(_ value: Double) -> String {
        let tenths = Int64(value.isFinite ? min(max(value, 0), 1e15) * 10 + 0.5 : 0)
        guard tenths < 1_000, tenths % 10 != 0 else { return number((tenths + 5) / 10) }
        return "\(tenths / 10)\(language.decimalSeparator)\(tenths % 10)"
    }

    /// Returns a size such as `1.5 GiB`.
    func bytes(_ count: Int64) -> String {
        var (value, units) = (Double(count), ["B", "KiB", "MiB", "GiB", "TiB"][...])
        while value >= 1_024, units.count > 1 {
            (value, units) = (value / 1_024, units.dropFirst())
        }
        return "\(decimal(value)) \(units[units.startIndex])"
    }

    func name(of role: Role) -> String {
        switch role {
        case .owner: t("Owner")
        case .administrator: t("Administrator")
        case .operator: t("Operator")
        case .moderator: t("Moderator")
        case .auditor: t("Auditor")
        case .support: t("Support")
        case .user: t("User")
        case .bot: t("Bot")
        }
    }
}
