import Identity
import MatrixModel

/// A form that a passkey fills in. Browsers let only a script ask one, so it stays hidden where none runs; whatever
/// else stands on the page works without.
struct PasskeyForm: Sendable {
    /// What the browser is to do.
    let wish: JSONValue
    let problem: String
    let words: PasskeyWords

    /// - Parameters:
    ///   - fields: what else is filled in, or carried along.
    ///   - page: where it is sent.
    func html(_ button: String, to page: String, _ fields: HTML) -> HTML {
        """
        <form method="post" action="\(page)" data-wish="\(String(decoding: wish.serialized(), as: UTF8.self))" hidden>
        <p class="note" role="alert" hidden>\(problem)</p>
        \(fields)
        <input type="hidden" name="passkey">
        <button>\(button)</button>
        </form>
        <noscript><p class="small">\(words.needsScript)</p></noscript>
        """
    }

    /// A new one is told apart from others by it.
    static func nameField(_ words: PasskeyWords) -> HTML {
        """
        <label for="name">\(words.name)</label>
        <input id="name" name="name" maxlength="100" autocomplete="off" required>
        """
    }

    /// Asks a passkey when somebody sends the form, and sends it with the answer: its parts in base64, with dots between
    /// them (`Passkeys`). A page that has such a form names it.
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
