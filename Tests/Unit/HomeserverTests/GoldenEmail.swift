import Homeserver
import MatrixModel
import Primitives
import TestLiterals

/// The golden bytes of the email queue.
enum GoldenEmail {
    static let id = QueuedEmailID(userID: "@a:t", number: 7)
    static let header = EmailHeader(.invitation, timelineNumber: 1, queuedAt: 5, expiresAt: 300)
    static let refused = EmailProgress(.refused, attempts: 2, dueAt: 9, replyCode: 550)
    static let sent = EmailProgress(.sent, attempts: 1, dueAt: 9)

    static let facts = [
        GoldenFact(
            fact: .emailQueued(EmailQueued(id, header, ciphertext: [1, 2], reservedKeyID: 3)),
            hex: "b7010440613a7407040105ac0202010203"
        ),
        GoldenFact(
            fact: .emailAdvanced(EmailAdvanced(id, refused)),
            hex: "b8010440613a7407010209a604"
        ),
        GoldenFact(fact: .emailCharged(EmailCharged("n", at: [5, 300])), hex: "b901016e0205ac02"),
    ]

    static let commands = [
        GoldenCommand(
            action: .queueEmail(QueueEmail(id, header, plaintext: [1, 2])),
            hex: "b7010440613a7407040105ac02020102"
        ),
        GoldenCommand(
            action: .advanceEmail(AdvanceEmail(QueuedEmail(id, header, refused), to: sent)),
            hex: "b8010440613a740703010900010209a604"
        ),
        GoldenCommand(action: .chargeEmail(ChargeEmail("n")), hex: "b901016e"),
    ]
}
