// Loads the engine of Element Web (matrix-js-sdk) from the folder in the program's first argument.

const fs = require("fs");
const Module = require("module");
const path = require("path");

const ENGINE = fs.realpathSync(process.argv[2]);

// Thunderbird's build renames the files that the packages import, and omits type-only modules.
const NOTHING = path.join(ENGINE, "empty.js");
const PACKAGES = { "another-json": "another-json.js", events: "events.js", "oidc-client-ts": "oidc-client-ts.js",
    "safe-buffer": "safe-buffer.js", uuid: "uuid.js" };

function places(request, parent) {
    const [name, ...rest] = request.split("/");
    const place = request.startsWith(".")
        ? path.resolve(path.dirname(parent.filename), request)
        : path.join(ENGINE, PACKAGES[name] ?? name.replaceAll("-", "_"), ...rest);
    const renamed = place.replace(/\/(rust|crypto|http|common)-(crypto|api)/, "/$1_$2").replace("/@types", "/types");
    return [place, renamed].flatMap((one) => [one, `${one}.js`, `${one}/index.js`]);
}

const resolve = Module._resolveFilename;
Module._resolveFilename = function (request, parent, ...rest) {
    if (parent?.filename?.startsWith(ENGINE)) {
        const found = places(request, parent).find((one) => fs.statSync(one, { throwIfNoEntry: false })?.isFile());
        if (found) return found;
        if (request.startsWith(".")) return NOTHING;
    }
    try {
        return resolve.call(this, request, parent, ...rest);
    } catch {
        return NOTHING;
    }
};

function silence(file) {
    const quiet = () => {};
    const log = { trace: quiet, debug: quiet, info: quiet, warn: quiet, log: quiet, error: quiet, setLevel: quiet };
    log.getChild = log.getLogger = () => log;
    log.methodFactory = () => quiet;
    log.levels = { DEBUG: 1 };
    require.cache[file] = { id: file, filename: file, loaded: true, exports: log };
}

silence(path.join(ENGINE, "loglevel.js"));
globalThis.window = globalThis;
// Node.js 18, the version of Debian 12, has no global Web Crypto API.
globalThis.crypto ??= require("node:crypto").webcrypto;
module.exports = require(path.join(ENGINE, "matrix_sdk/matrix.js"));
