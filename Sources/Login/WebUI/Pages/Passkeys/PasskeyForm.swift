import Credentials
import Localization
import MatrixModel

/// A form that submits a WebAuthn response. WebAuthn requires JavaScript, so the form stays hidden
/// unless its script runs. The rest of the page works without JavaScript.
struct PasskeyForm: Sendable {
    /// The WebAuthn creation or request options for the browser.
    let options: JSONValue
    let problem: String
    let language: PageLanguage

    /// Renders the form.
    ///
    /// - Parameter page: The URL to which the form is submitted.
    /// - Parameter fields: Additional visible or hidden fields.
    func html(_ button: String, to page: String, _ fields: HTML) -> HTML {
        """
        <form method="post" action="\(page)" data-wish="\(String(decoding: options.serialized(), as: UTF8.self))" hidden>
        <p role="alert" hidden>\(problem)</p>
        \(fields)
        <input type="hidden" name="passkey">
        <button>\(button)</button>
        </form>
        <noscript><p class="small">\(language.t("To use a passkey, enable JavaScript in your browser."))</p></noscript>
        """
    }

    /// Returns the field for the name that distinguishes a new passkey from the others.
    static func nameField(in language: PageLanguage) -> HTML {
        """
        <label for="name">\(language.t("Passkey name (for example, “My phone”)"))</label>
        <input id="name" name="name" maxlength="100" autocomplete="off" required>
        """
    }

    /// The script that calls WebAuthn when the form is submitted and sends the response as base64
    /// parts separated by dots (see `Passkeys`). Every page with such a form must include it.
    static let script = """
        const bytes=text=>Uint8Array.from(atob(text.replace(/-/g,'+').replace(/_/g,'/')),each=>each.charCodeAt(0));\
        const text=part=>btoa(String.fromCharCode(...new Uint8Array(part)))\
        .replace(/\\+/g,'-').replace(/\\//g,'_').replace(/=/g,'');\
        for(const form of document.querySelectorAll('form[data-wish]')){\
        const problem=form.querySelector('[role=alert]');\
        let isAsking=false;\
        form.hidden=false;\
        form.addEventListener('submit',async event=>{\
        event.preventDefault();\
        if(isAsking)return;\
        isAsking=true;\
        problem.hidden=true;\
        try{\
        const wish=JSON.parse(form.dataset.wish);\
        wish.challenge=bytes(wish.challenge);\
        if(wish.user)wish.user.id=bytes(wish.user.id);\
        for(const known of wish.excludeCredentials||wish.allowCredentials)known.id=bytes(known.id);\
        const passkey=await navigator.credentials[wish.user?'create':'get']({publicKey:wish});\
        const said=passkey.response;\
        form.elements.passkey.value=(wish.user?[said.clientDataJSON,said.getAuthenticatorData()]:\
        [passkey.rawId,said.clientDataJSON,said.authenticatorData,said.signature]).map(text).join('.');\
        form.submit()\
        }catch{problem.hidden=false}\
        isAsking=false\
        })}
        """
}
