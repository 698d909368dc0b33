package import Primitives

extension CreateAccount {
    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(passwordHash)
        writer.u8(isAdministrator ? 1 : 0, with: kind)
        writer.bool(device != nil)
        device?.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        passwordHash = try reader.string()
        (isAdministrator, kind) = try reader.boolWithKind()
        device = try reader.bool() ? try AddDevice(from: &reader) : nil
    }

    package var scopes: [ByteString] { [ByteString(userID)] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        var result = CommandResult.done
        let decision = try decider.createAccount(
            userID,
            passwordHash: passwordHash,
            isAdministrator: isAdministrator,
            kind: kind,
            context
        ) { decider, key in
            guard let device else { return [] }
            result = .device(device.deviceID)
            return [device.fact(in: &decider, key, context)]
        }
        guard case .append(let facts, _) = decision else { return decision }
        return .append(facts, result)
    }
}
