import AdminProtocol
import Configuration
import Egress
import GatewayCore
import Homeserver
import MatrixModel
import Primitives

/// Reads a registration file, and describes what the service will be able to do.
extension AppServiceRegistration {
    private static let fileBytesMax = 64 << 10

    /// Parses a registration in YAML or JSON. An error never contains a value of the file.
    init(text: String) throws(AdminFailure) {
        guard text.utf8.count <= Self.fileBytesMax else {
            throw .badArgument("The registration file is larger than 64 KiB.")
        }
        let root: YAMLNode?
        do { root = try YAMLNode.parse(text) } catch {
            throw .badArgument("Line \(error.line) of the registration file: \(error.message)")
        }
        do { try self.init(file: root?.json ?? .null) } catch { throw .badArgument(error.message) }
    }

    /// The name of the integration unless the administrator chooses one, such as `blog-comments`
    /// for the ID `Blog Comments`.
    var defaultName: String {
        let words = id.lowercased().split { !SetIntegration.nameAlphabet.contains($0) }
        let name = words.joined(separator: "-").prefix(SetIntegration.nameBytesMax)
        return name.isEmpty ? "appservice" : String(name)
    }

    /// The receiver without its path, which may be a secret.
    private var origin: String? { url.flatMap { NetworkURL($0) }?.origin }

    /// The receiver, the sender and the namespaces on one line, with a warning for approvers.
    var reach: String {
        let patterns = [("users", users), ("aliases", aliases), ("rooms", rooms)].flatMap {
            kind,
            namespaces in
            namespaces.entries.map { entry in
                // JSON quoting keeps one pattern from imitating several.
                "\(entry.isExclusive ? "exclusive" : "shared") \(kind) "
                    + JSONValue.string(entry.regex).json()
            }
        }
        let parties = ["receiver \(origin ?? "none")", "sender \(senderLocalpart)"]
        let warning =
            "Anyone with the token, including the requester, can act as the shared users without a "
            + "second factor, and can read the rooms that match. "
        return (isBroad ? warning : "") + (parties + patterns).joined(separator: ", ")
    }

    var rights: [String] {
        var rights = ["Acts as the user \(senderLocalpart), without rate limits"]
        rights += users.entries.map {
            $0.isExclusive
                ? "Creates and acts as the users that match \($0.regex), and reads their rooms"
                : "Acts as every user that matches \($0.regex), including ordinary users, and "
                    + "reads their rooms"
        }
        rights += aliases.entries.map {
            $0.isExclusive
                ? "Creates the aliases that match \($0.regex)"
                : "Reads every room with an alias that matches \($0.regex), without an invitation"
        }
        rights += rooms.entries.map {
            "Reads every room whose ID matches \($0.regex), without an invitation"
        }
        if let origin {
            let more =
                receivesEphemeral ? ", with typing notifications and receipts," : ""
            rights.append("Receives the events of its rooms\(more) at \(origin)")
            if receivesDevices {
                rights.append(
                    "Receives the to-device messages of its sender and its exclusive users"
                )
            }
        }
        if !isRateLimited { rights.append("Has no rate limits when it acts as one of its users") }
        return rights
    }
}

extension YAMLNode {
    /// The value as JSON. Every scalar other than null or a Boolean becomes a string.
    fileprivate var json: JSONValue {
        if let sequence { return .array(sequence.map(\.json)) }
        if let mapping {
            return .object(
                mapping.compactMap { key, value in
                    key.string.map { JSONValue.Member($0, value.json) }
                }
            )
        }
        if let bool { return .bool(bool) }
        return isNull ? .null : .string(string ?? "")
    }
}
