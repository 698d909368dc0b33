// An encrypted conversation with the engine of Element Web (matrix-js-sdk), with each device on a different node.
//
//     node element_web.cjs ENGINE PASSWORD ANNA ANNA'S-URL BEN BEN'S-URL LAPTOP'S-URL
//
// Prints a line for each successful step, and exits with status 0 if all steps succeed.

const fs = require("fs");
const path = require("path");
const sdk = require("./element_web_sdk.cjs");

const [FOLDER, PASSWORD, ANNA, ANNAS_URL, BEN, BENS_URL, LAPTOPS_URL] = process.argv.slice(2);
const ENGINE = fs.realpathSync(FOLDER);
const SECONDS = 60;

async function until(what, holds) {
    for (let turn = 0; turn < SECONDS * 20; turn++) {
        const value = await holds();
        if (value) {
            console.log(`held: ${what}`);
            return value;
        }
        await new Promise((done) => setTimeout(done, 50));
    }
    throw new Error(`did not hold: ${what}`);
}

class Device {
    /** @param secrets The secret storage key, which all devices of one user share. */
    constructor(url, user, secrets) {
        this.url = url;
        this.user = user;
        this.secrets = secrets;
    }

    async login() {
        const identifier = { type: "m.id.user", user: this.user };
        const first = sdk.createClient({ baseUrl: this.url });
        const login = await first.login("m.login.password", { identifier, password: PASSWORD });
        this.client = sdk.createClient({
            baseUrl: this.url,
            accessToken: login.access_token,
            userId: login.user_id,
            deviceId: login.device_id,
            store: new sdk.MemoryStore(),
            cryptoStore: new sdk.MemoryCryptoStore(),
            timelineSupport: true,
            cryptoCallbacks: {
                getSecretStorageKey: async ({ keys }) => [Object.keys(keys)[0], this.secrets.key.privateKey],
            },
        });
        await this.client.initCrypto();
        this.client.setGlobalErrorOnUnknownDevices(false);
        await this.client.startClient({ initialSyncLimit: 20, lazyLoadMembers: true, threadSupport: true });
        await until(`${this.user} is in sync`, () => this.client.getSyncState() === "SYNCING");
        return this;
    }

    /** Sets up the account as Element does: cross-signing keys, secret storage and a key backup. */
    async setUp() {
        const crypto = this.client.getCrypto();
        const identifier = { type: "m.id.user", user: this.user };
        const auth = { type: "m.login.password", identifier, password: PASSWORD };
        await crypto.bootstrapCrossSigning({ authUploadDeviceSigningKeys: (upload) => upload(auth) });
        await crypto.bootstrapSecretStorage({
            createSecretStorageKey: async () => (this.secrets.key = await crypto.createRecoveryKeyFromPassphrase()),
            setupNewKeyBackup: true,
        });
        await until(`${this.user} is set up`, () => crypto.isCrossSigningReady());
    }

    async open(room) {
        await until(`${this.user} has the room`, () => this.client.getRoom(room));
        await this.client.joinRoom(room);
        this.room = room;
    }

    async reads(text) {
        await until(`${this.user} reads ${text}`, () =>
            this.client
                .getRoom(this.room)
                .getLiveTimeline()
                .getEvents()
                .some((event) => event.isEncrypted() && event.getContent().body === text));
    }

    sendText(text) {
        return this.client.sendTextMessage(this.room, text);
    }
}

async function main() {
    const Olm = require(path.join(ENGINE, "olm/olm.js"));
    await Olm.init({ wasmBinary: fs.readFileSync(path.join(ENGINE, "olm/olm.wasm")) });
    globalThis.Olm = Olm;

    const secrets = {};
    const anna = await new Device(ANNAS_URL, ANNA, {}).login();
    const ben = await new Device(BENS_URL, BEN, secrets).login();
    await ben.setUp();

    const { room_id: room } = await anna.client.createRoom({
        name: "Harbour",
        preset: "private_chat",
        invite: [ben.client.getUserId()],
        initial_state: [
            { type: "m.room.encryption", state_key: "", content: { algorithm: "m.megolm.v1.aes-sha2" } },
        ],
    });
    await ben.open(room);
    await anna.open(room);
    await until("both are in the room", () => anna.client.getRoom(room).getJoinedMemberCount() === 2);
    for (let number = 0; number < 3; number++) {
        await anna.sendText(`anna ${number}`);
        await ben.reads(`anna ${number}`);
        await ben.sendText(`ben ${number}`);
        await anna.reads(`ben ${number}`);
    }

    // A new device uses the recovery key to decrypt earlier messages.
    await until("all keys are backed up", async () => (await ben.client.countSessionsNeedingBackup()) === 0);
    const laptop = await new Device(LAPTOPS_URL, BEN, secrets).login();
    const backup = await laptop.client.getKeyBackupVersion();
    await laptop.client.restoreKeyBackupWithSecretStorage(backup);
    await laptop.open(room);
    await laptop.reads("anna 0");
    await anna.sendText("all of you");
    await ben.reads("all of you");
    await laptop.reads("all of you");
}

main().then(
    () => process.exit(0),
    (problem) => {
        console.log(problem.stack ?? problem);
        process.exit(1);
    },
);
