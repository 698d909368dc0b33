import AdminProtocol
import Localization
import Primitives
import WebUI

/// The actions that a list offers for its selected rows.
///
/// A bulk action runs the ordinary action once for each row, so each row is authorized, approved
/// and audited separately.
struct BulkActions: Sendable {
    static let users = BulkActions(
        list: "users",
        parameters: ["name", "users"],
        actions: [
            .addGroupMembers, .changeKind, .unlockUser, .unsuspendUser, .lockUser, .suspendUser,
            .endSessions,
            .deactivateUser,
        ]
    )
    static let rooms = BulkActions(
        list: "rooms",
        parameters: ["room"],
        actions: [.archiveRoom, .unarchiveRoom, .placeHold, .liftHold]
    )

    /// The path of the list's page.
    let list: String
    /// The parameters from which the actions read their object.
    let parameters: [String]
    let actions: [ConsoleAction]

    /// Returns the bulk version of the requested action, or nil if the request is not for one.
    static func action(for context: ConsoleContext) -> ConsoleAction? {
        guard let bulk = [users, rooms].first(where: { $0.list == context["bulk"] }),
            let single = bulk.actions.first(where: { $0.path == context.path })
        else { return nil }
        var action = single
        action.back = { $0.url(bulk.list) }
        action.form = { try bulk.form(of: single, $0) }
        action.perform = { try bulk.perform(single, $0) }
        return action
    }

    // MARK: Selection

    /// Returns the first cell of a row, with a checkbox if the role permits any action.
    func cell(_ content: HTML, id: String, label: String, _ c: ConsoleContext) -> HTML {
        guard actions.contains(where: { c.can($0.rule.action) }) else { return content }
        return """
            <div class="selectable"><input type="checkbox" name="selected" value="\(id)" \
            aria-label="\(c.t("Select \(label)"))">\(content)</div>
            """
    }

    /// Encloses a table in a form whose buttons open the confirmation pages.
    func enclosing(_ table: HTML, _ c: ConsoleContext) -> HTML {
        let buttons = actions.filter { c.can($0.rule.action) }.map { action -> HTML in
            """
            <button class="button \(action.isDestructive ? "grave" : "quiet")" \
            formaction="\(c.url(action.path))">\(action.title[c.language])</button>
            """
        }
        guard !buttons.isEmpty else { return table }
        return """
            <form class="bulk"><input type="hidden" name="bulk" value="\(list)">\
            <div hidden><label class="check"><input type="checkbox" id="select-all">\
            \(c.t("Select all on this page"))</label></div>\(table)\(c.buttons(buttons))</form>
            """
    }

    /// Returns each selected object with the request that the ordinary action would receive.
    private func selection(_ c: ConsoleContext) throws -> [(id: String, context: ConsoleContext)] {
        let ids = c.query.filter { $0.name == "selected" }.map(\.value)
        guard !ids.isEmpty, ids.count <= ConsoleContext.rowsPerPage else {
            let most = c.number(ConsoleContext.rowsPerPage)
            throw AdminFailure.badArgument(c.t("Select between 1 and \(most) rows."))
        }
        return ids.map { id in
            var single = c
            single.query = parameters.map { (name: $0, value: id) } + [(name: "bulk", value: list)]
            single.form = c.form?.filter { !parameters.contains($0.name) }
            return (id, single)
        }
    }

    // MARK: Confirmation and result

    private func form(of action: ConsoleAction, _ c: ConsoleContext) throws -> ActionForm {
        let selected = try selection(c)
        // Each form costs an audited read, so one form represents all of them.
        var first: ActionForm?
        for row in selected.dropLast() where first == nil { first = try? action.form(row.context) }
        let example = try first ?? action.form(selected[selected.count - 1].context)
        let links = HTML(
            joining: selected.map(\.id).map(linker(selected.map(\.id), c)),
            separator: ""
        )
        return ActionForm(
            summary: c.t("The action runs for each selected row. For example: \(example.summary)"),
            details: c.facts([(c.t("Selected: \(c.number(selected.count))"), links)]),
            fields: example.fields,
            typedConfirmation: example.typedConfirmation.map { _ in "\(selected.count)" },
            buttonLabel: example.buttonLabel
        )
    }

    private func linker(_ ids: [String], _ c: ConsoleContext) -> (String) -> HTML {
        list == Self.rooms.list ? c.roomNames(ids) : { c.titled(c.userLink($0)) }
    }

    private func perform(_ action: ConsoleAction, _ c: ConsoleContext) throws -> ActionResult {
        let selected = try selection(c)
        let link = linker(selected.map(\.id), c)
        var (rows, completed): ([[HTML]], Int) = ([], 0)
        for (id, single) in selected {
            let outcome: HTML
            do {
                if case .done(let text, let details) = try action.perform(single) {
                    completed += 1
                    outcome = "\(text)\(details)"
                } else {
                    outcome = c.badge(c.t("Waiting for approval"), .warning)
                }
            } catch let failure as AdminFailure where failure.errorCode != .clusterQuorum {
                outcome = "\(c.badge(c.t("Failed"), .bad)) \(c.message(failure.message))"
            }
            rows.append([link(id), outcome])
        }
        let summary = c.notice(
            completed == rows.count ? .good : .warning,
            c.t("Completed: \(completed) of \(rows.count)")
        )
        return .outcomes("\(summary)\(c.table([c.t("Applies to"), c.t("Result")], rows))")
    }
}
