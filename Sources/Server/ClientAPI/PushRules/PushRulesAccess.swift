import GatewayCore
import Homeserver
import Identity
import MatrixModel
import MatrixRules
import Primitives
import Reading

/// All rules of a user as they are stored: each sync compiles them, and each event meets them.
private let pushRulesBytesMax = 128 << 10

/// Push rules are one item of account data, `m.push_rules`, holding what differs from the
/// server's defaults.
extension Call {
    func pushRules() async throws -> PushRules { try await storedPushRules().value }

    private func storedPushRules() async throws -> Stored<PushRules> {
        let stored = try await ownAccount().storedAccountData("m.push_rules")
        let rules = stored.value.map {
            PushRules(user: user, stored: try? JSONDocument(parsing: $0).root)
        }
        return Stored(value: rules ?? PushRules(defaultsFor: user), index: stored.index)
    }

    /// Two clients may change different rules at once: neither change is lost.
    func editPushRules(
        _ edit: (inout PushRules) throws(PushRuleError) -> Void
    ) async throws -> Reply {
        try await gateway.replacing {
            let before = try await storedPushRules()
            var rules = before.value
            do throws(PushRuleError) {
                try edit(&rules)
            } catch {
                throw MatrixError(error)
            }
            guard rules != before.value else { return }
            let stored = rules.stored.serialized()
            guard stored.count <= pushRulesBytesMax else {
                throw MatrixError.limitReached(
                    "The push rules of this account exceed the total size limit"
                )
            }
            try await perform(
                .setAccountData(
                    SetAccountData(
                        userID: user,
                        roomID: nil,
                        type: "m.push_rules",
                        content: stored,
                        replacing: before.index
                    )
                ),
                in: session.partition
            )
        }
        return .empty
    }

    func pushRuleKind() throws(MatrixError) -> PushRuleKind {
        guard let kind = PushRuleKind(rawValue: path("kind")) else {
            throw .invalidParam("Unknown push rule kind")
        }
        return kind
    }

    /// The rule in the path: 404 where there is none.
    func pushRule() async throws -> (kind: PushRuleKind, rule: PushRule) {
        let kind = try pushRuleKind()
        guard let rule = try await pushRules().rule(kind, path("ruleId")) else {
            throw MatrixError(PushRuleError.notFound)
        }
        return (kind, rule)
    }
}

extension MatrixError {
    init(_ error: PushRuleError) {
        switch error {
        case .notFound: self = .notFound(error.description)
        case .relativeRuleNotFound:
            self.init(.unknown, error.description, status: 400)
        case .invalidRuleID: self = .invalidParam(error.description)
        case .malformed: self = .badJSON(error.description)
        case .tooManyRules: self = .limitReached(error.description)
        }
    }
}
