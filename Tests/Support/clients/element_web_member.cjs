// A device with the engine of Element Web that never joins or leaves a room by itself.
//
//     node element_web_member.cjs ENGINE URL USER PASSWORD [--expiring]
//
// Reads one step per line as a JSON array, and prints "done" and the result after each step.
// With --expiring, the device uses a refresh token.

const fs = require("fs");
const path = require("path");
const readline = require("readline");
const attachments = require("./element_web_attachments.cjs");
const sdk = require("./element_web_sdk.cjs");

const [ENGINE, baseUrl, user, password, option] = process.argv.slice(2);

async function until(holds) {
    for (let turn = 0; !(await holds()); turn++) {
        if (turn === 1200) throw new Error(`did not hold: ${holds}`);
        await new Promise((done) => setTimeout(done, 50));
    }
}

async function main() {
    globalThis.Olm = require(path.join(ENGINE, "olm/olm.js"));
    await Olm.init({ wasmBinary: fs.readFileSync(path.join(ENGINE, "olm/olm.wasm")) });
    const identifier = { type: "m.id.user", user };
    const request = { identifier, password, refresh_token: option === "--expiring" };
    const signIn = (changes) => sdk.createClient({ baseUrl }).login("m.login.password", { ...request, ...changes });
    const cryptoStore = new sdk.MemoryCryptoStore();
    const refreshes = {};
    let login = await signIn();
    let client, recoveryKey;
    // "soft" if the device may keep its keys, and "hard" if the app must delete them.
    let logout;

    async function start() {
        client = sdk.createClient({
            baseUrl,
            accessToken: login.access_token,
            refreshToken: login.refresh_token,
            tokenRefreshFunction: async (token) => {
                // Concurrent requests share one refresh.
                const tokens = await (refreshes[token] ??= sdk.createClient({ baseUrl }).refreshToken(token));
                Object.assign(login, tokens);
                return { accessToken: tokens.access_token, refreshToken: tokens.refresh_token };
            },
            userId: login.user_id,
            deviceId: login.device_id,
            store: new sdk.MemoryStore(),
            cryptoStore,
            cryptoCallbacks: { getSecretStorageKey: async ({ keys }) => [Object.keys(keys)[0], recoveryKey] },
        });
        logout = null;
        client.on("Session.logged_out", (error) => (logout = error.data.soft_logout ? "soft" : "hard"));
        await client.initCrypto();
        client.setGlobalErrorOnUnknownDevices(false);
        await client.startClient({ initialSyncLimit: 20, lazyLoadMembers: true });
    }

    async function attachment(room, name) {
        await until(() => client.getRoom(room));
        await steps.scrolls_back(room);
        const find = () => events(room).find((event) => !event.status && event.getContent().body === name);
        await until(find);
        return find();
    }

    await start();
    const joined = () => client.getRooms().filter((room) => room.getMyMembership() === "join");
    const events = (room) => client.getRoom(room).getLiveTimeline().getEvents();
    const steps = {
        shows: (names) => until(() => `${joined().map((room) => room.name).sort()}` === `${names}`),
        sees: (room, member) => until(() => client.getRoom(room).getMember(member)?.membership === "join"),
        token: () => client.getAccessToken(),
        rotates: (room) => client.getCrypto().forceDiscardSession(room),
        uploads: async (text) => (await client.uploadContent(text, { type: "text/plain" })).content_uri,
        sends: (room, text) => client.sendTextMessage(room, text),
        reads: (room, text) => until(() => events(room).some((event) => event.getContent().body === text)),
        was_signed_out: () => logout !== null,
        logout: () => logout,
        refusal: () => client.whoami().then(() => "", String),
        stops: () => client.stopClient(),
        // Starts again with the same keys and an empty cache. With a password, the device also signs in again.
        restarts: async (password) => {
            client.stopClient();
            client.removeAllListeners();
            if (password) login = await signIn({ password, device_id: login.device_id });
            await start();
        },
        sends_file: async (room, name, text) => {
            const content = await attachments.upload(client, text, client.isRoomEncrypted(room));
            await client.sendMessage(room, { msgtype: "m.file", body: name, ...content });
        },
        forwards_file: async (room, name, target) => {
            const event = await attachment(room, name);
            await client.sendEvent(target, event.getType(), event.getContent());
        },
        deletes_file: async (room, name) => client.redactEvent(room, (await attachment(room, name)).getId()),
        opens_file: async (room, name) => attachments.download(client, (await attachment(room, name)).getContent()),
        is_verified: async () => {
            await client.downloadKeys([login.user_id], true);
            return client.checkDeviceTrust(login.user_id, login.device_id).isCrossSigningVerified();
        },
        enables_recovery: async () => {
            const crypto = client.getCrypto();
            const auth = { type: "m.login.password", identifier, password };
            const key = await crypto.createRecoveryKeyFromPassphrase();
            recoveryKey = key.privateKey;
            await until(() => client.getStoredDevice(login.user_id, login.device_id));
            await crypto.bootstrapCrossSigning({ authUploadDeviceSigningKeys: (upload) => upload(auth) });
            await crypto.bootstrapSecretStorage({ createSecretStorageKey: async () => key, setupNewKeyBackup: true });
            return [...recoveryKey];
        },
        recovers: async (key) => {
            recoveryKey = Uint8Array.from(key);
            await client.restoreKeyBackupWithSecretStorage(await client.getKeyBackupVersion());
        },
        scrolls_back: async (room) => {
            const timeline = client.getRoom(room).getLiveTimeline();
            while (await client.paginateEventTimeline(timeline, { backwards: true, limit: 15 }));
        },
        joins: async (room) => void (await client.joinRoom(room)),
        opens: (room) => until(() => client.getRoom(room)).then(() => client.getRoom(room).loadMembersIfNeeded()),
        types: (room) => client.sendTyping(room, true, 30_000),
        marks_read: (room) => client.setRoomReadMarkers(room, events(room).at(-1).getId(), events(room).at(-1)),
        texts: (room) => events(room).flatMap((event) => event.getContent().body ?? []),
    };
    for await (const line of readline.createInterface({ input: process.stdin })) {
        const [step, ...values] = JSON.parse(line);
        console.log("done", JSON.stringify((await steps[step](...values)) ?? null));
    }
}

main().then(
    () => process.exit(0),
    (problem) => {
        console.log(problem.stack ?? problem);
        process.exit(1);
    },
);
