/// The console's only script. All pages and forms also work without it.
///
/// The script polls the server. On a live page, it changes only the nodes that differ, which keeps
/// the focus and the selection. On every page, it shows an outage and notices the end of the session.
enum LiveScript {
    static let text = """
        \(TimeZoneScript.text)
        const $ = id => document.getElementById(id), shell = document.querySelector('.shell');
        $('waiting')?.remove();
        const isLive = shell && 'live' in shell.dataset;
        function patch(old, fresh, keepsSlow) {
          if (old.nodeName !== fresh.nodeName || old.id !== fresh.id) return old.replaceWith(fresh);
          if (old.nodeType !== 1) { if (old.data !== fresh.data) old.data = fresh.data; return; }
          if (keepsSlow && old.classList.contains('slow')) return;
          for (const name of new Set([...old.getAttributeNames(), ...fresh.getAttributeNames()])) {
            const value = fresh.getAttribute(name);
            if (name === 'open' || value === old.getAttribute(name)) continue;
            if (value === null) old.removeAttribute(name); else old.setAttribute(name, value);
          }
          const before = [...old.childNodes], after = [...fresh.childNodes];
          after.forEach((node, i) => before[i] ? patch(before[i], node, keepsSlow) : old.append(node));
          before.slice(after.length).forEach(node => node.remove());
        }
        let failures = 0;
        async function update(kind) {
          const response = await fetch(shell ? shell.dataset.poll : location.href, {
            headers: {'X-Console-Update': kind}, signal: AbortSignal.timeout(15000)});
          if (response.status === 401 || !shell && response.ok) return location.replace(location.pathname + location.search);
          const page = new DOMParser().parseFromString((await response.text()).replace(/<style>[^]*?<\\/style>/g, ''), 'text/html');
          localizeTimes(page);
          if (!shell) return page.querySelector('main') && patch(document.querySelector('main'), page.querySelector('main'));
          const reason = page.getElementById('reason');
          if (!reason && !response.ok) throw response.status;
          if (reason && !$('reason')) $('outage').append(reason);
          if (!reason) $('outage').replaceChildren();
          $('outage').hidden = !reason;
          $('content').hidden = !!reason;
          if (!isLive || reason) return;
          if (kind === 'quick') patch($('content'), page.getElementById('content'), true);
          else for (const part of page.querySelectorAll('.slow')) if ($(part.id)) patch($(part.id), part);
        }
        function poll(kind, pause) {
          setTimeout(async () => {
            if (!document.hidden) {
              failures = await update(kind).then(() => 0, () => failures + 1);
              if (shell) $('offline').hidden = failures < 2;
            }
            poll(kind, pause);
          }, pause);
        }
        poll('quick', isLive ? 1000 : 3000);
        if (isLive && document.querySelector('.slow')) poll('full', 30000);
        if ($('copy') && navigator.clipboard) {
          $('copy').hidden = false;
          $('copy').onclick = () => navigator.clipboard.writeText($('secret').textContent).then(
            () => $('copy').textContent = $('copy').dataset.done, () => getSelection().selectAllChildren($('secret')));
        }
        if ($('select-all')) {
          $('select-all').closest('div').hidden = false;
          $('select-all').onchange = event => document.getElementsByName('selected').forEach(
            box => box.checked = event.target.checked);
        }
        // Reloading a result page must not repeat the action.
        if ($('done')) history.replaceState(null, '', $('done').href);
        for (const type of ['click', 'keydown']) addEventListener(type, event => {
          for (const menu of document.querySelectorAll('.menu[open]'))
            if (type === 'click' ? !menu.contains(event.target) : event.key === 'Escape') menu.open = false;
        });
        """
}
