import AdminProtocol
import Homeserver
import Localization
import MatrixModel
import Platform
import Primitives
import WebUI

/// The readable form of an audit entry. Specs/Formats/Audit.md defines its details.
struct AuditEntryView {
    let c: ConsoleContext
    let entry: AuditEntryResponse
    /// The source of the names of nodes.
    let cluster: ClusterStatusResponse

    /// The details that the list omits from its line of details, mostly because they have a column.
    private static let omittedFromSummary = [
        "actor", "subject", "address", "device", "role", "node", "target_node",
    ]

    private subscript(name: String) -> String? { entry.details[name]?.string }

    /// Whether the entry records a suspected attack, which has no outcome of its own.
    private var isDetection: Bool {
        entry.action == "detection.raise" || entry.action == "detection.omit"
    }

    /// Whether attack detection wrote the entry. Its address is then the suspect's, not the actor's.
    private var isByDetector: Bool { isDetection || entry.action == "detection.respond" }

    var time: HTML {
        guard let time = parseUTC(entry.time) else { return "\(entry.time)" }
        return "\(c.time(Int64(clamping: time.milliseconds), withSeconds: true))"
    }

    var actor: HTML {
        let node = self["node"].map(cluster.name(ofNode:))
        guard !isByDetector, let actor = self["actor"] else {
            // Only a request from the network has an address.
            guard !isByDetector, let address = self["address"] else {
                return c.titled("\(c.t("Server"))", node ?? "")
            }
            return c.titled("\(c.t("Not signed in"))", address)
        }
        guard actor.hasPrefix("unix:") else {
            return c.titled(c.breakable(actor), self["address"] ?? "")
        }
        let place = [c.commandLineLabel, node].compactMap { $0 }.joined(separator: ", ")
        return c.titled("\(String(actor.dropFirst("unix:".count)))", place)
    }

    var subject: HTML {
        let name = self["subject"] ?? self["target_node"].map(cluster.name(ofNode:)) ?? "–"
        return name.hasPrefix("!") ? c.roomLink(name) : c.breakable(name)
    }

    /// The action that an approval request asks for, or the step of a command that writes several
    /// entries.
    var qualifier: String? {
        if entry.action == "approval.request" {
            if let command = self["command"] {
                return c.label(ofAction: String(command.prefix { $0 != " " }))
            }
            return entry.outcome == "succeeded" ? c.t("Erase data") : nil
        }
        if entry.outcome == "started", self["actor"] == nil, self["address"] != nil {
            return c.t("first step")
        }
        guard CommandRule.all[entry.action]?.audit == .write, self["actor"] != nil,
            entry.outcome != "denied"
        else { return nil }
        if entry.outcome == "started" { return c.t("command received") }
        return self["before"] == nil && self["after"] == nil
            ? c.t("command finished")
            : c.t("change saved")
    }

    var outcome: HTML {
        if isDetection { return c.badge(c.t("Recorded")) }
        return switch entry.outcome {
        case "succeeded": c.badge(c.t("Succeeded"), .good)
        case "started": c.badge(c.t("Started", context: "audit entry"))
        case "failed": c.badge(c.t("Failed"), .warning)
        case "denied": c.badge(c.t("Denied"), .bad)
        default: c.badge(entry.outcome)
        }
    }

    /// One short line with the first few details.
    var summary: String {
        let members = (entry.details.members ?? []).filter { member in
            if isByDetector && member.key == "address" { return true }
            // A flag that was not set says nothing about the action.
            return !Self.omittedFromSummary.contains(member.key)
                && !(member.key.hasPrefix("arg_") && member.value.string == "false")
        }
        let line = members.prefix(3).map { "\(label(of: $0.key)): \(value(of: $0))" }
            .joined(separator: " · ")
        guard line.count > 100 else { return line }
        let start = line.prefix(100)
        return start[..<(start.lastIndex(of: " ") ?? start.endIndex)] + " …"
    }

    /// The action's name and all details that have no place in the overview.
    var details: HTML {
        let members = (entry.details.members ?? []).filter {
            $0.key != "actor" && $0.key != "subject"
        }
        let facts = members.map { member -> (String, HTML) in
            (label(of: member.key), "<bdi>\(value(of: member))</bdi>")
        }
        return c.facts([(c.t("Action ID"), c.code(entry.action))] + facts)
    }

    private func value(of member: JSONValue.Member) -> String {
        let text = member.value.string ?? ""
        return switch member.key {
        case "node", "target_node": cluster.name(ofNode: text)
        case "role", "arg_role": Role(name: text).map(c.name(of:)) ?? text
        case "arg_listener": c.traffic(text)
        case "scope": ipRuleScope(text)
        case "arg_edit": ipRuleEdit(text)
        case "arg_survive": failureDomain(text)
        // The value is a JSON array, which a long list splits into several details.
        case _ where member.key.hasPrefix("arg_networks"): networks(text)
        case _ where text == "true": c.t("yes")
        case _ where text == "false": c.t("no")
        default: text
        }
    }

    /// Returns the readable form of a scope such as `role=any listener=admin`.
    private func ipRuleScope(_ scope: String) -> String {
        let parts = scope.split(whereSeparator: { $0 == " " || $0 == "=" }).map { String($0) }
        guard parts.count == 4 else { return scope }
        let role = Role(name: parts[1]).map(c.name(of:)) ?? c.everyone
        return "\(c.traffic(parts[3] == "any" ? nil : parts[3])) (\(role))"
    }

    private func ipRuleEdit(_ edit: String) -> String {
        switch edit {
        case "allow": c.t("Allow networks")
        case "deny": c.t("Deny networks")
        case "remove": c.t("Remove rule")
        case "clear": c.t("Clear rules")
        default: edit
        }
    }

    private func failureDomain(_ goal: String) -> String {
        switch goal {
        case "region":
            c.t("Survive the loss of one region")
        case "zone":
            c.t("Survive the loss of one zone")
        default: goal
        }
    }

    private func networks(_ json: String) -> String {
        let separators: Set<Character> = ["[", "]", "\"", ",", " "]
        let parts = json.split(whereSeparator: { separators.contains($0) })
        return parts.isEmpty ? "–" : parts.joined(separator: ", ")
    }

    private func label(of name: String) -> String {
        switch name {
        case "address": return c.t("IP address")
        case "device", "arg_device": return c.t("Device")
        case "role": return c.t("Acting as")
        case "arg_role": return c.roleLabel
        case "arg_listener": return c.trafficLabel
        case "arg_networks": return c.t("Networks")
        case "scope": return c.t("Applies to", context: "audit entry")
        case "arg_survive": return c.t("Goal")
        case "arg_home_region": return c.t("Home region")
        case "node": return c.t("Handled by node")
        case "target_node": return c.t("Changed node")
        case "before": return c.t("Before")
        case "after": return c.t("After")
        case "change", "arg_edit": return c.t("Change")
        case "method": return c.t("Method")
        case "mfa": return c.t("Two-factor")
        case "reason": return c.t("Reason")
        case "code": return c.t("Error")
        case "count": return c.t("Times")
        case "approver": return c.t("Approved by")
        default:
            let words = (name.hasPrefix("arg_") ? name.dropFirst(4) : name[...])
                .split(separator: "_").joined(separator: " ")
            return words.prefix(1).uppercased() + words.dropFirst()
        }
    }
}
