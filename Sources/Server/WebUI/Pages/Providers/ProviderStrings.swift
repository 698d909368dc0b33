import Accounts

/// The localised strings about external identities in one language. `%` is the provider's title.
struct ProviderStrings: Sendable {
    let logIn: String
    let unavailable: String
    let refused: String
    let declined: String
    let taken: String
    let unknown: String
    let linked: String
    let otherWay: String
    let toAccount: String
    let linkedAccounts: String
    let why: String
    let replacesPassword: String
    let enforced: String
    let linkedTo: String
    let link: String
    let unlink: String
    let unlinked: String
    let passwordFirst: String

    static func of(_ language: PageLanguage) -> ProviderStrings {
        switch language {
        case .english: english
        case .german: german
        case .chinese: chinese
        }
    }

    private static let english = ProviderStrings(
        logIn: "Sign in with %",
        unavailable: "% is currently unavailable. Try again later, or sign in another way.",
        refused:
            "The response from % could not be verified. Try again. If the problem persists, contact your administrator.",
        declined: "Sign-in with % was cancelled or denied.",
        taken:
            "An account with your username already exists. If it is yours, sign in with its password and link % in “My account”. Your administrator can also link the accounts.",
        unknown:
            "Your % account is not linked to an account on this server. If you have an account here, sign in with its password and add the link in “My account”. Otherwise, ask your administrator for an account.",
        linked: "This % account is already linked to another account on this server.",
        otherWay: "Sign in another way",
        toAccount: "Back to My account",
        linkedAccounts: "Linked accounts",
        why: "Link an external account to sign in with single sign-on (SSO).",
        replacesPassword:
            "A linked account replaces your password for this server, and only your administrator can remove the link.",
        enforced:
            "Your account uses single sign-on. You cannot set a password here or remove the link.",
        linkedTo: "Linked to %",
        link: "Link %",
        unlink: "Unlink %",
        unlinked: "The external account has been unlinked. You can no longer use it to sign in.",
        passwordFirst:
            "Set a password first. This linked account is currently your only way to sign in."
    )

    private static let german = ProviderStrings(
        logIn: "Mit % anmelden",
        unavailable:
            "% ist zurzeit nicht erreichbar. Versuchen Sie es später erneut oder wählen Sie eine andere Anmeldemethode.",
        refused:
            "Die Antwort von % konnte nicht überprüft werden. Versuchen Sie es erneut. Wenn das Problem weiterhin besteht, wenden Sie sich an Ihren Administrator.",
        declined: "Die Anmeldung mit % wurde abgebrochen oder abgelehnt.",
        taken:
            "Ein Konto mit Ihrem Benutzernamen existiert bereits. Wenn es Ihnen gehört, melden Sie sich mit dem Passwort an und verknüpfen Sie % unter „Mein Konto“. Auch Ihr Administrator kann die Konten verknüpfen.",
        unknown:
            "Ihr Konto bei % ist mit keinem Konto auf diesem Server verknüpft. Wenn Sie hier ein Konto haben, melden Sie sich mit dem Passwort an und verknüpfen Sie die Konten unter „Mein Konto“. Andernfalls wenden Sie sich an Ihren Administrator.",
        linked:
            "Dieses Konto bei % ist bereits mit einem anderen Konto auf diesem Server verknüpft.",
        otherWay: "Andere Anmeldemethode wählen",
        toAccount: "Zurück zu „Mein Konto“",
        linkedAccounts: "Verknüpfte Konten",
        why: "Verknüpfen Sie ein externes Konto, um sich per Single Sign-on (SSO) anzumelden.",
        replacesPassword:
            "Ein verknüpftes Konto ersetzt Ihr Passwort für diesen Server. Nur Ihr Administrator kann die Verknüpfung aufheben.",
        enforced:
            "Ihr Konto verwendet Single Sign-on. Sie können hier weder ein Passwort festlegen noch die Verknüpfung aufheben.",
        linkedTo: "Verknüpft mit %",
        link: "% verknüpfen",
        unlink: "Verknüpfung mit % aufheben",
        unlinked:
            "Die Verknüpfung wurde aufgehoben. Sie können sich mit dem externen Konto nicht mehr anmelden.",
        passwordFirst:
            "Legen Sie zuerst ein Passwort fest. Das verknüpfte Konto ist derzeit Ihre einzige Anmeldemethode."
    )

    private static let chinese = ProviderStrings(
        logIn: "使用 % 登录",
        unavailable: "% 暂时不可用。请稍后重试，或使用其他方式登录。",
        refused: "无法验证 % 的响应，请重试。如果问题仍然存在，请联系管理员。",
        declined: "通过 % 登录的请求已取消或被拒绝。",
        taken: "已存在同名账户。如果该账户属于您，请使用密码登录，然后在“我的账户”中关联 %。您也可以请管理员关联。",
        unknown: "您的 % 账户尚未关联此服务器上的账户。如果您已有账户，请使用密码登录，然后在“我的账户”中关联；否则请联系管理员开通账户。",
        linked: "此 % 账户已关联此服务器上的其他账户。",
        otherWay: "使用其他方式登录",
        toAccount: "返回“我的账户”",
        linkedAccounts: "关联账户",
        why: "关联外部账户后，即可使用单点登录（SSO）。",
        replacesPassword: "关联账户将取代您在此服务器上的密码，且只有管理员可以取消关联。",
        enforced: "您的账户使用单点登录，无法在此设置密码或取消关联。",
        linkedTo: "已关联 %",
        link: "关联 %",
        unlink: "取消关联 %",
        unlinked: "已取消关联，您无法再使用该外部账户登录。",
        passwordFirst: "请先设置密码。此关联账户是您目前唯一的登录方式。"
    )
}
