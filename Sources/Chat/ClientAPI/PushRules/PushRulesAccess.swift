import Credentials
import GatewayCore
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Queries

/// The size limit of a user's stored rules. Every sync compiles them, and every event is matched
/// against them.
private let pushRulesBytesMax = 128 << 10

/// Access to push rules, which are stored in the account data item `m.push_rules` as differences
/// from the server's defaults.
extension Call {
    func pushRules() async throws -> PushRules { try await storedPushRules(of: user).value }

    private func storedPushRules(of user: UserID) async throws -> Stored<PushRules> {
        let stored = try await latest(user).ownAccount(user).storedAccountData("m.push_rules")
        let rules = stored.value.map {
            PushRules(user: user, stored: try? JSONDocument(parsing: $0).root)
        }
        return Stored(value: rules ?? PushRules(defaultsFor: user), index: stored.index)
    }

    /// Edits the push rules with optimistic concurrency, so that concurrent changes to different
    /// rules are both kept.
    ///
    /// - Parameter owner: The owner of the rules, or nil for the caller.
    func editPushRules(
        of owner: UserID? = nil,
        _ edit: (inout PushRules) throws(PushRuleError) -> Void
    ) async throws -> Reply {
        let user = owner ?? user
        try await gateway.retryingOnConflict {
            let before = try await storedPushRules(of: user)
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
                in: partition(of: user)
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

    /// Returns the rule in the path, or throws a 404 error.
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
