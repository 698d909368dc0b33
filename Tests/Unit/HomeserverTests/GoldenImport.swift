import Homeserver
import MatrixModel
import Primitives
import TestLiterals

/// The golden bytes of the facts and commands of an import.
enum GoldenImport {
    private static let state = ImportState(isOpen: true, bcryptCost: 12)
    private static let token = TokenImported(name: [1, 2], translation: [3])

    static let facts = [
        GoldenFact(fact: .importState(state), hex: "f201" + "010c"),
        GoldenFact(fact: .tokenImported(token), hex: "f301" + "020102" + "0103"),
    ]

    static let commands = [
        GoldenCommand(
            action: .advanceImport(AdvanceImport(to: state, tokens: [token])),
            hex: "f201" + "010c" + "010201020103"
        ),
        GoldenCommand(
            action: .importAccountItems(
                ImportAccountItems(of: "@a:t", drafts: [.importState(state)])
            ),
            hex: "f301" + "0440613a74" + "060101f201010c"
        ),
        GoldenCommand(
            action: .importEvents(ImportEvents(roomID: "!r:t", version: .v3)),
            hex: "f401" + "0421723a7400" + "0133000000"
        ),
    ]
}
