import Encryption
import MatrixModel
package import Primitives

/// Changes what an account is opened by, all of it or nothing, and logs a device in by that where there is one.
package struct ChangeFactors: CommandPayload {
    package var userID: String
    package var changes: [FactorChange]
    package var device: AddDevice?
    package init(of userID: String, _ changes: [FactorChange], device: AddDevice? = nil) {
        self.userID = userID
        self.changes = changes
        self.device = device
    }

    package static var kind: UInt8 { 56 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.varint(changes.count)
        for change in changes { change.encode(into: &writer) }
        writer.bool(device != nil)
        device?.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        changes = try reader.list(limit: Command.itemsMax) { reader throws(DecodeError) in
            try FactorChange(from: &reader)
        }
        device = try reader.bool() ? try AddDevice(from: &reader) : nil
    }

    package var scopes: [String] { MembershipRow.scopes(ofDevicesOf: userID) }
    package var relieves: Bool { device == nil }
    /// All there is is written anew.
    package var bytesRecorded: Int { 4 << 10 }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        try decider.withKey(userID) { decider, key in
            let binding = ItemBinding.factors(userID)
            var factors = Factors()
            if let sealed = try decider.rows.sealedFactors(of: userID) {
                // What cannot be read here concerns this account alone, and is not taken for nothing.
                guard let bytes = try? ItemSealer.open(sealed, for: binding, with: key),
                    let known = try? Factors(versioned: bytes[...])
                else { return .rejected(.unreadableFactors) }
                factors = known
            }
            let linked = factors.identities
            var gone: Set<String> = []
            for change in changes {
                for password in factors.appPasswords where change.removes(password) {
                    gone.formUnion(password.devices)
                }
                if let refusal = change.apply(to: &factors, at: context.wallMilliseconds) {
                    return .rejected(refusal)
                }
            }
            let there = Set(try decider.rows.loggedIn(userID).map(\.deviceID))
            for place in factors.appPasswords.indices {
                factors.appPasswords[place].devices.removeAll {
                    !there.contains($0) && $0 != device?.deviceID
                }
            }
            let sealed = decider.seal(factors.withVersion(), binding, key)
            let set = Fact.factorsSet(FactorsSet(userID: userID, sealed: sealed))
            var removed = try decider.remove(gone.filter(there.contains).sorted(), of: userID)
            // Whoever came in by a link may still have a page open.
            if !Set(linked).isSubset(of: factors.identities) {
                removed += try decider.confirmationsEnded(of: userID)
            }
            guard let device else { return .append([set] + removed, .done) }
            let decision = try device.decide(in: &decider, context)
            guard case .append(let added, let answer) = decision else { return decision }
            return .append([set] + removed + added, answer)
        }
    }
}

extension FactorChange {
    fileprivate func removes(_ password: Factors.AppPassword) -> Bool {
        switch self {
        case .removeAppPassword(let mac): password.mac == mac
        case .clear: true
        default: false
        }
    }
}

extension MatrixError {
    fileprivate static let unreadableFactors = MatrixError(
        .unknown,
        "What this account is opened by cannot be read here: its row is damaged, or of a newer release",
        status: 500
    )
}
