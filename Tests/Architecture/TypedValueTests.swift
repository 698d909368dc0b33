import Foundation
import Testing

/// Keeps identifiers out of `String` and instants out of `UInt64`.
///
/// `String` compares by Unicode canonical equivalence, whereas storage and partitioning compare
/// bytes. A bare integer does not say whether it is a wall-clock or a monotonic time, or in which
/// unit. The rules match declarations by name, so they catch the common forms only.
@Suite("Typed identifiers and times")
struct TypedValueTests {
    /// After a bracket, the name is a dictionary's key type, as in `[UserID: String]`.
    private static let identifier =
        #"(?<!\[)\b(\w*(?i:user|room|event|device|transaction)IDs?|users?|rooms?|devices?|senders?"#
        + #"|stateKeys?): (inout )?\[?String\b(?!\.)"#
    private static let collection = #"\[String: |Set<String>"#
    private static let instant = #"\b(now|deadline|\w+[a-z]At|wallMilliseconds): UInt64"#

    /// The modules that handle identifiers and keys from clients.
    private static let modules = [
        "Core/Homeserver", "Core/Sync", "Cluster/ChangeFeeds", "Cluster/MultiRaft",
        "Cluster/Partitions", "Chat/Queries",
        "Chat/Commands", "Chat/GatewayCore", "Chat/ClientAPI", "Chat/PushDelivery", "Chat/Agents",
        "Chat/Integrations", "Chat/RoomEvents", "Chat/DataRemoval", "Login/Accounts", "Login/WebUI",
        "Login/Credentials", "Chat/MessageText",
    ]

    /// Returns whether a line breaks a rule. Comments and constant tables are exempt.
    private static func violates(_ line: String, _ rule: NSRegularExpression) -> Bool {
        // Every rule names one of these types, and few lines do.
        (line.containsBytes(of: "String") || line.containsBytes(of: "UInt64"))
            && rule.firstMatch(in: line, range: NSRange(line.startIndex..., in: line)) != nil
            && !line.drop(while: \.isWhitespace).hasPrefix("//") && !line.contains("static let")
    }

    @Test(
        "No declaration uses a raw type for an identifier, a client's key or an instant",
        arguments: [
            (identifier, "func kick(_ userID: String)", "UserID, RoomID, EventID or DeviceID"),
            (collection, "var seen: Set<String> = []", "an identifier type or ByteString"),
            (instant, "var expiresAt: UInt64", "WallTime or MonotonicTime"),
        ]
    )
    func declarations(pattern: String, badExample: String, remedy: String) throws {
        let rule = try NSRegularExpression(pattern: pattern)
        #expect(Self.violates(badExample, rule))
        for module in Self.modules {
            let files = SourceTree.sourceFiles(under: module)
            #expect(!files.isEmpty, "\(module) does not exist")
            for file in files {
                for line in try SourceTree.read(file).lines where Self.violates(line, rule) {
                    Issue.record("\(file): use \(remedy) in `\(line)`")
                }
            }
        }
    }

    /// The admin messages are exempt, because they carry the text that an administrator entered.
    @Test("No module declares a Matrix identifier as a String")
    func identifiersInAllModules() throws {
        let rule = try NSRegularExpression(
            pattern: #"(?<!\[)\b\w*(?i:user|room|event|device)IDs?: (inout )?\[?String\b(?!\.)"#
        )
        #expect(Self.violates("case remote(userID: String)", rule))
        for module in try SourceTree.modules() where !module.hasSuffix("/AdminProtocol") {
            for file in SourceTree.sourceFiles(under: module) {
                for line in try SourceTree.read(file).lines where Self.violates(line, rule) {
                    Issue.record("\(file): use UserID, RoomID, EventID or DeviceID in `\(line)`")
                }
            }
        }
    }
}
