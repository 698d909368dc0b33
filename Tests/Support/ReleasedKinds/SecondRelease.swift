/// The kinds that release 0.10.0 (commit 8b5feb7c) can decode. Exactly these kinds belong to the
/// lowest feature level, so every other kind must declare its level.
///
/// Never change these lists. A node of that release stops when it meets a fact that is not listed.
package enum SecondRelease {
    package static let facts = FirstRelease.facts.union([
        6, 79, 84, 97, 99, 101, 102, 114, 117, 124, 142, 160, 161, 163, 165, 172, 174, 178, 179,
        182, 183, 184, 185, 187, 188, 193, 194, 208, 213, 215, 218, 219, 220, 226, 235, 241, 242,
        243, 247,
    ])

    package static let commands = FirstRelease.commands.union([
        69, 78, 79, 81, 82, 84, 98, 99, 101, 102, 105, 114, 117, 126, 127, 128, 134, 142, 160, 161,
        162, 163, 165, 170, 171, 172, 173, 174, 175, 178, 179, 181, 182, 183, 184, 185, 187, 188,
        193, 194, 205, 206, 208, 210, 213, 218, 219, 241, 242, 243, 244, 247,
    ])

    package static let peerMessages = FirstRelease.peerMessages.union([40, 47, 50, 53, 60, 65])
}
