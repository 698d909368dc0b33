import Testing
import UnicodeText

// Each row has the form `query | hits | misses`, and semicolons separate the texts. The rows follow
// from the spelling rules in the comments. Do not adapt a row to the implementation.

private let messageTables = [
    // English inflects with -s, -ed and -ing, which can double a consonant, drop e or turn y into i.
    """
    commit | two commits; Committed | command; comment; comma; add a comma to the list
    server | servers; the webserver | service; serve; observer
    token | tokens | Tokyo
    Peter | Peter's desk | petition; pets
    date | dates; dating | database; data; the data is lost
    order | ordered | ordinary; border
    sales | on sale | salary; salt
    core | cores | correct
    letter | letters | let me know
    container | containers | the file contains it
    policies | our policy | police
    making | make; makes | makeup
    important | Important! | import; imported
    deployment | deployed | deplore
    integration | integrate | integrity
    event | events | prevent; even
    email | e-mail; E‑Mails | mail; the mail
    e-mail | email; E-Mail | mail to e
    don't | don’t | Don sent a T-shirt
    well | Well done | we'll
    (ready?) | ready | read
    """,
    // The punctuation and the digits of a technical term are part of its name.
    """
    10.0.1.2 | ping 10.0.1.2.; 10.0.1.2:80 | 10.2.0.1; version 2.1.0 ships at 10; 10.0.1.25
    10.0.0.1 | (10.0.0.1) | 10.1.0.7; 110.0.0.1
    1.2.3 | v1.2.3; 1.2.3-rc1 | 3.2.1; 10.1.2.3; 123
    2031-03-04 | 2031-03-04T10:00 | 2031-04-03
    12:30 | at 12:30 | 30:12; 12.30
    4711 | INC4711; #4711 | 47110; 14711; 47-11
    INC4711 | inc4711; INC-4711 | INC4712; 4711 Inc
    db1 | db1.example.org | db10; db2 has 1
    5b4d012 | commit 5b4d0123ab | 5b4d013
    C++ | C++20; in c++. | plan C; C#
    C# | C#, too | C++
    .NET | ASP.NET | net income
    --force | push --force | force it
    max_conn | max_connections | max of conn
    /etc/hosts | cat /etc/hosts | hosts etc.
    anna@example.org | <anna@example.org> | Anna at example.org
    """,
    // German writes ä, ö, ü and ß as ae, oe, ue and ss, and joins nouns. Danish has aa and oe.
    """
    Mueller | Müller; MÜLLER; Mu\u{308}ller | Muller; Miller
    Müller | Mueller; Muller | Maler
    Groesse | Größe | große
    Steuererklärung | Steuererklaerung | Steuer
    poet | poets | pot
    Häuser | Haus | Haustür
    Kinder | das Kind schläft | that is kind
    Rechnungen | Rechnung bezahlt; Stromrechnung | Rechner
    Aarhus | Århus | Arhus
    """,
    // Other Latin alphabets are often typed without accents. French elides articles.
    """
    ecole | l’École | écologie
    oeuvre | œuvre | ouvre
    parler | elle parlait | le parloir
    vérifier | la liste est vérifiée | la vérité
    isik | IŞIK; ışık | ilik
    lodz | Łódź | lody
    duong | Đường | dong
    """,
    // In Russian, stress marks and the dots of ё are optional. Й and Ukrainian ї are letters.
    """
    книга | книги; кни\u{301}гу | княгиня
    елка | Ёлка | белка
    система | пять систем | систола
    мой | Мой дом | мои
    їх | Їх | іх
    """,
    // Greek capitals have no accents, and sigma has a final form.
    """
    οδος | ΟΔΟΣ; οδός; ὁδός | μέθοδος
    Αθήνα | ΑΘΗΝΑ | Αθανασία
    """,
    // Arabic attaches the article, conjunctions and prepositions. Vowel marks, the tatweel, hamza
    // and the dots of final letters are optional.
    """
    عقد | العقد; بالعقد; وعقد; للعقد; عقدها | معقد; عقل
    العقد | عقد; والعقد | العقل
    حق | الحق | حقل; لحق
    احمد | أحمد | حمد; محمد
    اسلام | إسلام | سلام
    مدير | مُدير; مديـــر | مدار
    شكراً | شكرا | سكر
    مدرسة | مَدْرَسَة; مدرسه | مدرس
    مصطفى | مصطفي | مصطلح
    2031 | ٢٠٣١; ۲۰۳۱; २०३१; ๒๐๓๑ | ٢٠١٣
    """,
    // Persian has its own forms of yeh and kaf, four more letters and an optional non-joiner.
    """
    علی | علي | عالی
    کتاب | كتاب; کتاب\u{200C}ها | کباب
    میروم | می\u{200C}روم | میرود
    گل | گُل | کل
    """,
    // Hebrew attaches the article and particles. Points are optional. Five letters have final forms.
    """
    חוזה | החוזה; ובחוזה; כשהחוזה; חוֹזֶה | אחוזה; חזה
    החוזה | חוזה; והחוזה | חוזר
    מסמך | המסמכים | מסמר
    בן | הבן | אבן; לבן
    בית-ספר | בית־ספר | ספר בית
    """,
    // Vowel signs of Indic scripts are mandatory. Hindi can omit the nukta and write ँ as ं.
    """
    किताब | किताबें | कातिब
    कम | कम है | काम; कमी
    जरूरी | ज़रूरी | जरूर
    हां | हाँ | हा
    কাজ | কাজের | কাল
    பல் | பல் வலி | பால்; பல
    """,
    // Armenian and Georgian have capitals. Ethiopic and Tibetan have separators of their own.
    """
    գիրք | ԳԻՐՔԸ | գիր
    წიგნი | ᲬᲘᲒᲜᲘ | წითელი
    ሰላም | ሰላም፡ነው። | ሰላጣ
    བོད་སྐད | བོད་སྐད་ཤེས། | སྐད་བོད
    """,
    // Thai, Lao, Khmer and Burmese have no spaces between words. Tone marks distinguish words.
    """
    ข้าว | กินข้าวแล้ว | ข่าว; ขาว
    ประชุมพรุ่งนี้ | พรุ่งนี้มีประชุม | ประชุมวันนี้
    ລາວ | ຂ້ອຍເວົ້າພາສາລາວ | ລາຍ
    ខ្មែរ | ខ្ញុំនិយាយភាសាខ្មែរ | ខែ
    စာ | မြန်မာစာ | စု
    """,
    // Chinese and Japanese keywords are typed without spaces. Voicing marks distinguish kana.
    """
    数据库备份 | 数据库的备份完成了; 備份數據庫 | 数据库迁移; 数据备份
    "数据库备份" | 数据库备份完成 | 数据库的备份
    上海 | 在上海开会 | 海上
    王小明 | 请王小明来 | 小王明天来
    3月4日 | 于3月4日开会 | 4月3日; 13月4日
    会議資料 | 会議の資料です | 会議室
    サーバー障害 | ｻｰﾊﾞｰの障害 | サーバー移行
    かぎ | カギ | かき
    """,
    // Korean attaches particles, and a final consonant makes another syllable.
    """
    회의 | 회의를; 주간회의 | 의회
    가 | 가요 | 각
    """,
]

private let directoryTable = """
    Mueller | Jörg Müller | Muller
    Jörg Müller | Mueller, Joerg; jorg.muller | Jörg Miller
    Michael | Michaela | Michal
    annemarie | Anne-Marie | Marianne
    Anne-Marie | Anne Marie; Annemarie | Anne
    Семен | Семён | Симон
    ΝΙΚΟΣ | Νίκος | Νίκη
    احمد | أَحْمَد | محمد
    علی | علي; العلي | عادل
    דוד | דָּוִד | דור
    जोया | ज़ोया | जया
    ລາວ | ພາສາລາວ | ລາຍ
    山田太郎 | 山田 太郎 | 山本太郎
    数据库备份 | 数据库的备份 | 数据库
    민수 | 김민수 | 수민
    2031 | ٢٠٣١ | 2013
    1.2.3 | Release 1.2.3 | Release 3.2.1
    """

private func check(_ row: Substring, finds: (_ query: String, _ text: String) -> Bool) throws {
    let columns = row.split(separator: " | ").map(String.init)
    try #require(columns.count == 3)
    for hit in columns[1].split(separator: "; ") {
        #expect(finds(columns[0], String(hit)), "\(columns[0]) must find \(hit)")
    }
    for miss in columns[2].split(separator: "; ") {
        #expect(!finds(columns[0], String(miss)), "\(columns[0]) must not find \(miss)")
    }
}

@Suite struct SpellingTests {
    @Test(
        "A message search finds other spellings of a term and no other words",
        arguments: messageTables.flatMap { $0.split(separator: "\n") }
    )
    func messages(row: Substring) throws {
        try check(row) { term, message in
            let query = MessageQuery(term, languages: ["english", "german", "french", "russian"])
            let text = MessageText(fields: [message])
            guard query.match(text).score != nil else { return false }
            #expect(query.tokens.contains { text.tokens.isSuperset(of: $0) }, "\(message)")
            #expect(!query.highlights(in: [message]).isEmpty, "\(message)")
            return true
        }
    }

    @Test(
        "A directory search finds other spellings of a name and no other names",
        arguments: directoryTable.split(separator: "\n")
    )
    func directory(row: Substring) throws {
        try check(row) { SearchQuery($0).matches(SearchText($1)) }
    }
}
