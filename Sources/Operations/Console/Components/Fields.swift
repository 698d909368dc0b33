import Localization
import WebUI

/// Form fields. Each field shows the value of the request's parameter with the same name, so a
/// rejected form keeps its input.
extension ConsoleContext {
    /// Returns a text field.
    ///
    /// - Parameter type: The `type` attribute, such as `text`, `number` or `date`.
    func textField(
        _ name: String,
        _ label: String,
        hint note: String = "",
        value: String = "",
        placeholder: String = "",
        type: String = "text",
        isRequired: Bool = false,
        lengthMax: Int = 1_000
    ) -> HTML {
        field(
            name,
            label,
            note,
            """
            <input id="field-\(name)" name="\(name)" type="\(type)" value="\(self[name] ?? value)" \
            placeholder="\(placeholder)" maxlength="\(String(lengthMax))" autocomplete="off" spellcheck="false" \
            autocapitalize="none"\(isRequired ? " required" : "")\(describedBy(name, note))>
            """
        )
    }

    /// Returns the value of a date field as the viewer's midnight, which `TimeZoneScript` submits.
    /// Without the script, it returns the date, which commands interpret in UTC.
    func startOfDay(_ name: String) -> String? { self[name + "_utc"] ?? self[name] }

    func selectField(
        _ name: String,
        _ label: String,
        _ options: [(value: String, label: String)],
        selected: String = "",
        hint note: String = ""
    ) -> HTML {
        let current = self[name] ?? selected
        let items = options.map { option -> HTML in
            let mark = option.value == current ? " selected" : ""
            return "<option value=\"\(option.value)\"\(mark)>\(option.label)</option>"
        }
        return field(
            name,
            label,
            note,
            """
            <select id="field-\(name)" name="\(name)"\(describedBy(name, note))>\
            \(HTML(joining: items))</select>
            """
        )
    }

    /// Returns a field for a file. The form must set `uploadsFile`.
    func fileField(_ name: String, _ label: String, accept: String) -> HTML {
        let input: HTML =
            "<input id=\"field-\(name)\" name=\"\(name)\" type=\"file\" accept=\"\(accept)\" required>"
        return field(name, label, "", input)
    }

    /// Returns a checkbox. Read its state with `isChecked`.
    func checkbox(_ name: String, _ label: String, hint note: String = "") -> HTML {
        """
        <div class="field"><label class="check"><input type="checkbox" name="\(name)" value="yes"\
        \(isChecked(name) ? " checked" : "")>\(label)</label>\(hint(note))</div>
        """
    }

    /// Returns a form that reloads this page with the values of its fields as parameters.
    func filterForm(_ fields: [HTML], button: String? = nil) -> HTML {
        """
        <form class="filters" role="search" action="\(url(path))">\(HTML(joining: fields))\
        <button class="button quiet">\(button ?? t("Search"))</button></form>
        """
    }

    private func field(_ name: String, _ label: String, _ note: String, _ control: HTML) -> HTML {
        let help: HTML = note.isEmpty ? "" : "<p class=\"hint\" id=\"hint-\(name)\">\(note)</p>"
        return
            "<div class=\"field\"><label for=\"field-\(name)\">\(label)</label>\(control)\(help)</div>"
    }

    private func describedBy(_ name: String, _ note: String) -> HTML {
        note.isEmpty ? "" : " aria-describedby=\"hint-\(name)\""
    }
}
