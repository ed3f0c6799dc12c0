// clawd run loads this script into each Node.js process. Node.js ignores proxies, and its own switch for them acts above the libraries
// that mock HTTP. This script acts below them: it redirects only the TLS connections to providers of models.
"use strict";

const childProcess = require("child_process");
const fs = require("fs");
const modules = require("module");
const net = require("net");
const path = require("path");
const tls = require("tls");

const MOCKING_PACKAGES = ["nock", "msw", "@mswjs/interceptors", "@pollyjs/core", "mitm"];
// These agents remove the variables of the run from the environment of their tool servers.
const FILTERING_AGENTS = /[\\/](@google[\\/]gemini-cli|gemini-cli[\\/]libexec|node_modules[\\/]openclaw)[\\/]/;
const SESSION = "CLAWD_RUN_SESSION";

// optionsOf joins the arguments of a function connect, which can begin with a port and a host.
function optionsOf(args) {
  const options = Object.assign({}, ...args.filter((arg) => typeof arg === "object"));
  if (typeof args[0] !== "object") {
    options.port = args[0];
    options.host = typeof args[1] === "string" ? args[1] : options.host;
  }
  return options;
}

// redirect sends the connections for the sites to the run. The name of a further protocol tells the run the password and the
// destination. The address changes only in the socket, because some libraries mock that layer, and must see the real address.
function redirect(run, session) {
  const sites = new RegExp(run.sites);
  const isFunction = (arg) => typeof arg === "function";
  const destinationOf = (options) => `${String(options.host).toLowerCase().replace(/\.$/, "")}:${options.port}`;

  const connectTLS = tls.connect;
  tls.connect = function (...args) {
    const options = optionsOf(args);
    if (options.socket || !sites.test(destinationOf(options))) {
      return connectTLS.apply(this, args);
    }
    const usual = Array.isArray(options.ALPNProtocols) && options.ALPNProtocols.length ? options.ALPNProtocols : ["http/1.1"];
    const ALPNProtocols = [...usual, `clawd ${run.password} ${session} ${destinationOf(options)}`];
    return connectTLS.call(this, { ...options, ALPNProtocols }, ...args.filter(isFunction));
  };

  const connect = net.Socket.prototype.connect;
  net.Socket.prototype.connect = function (...given) {
    const args = given.flat();
    const options = this instanceof tls.TLSSocket && optionsOf(args);
    if (!options || options.path || !sites.test(destinationOf(options))) {
      return connect.apply(this, given);
    }
    return connect.call(this, { ...options, host: "127.0.0.1", port: run.port, localAddress: undefined }, ...args.filter(isFunction));
  };
}

// passOn adds variables to the environment of each child for which applies is true. It replaces only the values in stale.
function passOn(variables, stale, applies) {
  const complete = (env) => {
    if (!applies(env)) {
      return env;
    }
    const missing = Object.entries(variables).filter(([name]) => env[name] === undefined || env[name] === stale[name]);
    return { ...env, ...Object.fromEntries(missing) };
  };
  const spawn = childProcess.ChildProcess.prototype.spawn;
  childProcess.ChildProcess.prototype.spawn = function (options) {
    if (options && Array.isArray(options.envPairs)) {
      const env = Object.fromEntries(options.envPairs.map((pair) => pair.split(/(?<!^)=(.*)/s, 2)));
      options.envPairs = Object.entries(complete(env)).map(([name, value]) => `${name}=${value}`);
    }
    return spawn.call(this, options);
  };
  for (const name of ["spawnSync", "execSync", "execFileSync"]) {
    const start = childProcess[name];
    childProcess[name] = function (command, ...rest) {
      const list = rest.filter(Array.isArray);
      const options = rest.find((arg) => arg && typeof arg === "object" && !Array.isArray(arg)) || {};
      return start.call(this, command, ...list, { ...options, env: complete(options.env || process.env) });
    };
  }
}

function mainScript() {
  try {
    return fs.realpathSync(process.argv[1]);
  } catch {
    return path.resolve("script");
  }
}

// mayMockHTTP reports whether the script belongs to a project with a library that mocks HTTP.
function mayMockHTTP(script) {
  const starts = [script];
  const project = script.split(`${path.sep}node_modules${path.sep}`)[0];
  if (process.cwd().startsWith(project + path.sep)) {
    starts.push(path.resolve("script")); // A test runner at the top of a workspace runs the tests of a package.
  }
  const directories = starts.flatMap((start) => modules.createRequire(start).resolve.paths("nock"));
  return directories.some((directory) => MOCKING_PACKAGES.some((name) => fs.existsSync(path.join(directory, name))));
}

// hideProxy gives this process the user's own proxy. Otherwise, clients such as axios ask the mock for the proxy of the run. Only
// tests need this, and a child that native code starts, as in a pseudo-terminal, would lose the proxy.
function hideProxy(run) {
  const hidden = {};
  for (const [name, own] of Object.entries(run.ownProxies)) {
    if ((process.env[name] || "").includes(run.password)) {
      hidden[name] = process.env[name];
      delete process.env[name];
      Object.assign(process.env, own && { [name]: own });
    }
  }
  passOn(hidden, run.ownProxies, (env) => env[SESSION] !== undefined);
}

function install() {
  const installed = Symbol.for("clawd.run.preload");
  if (globalThis[installed] || process.versions.bun || process.versions.deno) {
    return; // The innermost run comes first in NODE_OPTIONS. Bun and Deno use the proxy.
  }
  const run = JSON.parse(fs.readFileSync(path.join(__dirname, "preload.json"), "utf8"));
  Object.defineProperty(globalThis, installed, { value: true });
  redirect(run, process.env[SESSION] || "");
  const script = mainScript();
  if (FILTERING_AGENTS.test(script)) {
    const present = run.variables.filter((name) => process.env[name] !== undefined);
    const variables = Object.fromEntries(present.map((name) => [name, process.env[name]]));
    passOn({ ...variables, NODE_OPTIONS: run.option }, {}, () => true);
  } else if (mayMockHTTP(script)) {
    hideProxy(run);
  }
  modules.syncBuiltinESMExports();
}

try {
  install();
} catch {
  // A process of another user cannot read the settings, and the run does not serve it.
}
