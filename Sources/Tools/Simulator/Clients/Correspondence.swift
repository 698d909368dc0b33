import MatrixModel
import Primitives

/// What a device hears that encrypts: letters of others' devices, and whose keys it has a reason to look at. Nothing is
/// encrypted here: what counts is what the server carries, and forgets.
struct Correspondence {
    /// Numbers of letters, by who wrote them. They grow, for everybody does one thing after the other.
    private(set) var letters: [UserID: [UInt64]] = [:]
    private(set) var letterCount = 0
    /// When it last looked at somebody's keys.
    private var looked: [UserID: UInt64] = [:]
    /// Whom it did not know before it looked at then.
    private var begun: UInt64 = 0

    /// - Parameter isFirst: Whoever begins looks at everybody by themselves.
    mutating func hear(
        _ answer: JSONView,
        isFirst: Bool,
        at moment: UInt64
    ) throws(Violation) {
        if isFirst { begun = moment }
        let changed = answer["device_lists"]?["changed"]?.elements.compactMap { $0.string }
        for user in changed ?? [] { looked[UserID(trusted: user)] = moment }
        let events = answer["to_device"]?["events"]?.elements.map { $0 }
        for event in events ?? [] {
            guard let sender = event["sender"]?.string.map(UserID.init(trusted:)),
                let number = event["content"]?["number"]?.integer.map({ UInt64($0) })
            else { continue }
            if let last = letters[sender]?.last, last >= number {
                throw Violation(
                    "a message to a device comes once, and in order",
                    "letter \(number) of \(sender) came after \(last)"
                )
            }
            letters[sender, default: []].append(number)
            letterCount += 1
        }
    }

    func lastLook(at user: UserID) -> UInt64 { max(begun, looked[user] ?? 0) }
}
