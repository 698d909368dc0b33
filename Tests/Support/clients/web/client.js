// A minimal web client. Like Element Web, it reads config.json and signs in by OAuth with PKCE.
const redirect_uri = location.origin + "/";

async function json(url, options) {
  const response = await fetch(url, options);
  if (!response.ok) throw new Error(`${url}: ${response.status} ${await response.text()}`);
  return response.json();
}

function show(tag, properties, parent = document.querySelector("main")) {
  return parent.appendChild(Object.assign(document.createElement(tag), properties));
}

async function startLogin(metadata, client_name) {
  const { client_id } = await json(metadata.registration_endpoint, {
    method: "POST",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify({ client_name, client_uri: location.origin, redirect_uris: [redirect_uri] }),
  });
  const [state, code_verifier] = [crypto.randomUUID(), crypto.randomUUID() + crypto.randomUUID()];
  Object.assign(sessionStorage, { client_id, state, code_verifier });
  const hash = new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(code_verifier)));
  const code_challenge = btoa(String.fromCharCode(...hash)).replaceAll("+", "-").replaceAll("/", "_").slice(0, -1);
  const scope = `urn:matrix:client:api:* urn:matrix:client:device:${crypto.randomUUID()}`;
  location.href = metadata.authorization_endpoint + "?" + new URLSearchParams({
    client_id, redirect_uri, state, scope, code_challenge,
    code_challenge_method: "S256", response_type: "code", response_mode: "fragment",
  });
}

async function main() {
  const config = await json("config.json");
  const api = config.default_server_config["m.homeserver"].base_url + "/_matrix/client";
  const metadata = await json(api + "/v1/auth_metadata");
  const reply = new URLSearchParams(location.hash.slice(1));
  if (!reply.has("state")) return startLogin(metadata, config.brand);

  const { client_id, state, code_verifier } = sessionStorage;
  if (reply.get("state") !== state || !reply.has("code")) throw new Error(`The login failed: ${reply}`);
  const grant = { grant_type: "authorization_code", code: reply.get("code"), client_id, redirect_uri, code_verifier };
  const { access_token } = await json(metadata.token_endpoint, { method: "POST", body: new URLSearchParams(grant) });
  const get = (path) => json(api + "/v3" + path, { headers: { Authorization: "Bearer " + access_token } });
  show("h1", { id: "user", textContent: (await get("/account/whoami")).user_id });
  const list = show("ul", { id: "rooms" });
  for (let query = ""; ; ) {
    const sync = await get("/sync" + query);
    for (const [id, room] of Object.entries(sync.rooms?.join ?? {})) {
      const events = [...(room.state?.events ?? []), ...(room.timeline?.events ?? [])];
      const name = events.findLast((event) => event.type === "m.room.name")?.content.name;
      if (name) (document.getElementById(id) ?? show("li", { id }, list)).textContent = name;
    }
    query = "?" + new URLSearchParams({ since: sync.next_batch, timeout: 30000 });
  }
}

main().catch((error) => show("p", { id: "error", textContent: error.message }));
