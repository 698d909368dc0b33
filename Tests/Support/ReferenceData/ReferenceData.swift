import AdminProtocol
import Alerting
import Configuration
import Doctor
import Homeserver
import MatrixModel
import Observability
import Primitives

/// Prints the settings, error codes, metrics, alerts and the other catalogues of the code as JSON.
///
/// `Tests/EndToEnd/Documentation/write-reference` renders the reference pages from this output.
@main
enum ReferenceData {
    static func main() {
        let data: JSONValue = [
            "sections": .array(ConfigurationSchema.sections.flatMap(sections)),
            "errors": .array(ErrorCatalogue.all.map(error)),
            "metrics": .array(MetricName.all.map(metric)),
            "alerts": .array(AlertKind.allCases.map(alert)),
            "prometheus_only": .array(PrometheusRule.withoutBuiltInAlert.map(rule)),
            "permissions": .array(AccessAction.allCases.map(permission)),
            "roles": .array(Role.allCases.map(role)),
            "commands": .array(CommandRule.all.values.sorted { $0.name < $1.name }.map(command)),
            "checks": .array(DoctorCheck.all.map(check)),
            "later_changes": .array(LaterChange.Kind.allCases.map(laterChange)),
            "outcomes": .array(LaterChangeSummary.Outcome.allCases.map(outcome)),
        ]
        print(data.json())
    }

    /// Returns a section and the list sections that follow it in the configuration file.
    private static func sections(_ section: ConfigurationSchema.Section) -> [JSONValue] {
        let settings = section.settings.map {
            setting($0.path, default: $0.show(Configuration()), $0.documentation)
        }
        let lists = ConfigurationSchema.lists.filter { $0.follows == section.name }.map { list in
            let keys = list.keys.indices.map {
                setting(
                    "\(list.name).N.\(list.keys[$0])",
                    default: list.defaultValues[$0],
                    list.keyDocumentation[$0]
                )
            }
            return self.section(list.name, list.documentation, keys)
        }
        return [self.section(section.name, section.documentation, settings)] + lists
    }

    private static func section(_ name: String, _ text: String, _ keys: [JSONValue]) -> JSONValue {
        ["name": .string(name), "text": .string(text), "settings": .array(keys)]
    }

    private static func setting(_ name: String, default value: String, _ text: String) -> JSONValue
    {
        ["name": .string(name), "default": .string(value), "text": .string(text)]
    }

    private static func error(_ entry: ErrorCatalogue.Entry) -> JSONValue {
        [
            "name": .string(entry.code.rawValue), "title": .string(entry.title),
            "meaning": .string(entry.meaning), "remedy": .string(entry.remedy),
            "exit_status": entry.exitStatus.map { .string(String($0)) } ?? .null,
        ]
    }

    private static func metric(_ metric: MetricName) -> JSONValue {
        [
            "name": .string(metric.name), "type": .string(metric.kind.rawValue),
            "labels": strings(metric.labels), "text": .string(metric.help),
        ]
    }

    private static func alert(_ kind: AlertKind) -> JSONValue {
        let alert = kind.definition
        return [
            "name": .string(kind.rawValue), "severity": .string(alert.severity.rawValue),
            "source": .string(alert.source.rawValue), "target": .string(alert.target.rawValue),
            "minutes": .integer(Int64(alert.holdMinutes)), "condition": .string(alert.condition),
            "remedy": .string(alert.remedy), "rules": .array(alert.rules.map(rule)),
        ]
    }

    private static func rule(_ rule: PrometheusRule) -> JSONValue {
        [
            "name": .string(rule.name), "severity": .string(rule.severity.rawValue),
            "group": .string(rule.group.rawValue), "minutes": .integer(Int64(rule.minutes)),
            "expression": .string(rule.expression), "summary": .string(rule.summary),
            "runbook": .string(rule.runbook),
        ]
    }

    private static func check(_ check: DoctorCheck) -> JSONValue {
        [
            "name": .string(check.id), "severity": .string(check.severity.rawValue),
            "title": .string(check.title), "fix": .string(check.fix),
        ]
    }

    private static func laterChange(_ kind: LaterChange.Kind) -> JSONValue {
        [
            "name": .string(kind.rawValue), "text": .string(kind.summary),
            "outcome": .string(kind.outcome.rawValue), "discardable": .bool(kind.isDiscardable),
        ]
    }

    private static func outcome(_ outcome: LaterChangeSummary.Outcome) -> JSONValue {
        ["name": .string(outcome.rawValue), "text": .string(outcome.summary)]
    }

    private static func permission(_ action: AccessAction) -> JSONValue {
        let grant: JSONValue =
            switch action.grant {
            case .everyone: .string("any client")
            case .accounts: .string("any signed-in user")
            case .roles(let roles): strings(roles.map(\.name))
            }
        return [
            "name": .string(action.rawValue), "text": .string(action.summary), "grant": grant,
            "needs_approval": .bool(action.requiresApproval),
        ]
    }

    private static func command(_ rule: CommandRule) -> JSONValue {
        [
            "name": .string(rule.name), "permission": .string(rule.action.rawValue),
            "flag": rule.variant.map { .string($0.flag) } ?? .null,
            "flag_permission": .string((rule.variant?.action ?? rule.action).rawValue),
        ]
    }

    private static func role(_ role: Role) -> JSONValue {
        [
            "name": .string(role.name), "text": .string(role.summary),
            "privileged": .bool(role.isPrivileged),
            "manages": strings(role.manageableRoles.map(\.name)),
        ]
    }

    private static func strings(_ values: [String]) -> JSONValue {
        .array(values.map(JSONValue.string))
    }
}
