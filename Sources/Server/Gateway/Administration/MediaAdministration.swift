import Homeserver
import Keyspace
package import MatrixModel
package import Primitives
package import Reading

/// What the operator does to uploaded files.
package struct MediaAdministration: Sendable {
    private static let linesMax = 1_000

    private let gateway: Gateway

    package init(_ gateway: Gateway) { self.gateway = gateway }

    /// What somebody has uploaded.
    package func list(_ name: String) async throws -> [MediaLine] {
        let user = try await AccountAdministration(gateway).find(name).userID
        return try await gateway.reading.latest([user]).media(of: user, limit: Self.linesMax)
    }

    /// Has nobody get a file any more, or everybody again.
    package func quarantine(_ uri: String, _ isQuarantined: Bool) async throws {
        let id = try id(of: uri)
        let command = QuarantineMedia(mediaID: id.text, isQuarantined: isQuarantined)
        _ = try await gateway.perform(.quarantineMedia(command), in: id.partition)
    }

    /// Removes a file from every node and every backup.
    package func purge(_ uri: String) async throws {
        let id = try id(of: uri)
        guard let row = try await gateway.reading.mediaRow(id) else { throw MatrixError.noMedia }
        let command = RemoveMedia(userID: row.userID, mediaIDs: [id.text])
        _ = try await gateway.perform(.removeMedia(command), in: id.partition)
    }

    /// The same with all files of a user. Returns how many there were.
    package func purgeAll(of name: String) async throws -> Int {
        let user = try await AccountAdministration(gateway).find(name).userID
        return try await gateway.removeMedia(of: user)
    }

    /// `mxc://SERVER/ID`, or the ID alone.
    private func id(of uri: String) throws(MatrixError) -> MediaID {
        let prefix = "mxc://\(gateway.settings.serverName)/"
        guard let id = MediaID(uri.hasPrefix(prefix) ? String(uri.dropFirst(prefix.count)) : uri)
        else {
            throw .invalidParam(
                "\(uri) is not a content URI of this server. Use the form \(prefix)ID."
            )
        }
        return id
    }
}

extension Gateway {
    /// Removes files of a user, all or those that `isMeant` picks, and returns how many.
    @discardableResult
    package func removeMedia(
        of user: UserID,
        where isMeant: @Sendable (MediaLine) -> Bool = { _ in true }
    ) async throws -> Int {
        var (last, count) = ("", 0)
        while true {
            let lines = try await reading.latest([user])
                .media(of: user, after: last, limit: RemoveMedia.countMax)
            guard let end = lines.last else { return count }
            last = end.id.text
            let ids = lines.filter(isMeant).map(\.id.text)
            guard !ids.isEmpty else { continue }
            _ = try await perform(
                .removeMedia(RemoveMedia(userID: user, mediaIDs: ids)),
                in: node.map.partition(of: user)
            )
            count += ids.count
        }
    }

    /// Pictures of rooms: an age limit leaves them alone.
    package func picturesOfRooms() async throws -> Set<ByteString> {
        try await reading.latestOfAll().picturesOfRooms()
    }

    /// Removes what is over: files of who was erased, and those that are older than the server keeps any.
    ///
    /// - Parameters:
    ///   - partition: one that this node leads.
    ///   - moment: nil where files are kept for ever.
    ///   - spared: files that stay, beside the picture that their owner is known by.
    package func removeExpiredMedia(
        in partition: PartitionID,
        before moment: WallTime?,
        sparing spared: Set<ByteString>
    ) async throws {
        for user in try reading.usersWithMedia(in: partition) {
            guard let account = try await account(user) else { continue }
            if reading.isErased(account) {
                try await removeMedia(of: user)
            } else if let moment {
                let view = try await reading.latest([user])
                guard try view.hasMedia(of: user, before: moment) else { continue }
                let face = try view.picture(of: user)
                try await removeMedia(of: user) { file in
                    let id = ByteString(file.id.text)
                    return file.row.createdAt < moment && !spared.contains(id) && !face.contains(id)
                }
            }
        }
    }
}
