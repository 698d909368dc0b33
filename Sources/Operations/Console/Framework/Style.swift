import WebUI

extension StyleSheet {
    /// The layout and the components of the console. The base style sheet defines the colours.
    static let console = StyleSheet(
        [Style.frame, Style.components, Style.charts, Style.guides, Style.narrow].joined(
            separator: "\n"
        )
    )
}

private enum Style {
    static let frame = """
        body{font-size:.875rem}
        .shell{display:grid;grid-template:3.75rem 1fr/14.5rem minmax(0,1fr);min-height:100vh}
        .identity{display:flex;align-items:center;min-width:0;padding:0 1.25rem;background:var(--card);\
        border:solid var(--rule);border-width:0 1px 1px 0}
        .identity a{display:flex;min-width:0;text-decoration:none}
        .identity .brand{font-size:1rem}
        .identity .brand span{max-height:2.4em;overflow:hidden}
        .sidebar{grid-area:2/1;padding:1rem .75rem;background:var(--card);border-right:1px solid var(--rule)}
        .sidebar a,.menu>div a,.menu>div button{display:flex;gap:.75rem;align-items:center;width:100%;\
        margin-bottom:.125rem;padding:.5rem .75rem;font-weight:500;color:var(--ink);text-align:left;\
        text-decoration:none;background:none;border:0;border-radius:.5rem}
        nav.sidebar a.count,.menu nav a.count{justify-content:space-between;padding:.25rem .75rem .25rem 2.75rem;\
        font-weight:400}
        .sidebar .icon{color:var(--soft)}
        .sidebar a:hover,.menu>div a:hover,.menu>div button:hover,.menu summary:hover{background:var(--tint)}
        .sidebar a[aria-current],.menu>div a[aria-current]{font-weight:600;color:var(--info);\
        background:var(--info-bg)}
        .sidebar [aria-current] .icon{color:inherit}
        .top{grid-area:1/2;display:flex;gap:.25rem;align-items:center;padding:0 1.5rem 0 2rem;\
        background:var(--card);border-bottom:1px solid var(--rule)}
        .server{flex:1;margin:0;color:var(--soft)}
        .live{margin-left:1rem;color:var(--good);font-weight:500}
        .live::before{content:"";display:inline-block;width:.5rem;height:.5rem;margin-right:.375rem;\
        background:currentColor;border-radius:50%}
        .shell:has(#offline:not([hidden]),#outage:not([hidden])) .live{display:none}
        .menu{position:relative}
        .menu summary{display:flex;gap:.5rem;align-items:center;padding:.5rem .625rem;font-weight:500;\
        list-style:none;border-radius:.5rem}
        .menu summary::-webkit-details-marker{display:none}
        .menu summary span{max-width:16rem;overflow:hidden;text-overflow:ellipsis;white-space:nowrap}
        .menu>div{position:absolute;z-index:2;right:0;top:calc(100% + .25rem);width:14rem;padding:.375rem;\
        background:var(--card);border:1px solid var(--rule);border-radius:.75rem;\
        box-shadow:0 8px 24px #1018282e;overflow-wrap:anywhere}
        .menu>div p{margin:0 0 .375rem;padding:.375rem .75rem .625rem;border-bottom:1px solid var(--rule)}
        .compact{display:none}
        main{grid-area:2/2;width:100%;max-width:80rem;margin:0 auto;padding:1.75rem 2rem 3rem;\
        overflow-wrap:break-word}
        main:focus{outline:0}
        .skip:not(:focus),.hidden{position:absolute;width:1px;height:1px;overflow:hidden;\
        clip-path:inset(50%);white-space:nowrap}
        .skip:focus{position:absolute;z-index:3;top:.5rem;left:.5rem;padding:.5rem 1rem;background:var(--card)}
        .standalone{padding:6vh 0 0}
        #waiting:not(:last-child){display:none}
        .standalone header{text-align:center}
        .standalone .dialog,#outage .dialog{margin:auto}
        """

    static let components = """
        .icon{flex:none;width:1.25rem;height:1.25rem;fill:none;stroke:currentColor;stroke-width:1.75;\
        stroke-linecap:round;stroke-linejoin:round}
        .hint{margin:.125rem 0 0;color:var(--soft);font-size:.8125rem;font-weight:400}
        .page-header,.card-header,.pager{display:flex;flex-wrap:wrap;gap:.75rem 1rem;align-items:center;\
        justify-content:space-between}
        .page-header{margin-bottom:1.25rem}
        .page-header>div:first-child,.card-header>div:first-child{flex:1 1 14rem;min-width:0}
        .page-header h1,.card-header h2{margin:0}
        .page-header .hint{margin-top:.25rem;font-size:.875rem}
        .back{display:inline-block;margin-bottom:.375rem;font-weight:500;text-decoration:none}
        .back::before{content:"‹ "}
        .card{min-width:0;margin-bottom:1.25rem;padding:1.25rem;background:var(--card);\
        border:1px solid var(--rule);border-radius:.75rem;box-shadow:var(--shadow)}
        .card>:first-child{margin-top:0}
        .card>:last-child{margin-bottom:0}
        .card h2{font-size:1rem}
        .card-header{margin-bottom:1rem}
        .slow{display:contents}
        .columns,.stats{display:grid;gap:1.25rem;margin-bottom:1.25rem}
        .columns{grid-template-columns:repeat(auto-fit,minmax(min(100%,18.5rem),1fr))}
        .columns .card{margin:0}
        .stats{grid-template-columns:repeat(auto-fit,minmax(10rem,1fr))}
        .stat{min-width:0;padding:1rem 1.25rem;background:var(--card);border:1px solid var(--rule);\
        border-radius:.75rem;box-shadow:var(--shadow)}
        .stat .label{margin:0;color:var(--soft);font-weight:500}
        .stat .value{display:flex;gap:.5rem;align-items:center;margin:.25rem 0;font-size:1.375rem;\
        font-weight:600;line-height:1.25;letter-spacing:-.01em}
        .stat .icon{color:var(--tone)}
        .stat.bad .value{color:var(--bad)}
        .buttons{display:flex;flex-wrap:wrap;gap:.5rem}
        .button,button{white-space:nowrap}
        .destructive{background:#b3261e;border-color:#b3261e}
        .submit{margin-top:1.25rem;padding-top:1.25rem;border-top:1px solid var(--rule)}
        .list{width:100%;border-collapse:collapse}
        .list th{padding:.5rem .75rem;font-size:.8125rem;font-weight:600;color:var(--soft);\
        text-align:left;background:var(--tint)}
        .list th:first-child{border-radius:.5rem 0 0 .5rem}
        .list th:last-child{border-radius:0 .5rem .5rem 0}
        .list td{padding:.625rem .75rem;font-variant-numeric:tabular-nums}
        .list tr+tr td{border-top:1px solid var(--rule)}
        .list td>div>a:not(.button){font-weight:500}
        .list td code,.list td a:not(.button),.facts dd,.long,h1{overflow-wrap:anywhere}
        @media(min-width:72rem){.audit th:first-child{width:11.5rem}.audit th:nth-child(4){width:16.5rem}}
        .settings .list td:first-child code{overflow-wrap:break-word}
        .list p{margin:0}
        .row-actions .buttons{flex-wrap:nowrap;justify-content:flex-end}
        .list .button,.items .button,.facts .button,.bulk .button{padding:.25rem .625rem;font-size:.8125rem}
        .field+h2{margin:1.5rem 0 .25rem}
        .cell{overflow-wrap:anywhere}
        .list .cell>a{font-weight:500}
        @media(min-width:72rem){.list .cell{min-width:9.5rem}}
        .selectable{display:flex;gap:.5rem;align-items:center}
        .selectable input{flex:none}
        .bulk .check{padding:0 .75rem .5rem;font-weight:400}
        .bulk>.buttons{position:sticky;bottom:0;padding:.75rem 0;background:var(--card);border-top:1px solid var(--rule)}
        .bulk:not(:has([name=selected]:checked))>.buttons,#health:has(+.slow .notice) .good{display:none}
        .items+.pager{margin-top:1rem}
        .filters .field:has(.check){flex:none;padding-bottom:.5rem}
        .facts{margin:0}
        .facts>div{display:grid;grid-template-columns:minmax(7rem,min(38%,14rem)) minmax(0,1fr);gap:1rem;\
        padding:.5rem 0}
        .facts>div+div{border-top:1px solid var(--rule)}
        .facts dt{color:var(--soft)}
        .facts dd{margin:0}
        .facts .badge,.bulk td:last-child .badge{white-space:normal}
        .badge{font-size:.75rem;padding:.125rem .5rem}
        .badge:has(+.badge){margin:0 .25rem .25rem 0}
        .empty{padding:1.5rem 1rem;text-align:center}
        .empty .icon{width:2.75rem;height:2.75rem;padding:.625rem;color:var(--soft);\
        background:var(--tint);border-radius:50%}
        .empty p{margin:.25rem auto 0;max-width:32rem}
        .notice{display:flex;gap:.75rem;margin:0 0 1.25rem;padding:.875rem 1.25rem;\
        background:var(--tone-bg,var(--tint));border-radius:.75rem;\
        border:1px solid color-mix(in srgb,var(--tone,var(--line)) 30%,transparent)}
        .notice>.icon{margin-top:.0625rem;color:var(--tone,var(--soft))}
        .notice>div{flex:1;min-width:0;overflow-wrap:anywhere}
        .notice p{margin:0}
        .notice p+p{margin-top:.25rem}
        .notice strong{font-size:.9375rem}
        .card .notice{margin:1rem 0}
        .card>.notice:first-child{margin-top:0}
        .command{margin:.5rem 0;padding:.625rem .875rem;white-space:pre-wrap;overflow-wrap:anywhere;\
        background:var(--tint);border:1px solid var(--rule);border-radius:.5rem;\
        -webkit-user-select:all;user-select:all}
        .command span{display:inline-block}
        span[lang] code{padding:.0625rem .25rem;background:var(--tint);border-radius:.25rem;\
        overflow-wrap:anywhere}
        .items{margin:0;padding:0;list-style:none}
        .items>li{display:flex;flex-wrap:wrap;gap:.5rem 1rem;align-items:flex-start;padding:.75rem 0;\
        border-top:1px solid var(--rule)}
        .items>li:last-child{padding-bottom:0}
        .items>li>div:first-child{flex:1 1 15rem;min-width:0;overflow-wrap:anywhere}
        .items .facts>div{padding:.1875rem 0;border:0}
        .items p{margin:0 0 .25rem}
        .items .title{margin-bottom:.25rem;font-weight:600}
        .items .badge{margin-right:.375rem}
        .more{margin-top:.75rem}
        .more>summary{padding:.25rem 0;font-weight:500;color:var(--link)}
        .tabs{display:flex;flex-wrap:wrap;gap:0 1.5rem;margin-bottom:1.25rem;border-bottom:1px solid var(--rule)}
        .tabs a{margin-bottom:-1px;padding:.5rem 0;font-weight:500;color:var(--soft);\
        text-decoration:none;border-bottom:2px solid transparent}
        .tabs a[aria-current]{font-weight:600;color:var(--link);border-color:var(--link)}
        .pager{margin-top:.5rem;padding-top:1rem;border-top:1px solid var(--rule)}
        .field{margin-top:1rem}
        .field label{margin-top:0}
        .field .hint{margin-top:.375rem}
        .check{margin:0}
        .if-erase,form:has([name=erase]:checked) :is(.summary,.unless-erase){display:none}
        form:has([name=erase]:checked) .if-erase{display:block}
        .buttons+.hint,#copy+.hint{margin-top:.5rem}
        .filters{display:flex;flex-wrap:wrap;gap:.75rem;align-items:flex-end;margin-bottom:1rem}
        .filters .field{flex:1 1 9rem;max-width:26rem;margin:0}
        .filters:has([name=sort]){display:grid;grid-template-columns:repeat(auto-fill,minmax(min(12rem,45%),1fr))}
        .filters:has([name=sort]) button{justify-self:start}
        .filters button{min-height:2.375rem}
        .dialog{max-width:42rem}
        .dialog .card{padding:1.5rem}
        .summary{margin:0 0 1rem;font-size:.9375rem;overflow-wrap:anywhere}
        .outage>.icon{width:3rem;height:3rem;margin-bottom:.5rem;padding:.625rem;color:var(--bad);\
        background:var(--bad-bg);border-radius:50%}
        .outage h2{margin-top:1.5rem}
        .outage ol{margin:0;padding-left:1.25rem}
        .outage li p{margin-bottom:0}
        """

    static let charts = """
        .chart{display:grid;grid-template:8.5rem auto/auto minmax(0,1fr);gap:.5rem;padding:.5rem .75rem 0 0;\
        font-size:.75rem;line-height:1rem;color:var(--soft)}
        .chart svg{width:100%;height:100%;overflow:visible}
        .chart path{vector-effect:non-scaling-stroke}
        .values,.times{display:flex;justify-content:space-between}
        .values{flex-direction:column;margin:-.5rem 0;text-align:right}
        .times{grid-column:2;margin:0 -1rem}
        .chart .grid{stroke:var(--rule)}
        .chart .line{fill:none;stroke:var(--series);stroke-width:1.5;stroke-linejoin:round;stroke-linecap:round}
        .chart .dot{stroke-width:6}
        .chart .area{fill:var(--series);opacity:.12}
        .series-0{--series:var(--link)}
        .series-1{--series:var(--warn)}
        .legend{display:flex;flex-wrap:wrap;gap:0 1rem;margin:.5rem 0 0;color:var(--soft);font-size:.8125rem}
        .legend span::before{content:"";display:inline-block;width:1rem;margin-right:.375rem;\
        vertical-align:middle;border-top:2px solid var(--series)}
        .meter{display:block;width:7rem;max-width:100%;height:.375rem;margin:.25rem 0;fill:var(--tone,var(--link));\
        background:var(--rule);border-radius:1rem}
        .scroll{overflow-x:auto}
        .matrix{width:100%;border-spacing:.25rem;text-align:center}
        .matrix th{padding:.375rem;font-size:.8125rem;font-weight:600;color:var(--soft)}
        .matrix tr>:first-child{text-align:left}
        .matrix td{padding:.5rem;white-space:nowrap;color:var(--tone,var(--soft));\
        background:var(--tone-bg,var(--tint));border-radius:.375rem}
        .nodes .list,.settings .list{table-layout:fixed}
        .nodes th:first-child{width:20%}
        .nodes th:nth-child(7){width:13rem}
        .nodes .meter{max-width:calc(100% - 1rem);margin-bottom:.375rem}
        .nodes .row-actions .buttons{flex-wrap:wrap}
        .nodes h3{margin-top:1.25rem}
        .settings th:first-child{width:34%}
        .settings th:nth-child(3){width:7.5rem}
        """

    static let guides = """
        a.help{white-space:nowrap}
        a.help .icon{margin-right:.25rem;vertical-align:-.3125rem}
        .guide{max-width:62rem;margin-top:.5rem;padding:2rem;font-size:.9375rem;line-height:1.6}
        .guide h2{margin:2rem 0 .5rem;font-size:1.25rem}
        .guide h3{margin:1.5rem 0 .5rem;font-size:1rem}
        .guide :is(ul,ol){padding-left:1.5rem}
        .guide :is(code,pre){background:var(--tint)}
        .guide :not(pre)>code{padding:.0625rem .25rem;border-radius:.25rem}
        .guide pre{padding:.625rem .875rem;white-space:pre-wrap;border:1px solid var(--rule);border-radius:.5rem}
        .guide .scroll{margin:1rem 0}
        .guide .list td{font-size:.875rem;vertical-align:top}
        @media(min-width:46rem){.guide .list td code{overflow-wrap:break-word}}
        .guide blockquote{margin:1rem 0;padding-left:1rem;border-left:3px solid var(--line)}
        """

    static let narrow = """
        @media(max-width:60rem){
        .shell{grid-template:3.5rem 1fr/minmax(0,1fr) auto}
        .identity{padding:0 0 0 1rem;border-right:0}
        .top{gap:0;padding:0 .5rem}
        .sidebar,.server{display:none}
        .compact{display:block}
        .menu summary span{position:absolute;width:1px;height:1px;clip-path:inset(50%)}
        .menu summary{padding:.625rem}
        main{grid-area:2/1/3/3;padding:1.25rem 1rem 2rem}
        }
        @media(max-width:46rem){
        h1{font-size:1.375rem}
        .card,.dialog .card{margin-bottom:1rem;padding:1rem}
        .columns{gap:1rem;margin-bottom:1rem}
        .stats{grid-template-columns:1fr 1fr;gap:.75rem;margin-bottom:1rem}
        .stat{padding:.75rem .875rem}
        .stats>.stat:last-child:nth-child(odd){grid-column:1/-1}
        .items>li>div:first-child:has(+.badge){flex-basis:9rem}
        .stat .value{font-size:1.125rem}
        .notice{margin-bottom:1rem;padding:.75rem 1rem}
        .list,.list tbody,.list tr{display:block}
        .list thead{display:none}
        .list tr{padding:.75rem 0;border-top:1px solid var(--rule)}
        .list tr:last-child{padding-bottom:0}
        .list td,.list tr+tr td{display:grid;grid-template-columns:5.5rem minmax(0,1fr);gap:.5rem;\
        padding:.1875rem 0;border:0;overflow-wrap:anywhere}
        .list td::before{content:attr(data-label);color:var(--soft);hyphens:auto}
        .list td:first-child,.list tr+tr td:first-child{display:block;font-weight:600}
        .list td:first-child::before,.list .row-actions::before{content:none}
        .list td.row-actions,.list tr+tr td.row-actions{display:block;padding-top:.5rem}
        .list td:has(>div:empty),.list tr+tr td:has(>div:empty){display:none}
        .row-actions .buttons{flex-wrap:wrap;justify-content:flex-start}
        .list .button,.items .button{padding:.375rem .75rem}
        .button,button{white-space:normal}
        .bulk>.buttons{position:static}
        .tabs{gap:0 .875rem}
        .filters .field{flex-basis:12rem}
        .settings .filters .field{flex-basis:100%;max-width:none}
        }
        """
}
