// Joins the group call of a room with the MatrixRTC session of matrix-js-sdk. No media is sent.
//
//     node element_web_call.cjs ENGINE URL USER DEVICE TOKEN ROOM
//
// Prints the sorted user IDs of the call's members as JSON whenever they change, and leaves the call on SIGTERM.

const sdk = require("./element_web_sdk.cjs");

const [baseUrl, userId, deviceId, accessToken, roomId] = process.argv.slice(3);

async function main() {
    const client = sdk.createClient({ baseUrl, userId, deviceId, accessToken });
    const synced = new Promise((done) => client.on("sync", (state) => state === "SYNCING" && done()));
    await client.startClient();
    await synced;
    const { rtc_transports: transports } = await client.http.authedRequest("GET", "/rtc/transports", undefined, undefined, {
        prefix: "/_matrix/client/unstable/org.matrix.msc4143",
    });
    const session = client.matrixRTC.getRoomSession(client.getRoom(roomId));
    session.on("memberships_changed", (_, members) => console.log(JSON.stringify(members.map((one) => one.sender).sort())));
    session.joinRoomSession(transports, { type: "livekit" }, { useLegacyMemberEvents: false });
    process.on("SIGTERM", () => session.leaveRoomSession().then(() => process.exit(0)));
}

main().catch((problem) => {
    console.error(problem);
    process.exit(1);
});
