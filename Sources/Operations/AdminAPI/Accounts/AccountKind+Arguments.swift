import AdminProtocol
import Homeserver
import Platform
import Primitives

/// The conversion between the kind of an account and the fields of admin messages.
extension AccountKind {
    /// Parses the arguments `kind` and `expires`. Returns nil if both are absent.
    static func parse(_ kind: UserKind?, expires: String?) throws(AdminFailure) -> AccountKind? {
        switch (kind, expires) {
        case (nil, nil): return nil
        case (.staff, nil): return .staff
        case (.other, nil): return .other
        case (.staff, _?), (.other, _?):
            throw .badArgument("Only an external account expires. Omit the expiry date.")
        case (.external, _), (nil, _?):
            guard let expires, let end = parseUTC(expires, allowsDate: true) else {
                throw .badArgument(
                    "An external account needs an expiry date as YYYY-MM-DD, such as 2030-06-30."
                )
            }
            // An export has whole seconds, and its import must change nothing.
            return .external(until: WallTime(milliseconds: end.milliseconds / 1_000 * 1_000))
        }
    }

    /// The values of the fields `kind` and `expires_at`.
    var fields: (kind: UserKind?, expiresAt: Int64?) {
        switch self {
        case .staff: (.staff, nil)
        case .other: (.other, nil)
        case .external(let end): (.external, Int64(clamping: end.milliseconds))
        }
    }
}
