/// An inline style sheet, with the hash by which the Content Security Policy allows it.
package struct StyleSheet: Sendable {
    let element: HTML
    let hash: String

    /// Hashes the text, so keep the result in a constant.
    package init(_ text: String) {
        element = HTML(stringLiteral: "<style>\(text)</style>")
        hash = Page.hash(of: text)
    }

    /// The design that all pages share: colours, typography, controls and notices.
    ///
    /// In both themes, every text colour has a contrast of at least 4.5:1 (WCAG AA) on `--page`,
    /// `--card`, `--tint` and its own `-bg` colour.
    static let base = StyleSheet(
        """
        :root{color-scheme:light dark;--page:#f4f6f9;--card:#fff;--tint:#eef1f6;--ink:#171c26;\
        --soft:#525c6e;--line:#7c8698;--rule:#dde2ea;--main:#1f5fd0;--link:#1a56bf;--ring:#1f5fd0;\
        --good:#146c3a;--good-bg:#e2f5e9;--warn:#845000;--warn-bg:#fff2d4;--bad:#b3261e;\
        --bad-bg:#fdeae8;--info:#1a56bf;--info-bg:#e7effd;--shadow:0 1px 2px #1018280f}
        @media(prefers-color-scheme:dark){:root{--page:#0f1218;--card:#181c25;--tint:#222835;\
        --ink:#e9ecf2;--soft:#a9b2c3;--line:#778196;--rule:#2e3545;--main:#2c69d6;--link:#93b8fa;\
        --ring:#93b8fa;--good:#72d69b;--good-bg:#133022;--warn:#f3c264;--warn-bg:#382b10;\
        --bad:#ff9f95;--bad-bg:#3e1c1b;--info:#93b8fa;--info-bg:#182946;--shadow:none}}
        *,::before,::after{box-sizing:border-box}
        [hidden]{display:none!important}
        body{margin:0;font:.9375rem/1.5 Inter,system-ui,sans-serif;color:var(--ink);\
        background:var(--page)}
        h1,h2,h3{margin:0 0 .5rem;font-weight:600;line-height:1.3}
        h1{font-size:1.5rem;letter-spacing:-.01em}
        h2{font-size:1.0625rem}
        h3{font-size:.9375rem}
        p{margin:.75rem 0}
        a{color:var(--link);text-underline-offset:.15em}
        strong{font-weight:600}
        code,pre{font-family:ui-monospace,SFMono-Regular,Menlo,Consolas,monospace;font-size:.9em}
        form{margin:0}
        summary{cursor:pointer}
        label{display:block;margin:1rem 0 .375rem;font-weight:500}
        input,select,textarea{width:100%;min-height:2.375rem;padding:.375rem .75rem;font:inherit;\
        color:inherit;background:var(--card);border:1px solid var(--line);border-radius:.5rem}
        ::placeholder{color:var(--soft);opacity:1}
        input[type=checkbox],input[type=radio]{width:1rem;height:1rem;min-height:0;\
        margin:0 .375rem 0 0;vertical-align:-.1875rem;accent-color:var(--main)}
        label:has(input){font-weight:400}
        label:has(>input+span){display:flex;gap:.25rem;align-items:baseline}
        label>input{flex:none}
        [aria-invalid=true]{border-color:var(--bad)}
        button,.button{display:inline-block;padding:.4375rem .875rem;font:inherit;font-weight:600;\
        text-align:center;text-decoration:none;color:#fff;background:var(--main);\
        border:1px solid var(--main);border-radius:.5rem;cursor:pointer}
        button:hover,.button:hover{filter:brightness(.94)}
        .quiet{color:var(--ink);background:var(--card);border-color:var(--line);font-weight:500}
        .grave{color:var(--bad);background:var(--card);border-color:var(--bad);font-weight:500}
        :focus-visible{outline:2px solid var(--ring);outline-offset:2px}
        .small{color:var(--soft);font-size:.875rem}
        .note,[role=alert]{margin:1rem 0;padding:.75rem 1rem;background:var(--tone-bg,var(--info-bg));\
        border-left:.25rem solid var(--tone,var(--info));border-radius:.5rem}
        .good{--tone:var(--good);--tone-bg:var(--good-bg)}
        .warn{--tone:var(--warn);--tone-bg:var(--warn-bg)}
        .bad,[role=alert]{--tone:var(--bad);--tone-bg:var(--bad-bg)}
        .info{--tone:var(--info);--tone-bg:var(--info-bg)}
        .badge{display:inline-block;padding:.0625rem .5rem;font-size:.8125rem;font-weight:600;\
        white-space:nowrap;color:var(--tone,var(--soft));background:var(--tone-bg,var(--tint));\
        border-radius:1rem}
        .brand{display:inline-flex;gap:.625rem;align-items:center;min-width:0;font-size:1.0625rem;\
        font-weight:600;line-height:1.2;color:var(--ink);overflow-wrap:anywhere}
        .brand img{flex:none;height:2rem;max-width:7rem;object-fit:contain;background:#fff;\
        border-radius:.5rem}
        """
    )

    /// The layout of a page that consists of one card, such as the login page.
    static let form = StyleSheet(
        """
        body{padding:7vh 1rem 2rem;font-size:1rem}
        header{margin-bottom:1.5rem;text-align:center}
        header .brand{gap:.75rem;font-size:1.25rem;text-align:left}
        header .brand img{height:2.5rem;max-width:9rem}
        main{max-width:28rem;margin:auto;padding:2rem;background:var(--card);\
        border:1px solid var(--rule);border-radius:.875rem;box-shadow:var(--shadow);\
        overflow-wrap:anywhere}
        main>:last-child{margin-bottom:0}
        @media(max-width:31rem){body{padding:1.5rem .75rem}main{padding:1.5rem 1.25rem}}
        h1{font-size:1.375rem}
        h2{margin-top:1.5rem;padding-top:1.5rem;border-top:1px solid var(--rule)}
        input{min-height:2.75rem}
        button,.button{display:block;width:100%;margin-top:1.25rem;padding:.5625rem}
        button+button,.button+.button{margin-top:.625rem}
        ul{margin:.5rem 0;padding:0;list-style:none}
        ul>li{display:flex;flex-wrap:wrap;gap:.25rem 1rem;align-items:center;\
        justify-content:space-between;padding:.625rem 0}
        ul>li+li{border-top:1px solid var(--rule)}
        li button{width:auto;margin:0;padding:.3125rem .75rem}
        ol{margin:.5rem 0;padding-left:1.5rem}
        ol>li{padding:.25rem 0}
        .address{padding:.625rem;text-align:center;font-weight:600;background:var(--tint);\
        border-radius:.5rem;user-select:all}
        footer{margin-top:1.5rem;padding-top:.5rem;border-top:1px solid var(--rule)}
        footer>:last-child{margin-bottom:0}
        body>footer{display:flex;flex-wrap:wrap;gap:.5rem 1.5rem;justify-content:center;\
        margin-top:.75rem;border:0;overflow-wrap:anywhere}
        body>footer p{margin:0}
        summary{margin-top:1rem}
        code{font-size:1rem}
        pre{padding:.75rem;background:var(--tint);border-radius:.5rem;white-space:break-spaces;\
        overflow-wrap:anywhere}
        svg{display:block;width:13rem;max-width:100%;margin:1rem auto;border-radius:.5rem}
        """
    )
}
