/// The part of the console's script that converts between UTC and the browser's time zone.
///
/// The server writes UTC. Many times are part of a translated sentence or of a command's message,
/// so the script recognises them in the text. It leaves commands and form labels unchanged, because
/// the user copies those. Each time gets the offset that applied at that instant.
enum TimeZoneScript {
    static let text = #"""
        const dateFormat = document.querySelector('.shell')?.dataset.date ?? '1-2-3';
        const pad = number => String(number).padStart(2, '0');
        const clock = time => `${pad(time.getHours())}:${pad(time.getMinutes())}`;
        const timePatterns = [dateFormat, '1-2-3'].map(format => new RegExp('(?<![\\w/@-])'
          + format.replace(/./g, c => ({1: '(?<y>\\d{4})', 2: '(?<m>\\d\\d)', 3: '(?<d>\\d\\d)'})[c] ?? `[${c}]`)
          + '[ T](?<hm>\\d\\d:\\d\\d)(?<s>:\\d\\d)?(?: UTC|Z)(?![\\w/+-])', 'g'));
        function localTime(text, ...match) {
          const {y, m, d, hm, s = ''} = match.at(-1), time = new Date(`${y}-${m}-${d}T${hm}${s}Z`);
          const offset = -time.getTimezoneOffset(), minutes = Math.abs(offset);
          if (!offset) return text;
          const date = [time.getFullYear(), time.getMonth() + 1, time.getDate()];
          return `${dateFormat.replace(/[123]/g, n => pad(date[n - 1]))} ${clock(time)}${s} `
            + `UTC${offset < 0 ? '-' : '+'}${pad(Math.floor(minutes / 60))}:${pad(minutes % 60)}`;
        }
        function localizeTimes(page) {
          const texts = page.createTreeWalker(page.body, NodeFilter.SHOW_TEXT);
          for (let node; node = texts.nextNode();)
            if (!node.parentElement.closest('code,pre,label,script,style'))
              for (const pattern of timePatterns) node.data = node.data.replace(pattern, localTime);
          for (const label of page.querySelectorAll('[data-clock]')) label.textContent = clock(new Date(+label.dataset.clock));
        }
        localizeTimes(document);
        addEventListener('formdata', ({target, formData}) => {
          for (const {name, value} of target.querySelectorAll('[type=date]')) {
            const midnight = new Date(value + 'T00:00').toJSON();
            if (midnight) formData.set(name + '_utc', midnight);
          }
        });
        """#
}
