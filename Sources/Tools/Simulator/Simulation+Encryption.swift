import Homeserver
import MatrixModel
import Primitives

/// What people who encrypt rest on: whatever of it is broken, somebody can never read a message.
extension Simulation {
    /// An errand is done that had to do with keys.
    func checkKeys(_ errand: Client.Errand, _ answer: CommandAnswer) throws {
        guard case .claim(let other) = errand.goal, case .text(let text) = answer else { return }
        let device = people.clients[other].device
        let keys = try JSONDocument(parsing: Array(text.utf8)).root[device.raw]?.members.map(\.key)
        for key in keys ?? [] where !people.keysHandedOut.insert(ByteString(key)).inserted {
            throw Violation(
                "a one-time key is handed out once",
                "\(key) of \(people.clients[other].user) was handed out again"
            )
        }
    }

    /// All that was sent to a device came, and it was told of everybody's keys that are others now.
    func checkCorrespondence(of client: Client, _ correspondence: Correspondence) throws {
        for (sender, sent) in (people.letters[client.number] ?? [:]).sorted(by: { $0.key < $1.key })
        {
            let heard = Set(correspondence.letters[sender] ?? [])
            guard let lost = sent.first(where: { !heard.contains($0) }) else { continue }
            throw Violation(
                "no message to a device is lost",
                "letter \(lost) of \(sender) never came to \(client.user)"
            )
        }
        for other in people.clients {
            guard let since = other.keysSince,
                other.number == client.number || !Set(other.rooms).isDisjoint(with: client.rooms)
            else { continue }
            let looked = correspondence.lastLook(at: other.user)
            guard looked < since else { continue }
            throw Violation(
                "whoever encrypts for somebody hears of other keys",
                "\(client.user) last looked at the keys of \(other.user) at \(Span.text(looked)), "
                    + "and they are others since \(Span.text(since)) or later"
            )
        }
    }
}
