package import MatrixModel
package import Primitives

/// What it means for people's accounts who of them the directory still knows.
package struct RollCall: Sendable, Equatable {
    package struct Member: Sendable, Equatable {
        package var userID: UserID
        /// What the directory knows them by: who has two accounts there is let in by either.
        package var subjects: [String]
        /// Locked since the directory did not know them.
        package var isLocked: Bool
        package init(userID: UserID, subjects: [String], isLocked: Bool) {
            self.userID = userID
            self.subjects = subjects
            self.isLocked = isLocked
        }
    }

    /// To be locked.
    package private(set) var missing: [UserID] = []
    /// To be unlocked.
    package private(set) var returned: [UserID] = []
    /// Of all who could log in before.
    package private(set) var total = 0

    /// So many may go at once, in any organisation.
    private static let harmlessCount = 5
    private static let harmlessShare = 10

    /// - Parameter missing: whom of them the directory does not know, or lets in no more.
    package init(of members: [Member], missing gone: Set<ByteString>) {
        for member in members {
            if !member.isLocked { total += 1 }
            switch (member.subjects.allSatisfy { gone.contains(ByteString($0)) }, member.isLocked) {
            case (true, false): missing.append(member.userID)
            case (false, true): returned.append(member.userID)
            default: break
            }
        }
    }

    /// More are gone than people leave within minutes: the directory is wrong, or was changed by mistake. Nobody is
    /// locked before somebody says that it is right.
    package var isSuspicious: Bool {
        missing.count > Self.harmlessCount && missing.count * Self.harmlessShare > total
    }
}
