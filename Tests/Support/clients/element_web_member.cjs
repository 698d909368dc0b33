// A device with the engine of Element Web that never joins or leaves a room by itself.
//
//     node element_web_member.cjs ENGINE URL USER PASSWORD
//
// Reads one step per line as a JSON array, and prints "done" after each step.

const fs = require("fs");
const path = require("path");
const readline = require("readline");
const sdk = require("./element_web_sdk.cjs");

const [ENGINE, baseUrl, user, password] = process.argv.slice(2);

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
    const login = await sdk.createClient({ baseUrl }).login("m.login.password", { identifier, password });
    const client = sdk.createClient({
        baseUrl,
        accessToken: login.access_token,
        userId: login.user_id,
        deviceId: login.device_id,
        store: new sdk.MemoryStore(),
        cryptoStore: new sdk.MemoryCryptoStore(),
    });
    await client.initCrypto();
    client.setGlobalErrorOnUnknownDevices(false);
    await client.startClient({ initialSyncLimit: 20, lazyLoadMembers: true });
    const joined = () => client.getRooms().filter((room) => room.getMyMembership() === "join");
    const events = (room) => client.getRoom(room).getLiveTimeline().getEvents();
    const steps = {
        shows: (names) => until(() => `${joined().map((room) => room.name).sort()}` === `${names}`),
        sees: (room, member) => until(() => client.getRoom(room).getMember(member)?.membership === "join"),
        sends: (room, text) => client.sendTextMessage(room, text),
        reads: (room, text) => until(() => events(room).some((event) => event.getContent().body === text)),
    };
    for await (const line of readline.createInterface({ input: process.stdin })) {
        const [step, ...values] = JSON.parse(line);
        await steps[step](...values);
        console.log("done");
    }
}

main().then(
    () => process.exit(0),
    (problem) => {
        console.log(problem.stack ?? problem);
        process.exit(1);
    },
);
