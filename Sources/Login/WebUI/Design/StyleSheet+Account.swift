extension StyleSheet {
    /// The layout of My account: a top bar, a list of the sections, and one card for each section.
    static let account = StyleSheet(
        """
        header{background:var(--card);border-bottom:1px solid var(--rule)}
        header>div,main{max-width:62rem;margin:auto}
        header>div{display:flex;gap:1rem;align-items:center;\
        justify-content:space-between;padding:.75rem 1.5rem}
        header form{flex:none}
        header form button[class]{margin:0}
        main{display:grid;grid-template-columns:14rem minmax(0,1fr);gap:1.5rem 2rem;\
        align-items:start;padding:2rem 1.5rem 4rem;overflow-wrap:anywhere}
        .title{grid-column:1/-1}
        .title h1,.title p{margin:0}
        .title p{color:var(--soft)}
        nav{position:sticky;top:1.5rem;display:grid;gap:.125rem;margin-left:-.75rem}
        nav a{padding:.4375rem .75rem;font-weight:500;color:var(--ink);text-decoration:none;\
        border-radius:.5rem}
        nav a:hover{color:var(--link);background:var(--info-bg)}
        section{margin-bottom:1.25rem;padding:1.25rem 1.5rem 1.5rem;background:var(--card);\
        border:1px solid var(--rule);border-radius:.75rem;box-shadow:var(--shadow);\
        scroll-margin-top:1.5rem}
        section:target{border-color:var(--link)}
        section+.note,nav+div>p{margin-top:0}
        section>:last-child{margin-bottom:0}
        h2{display:flex;flex-wrap:wrap;gap:.25rem .75rem;align-items:center;scroll-margin-top:3rem}
        *+h2{margin-top:1.5rem}
        h2+p{margin-top:0;color:var(--soft)}
        h3{margin:1.25rem 0 0;padding-top:1.25rem;border-top:1px solid var(--rule)}
        h3+p{margin:.25rem 0 0}
        input{display:block;max-width:24rem}
        label input{display:inline-block}
        button,.button{margin-top:.75rem}
        label~button{margin-top:1rem}
        .actions{display:flex;flex-wrap:wrap;gap:0 .625rem}
        .empty{padding:1rem;text-align:center;color:var(--soft);background:var(--tint);\
        border-radius:.5rem}
        ul{margin:.75rem 0;padding:0;list-style:none;border:1px solid var(--rule);border-radius:.5rem}
        li{display:flex;gap:1rem;align-items:center;justify-content:space-between;padding:.625rem 1rem}
        li+li{border-top:1px solid var(--rule)}
        li div+form{flex:none}
        li button,li .button{margin:0;padding:.25rem .75rem}
        #close{color:var(--bad)}
        @media(max-width:48rem){header>div{padding:.75rem 1rem}\
        header button{max-width:9rem;padding:.375rem .5rem;font-size:.8125rem}\
        main{grid-template-columns:minmax(0,1fr);gap:1rem;padding:1.25rem 1rem 3rem}\
        nav{position:static;display:flex;flex-wrap:wrap;gap:.375rem;margin:0}\
        nav a{padding:.25rem .75rem;font-size:.875rem;background:var(--card);\
        border:1px solid var(--rule);border-radius:1rem}section{padding:1rem 1rem 1.25rem}}
        """
    )
}
