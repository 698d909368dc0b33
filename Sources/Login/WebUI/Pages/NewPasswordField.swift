import Accounts
import Configuration
import GatewayCore
import Localization

extension AccountCall {
    /// Returns the field `password` with the rule for new passwords. Its page needs
    /// `Page.showPasswordScript`.
    func newPasswordField(in language: PageLanguage, hasFocus: Bool = true) -> HTML {
        """
        <label for="password">\(language.t("New password"))</label>
        <input id="password" name="password" type="password" autocomplete="new-password" required \
        autocapitalize="none" spellcheck="false" aria-describedby="rule"\(hasFocus ? " autofocus" : "")>
        <label hidden><input type="checkbox" id="show-password"> \(language.t("Show password"))</label>
        <p class="small" id="rule">\(language.t("Use at least \(settings.passwords.charactersMin) characters. Common passwords are not accepted."))</p>
        """
    }
}

extension Page {
    /// Enables "Show password". The password is hidden again on submission, so that the browser does
    /// not remember it as ordinary text.
    static let showPasswordScript = """
        {const box=document.getElementById('show-password'),field=document.getElementById('password');
        box.parentNode.hidden=false;
        box.onchange=()=>{field.type=box.checked?'text':'password'};
        field.form.addEventListener('submit',()=>{box.checked=false;field.type='password'})}
        """
}
