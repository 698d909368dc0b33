// Searches as Element Web does, and prints the results of each term as JSON.
//
//     node element_web_search.cjs ENGINE URL USER TOKEN TERM...

const sdk = require("./element_web_sdk.cjs");

const [baseUrl, userId, accessToken, ...terms] = process.argv.slice(3);

async function main() {
    const client = sdk.createClient({ baseUrl, userId, accessToken });
    const found = {};
    for (const term of terms) {
        const search = await client.searchRoomEvents({ term, filter: { limit: 10 } });
        while (search.next_batch) await client.backPaginateRoomEventsSearch(search);
        found[term] = {
            highlights: search.highlights,
            results: search.results.map(({ context }) => ({
                event_id: context.getEvent().getId(),
                timeline: context.getTimeline().map((event) => event.getId()),
            })),
        };
    }
    console.log(JSON.stringify(found));
}

main().catch((problem) => {
    console.log(problem.stack ?? problem);
    process.exit(1);
});
