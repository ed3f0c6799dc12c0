#!/usr/bin/env node
// The command of the npm package. It runs the binary from the package for this platform.

const { spawn } = require("node:child_process");
const { isatty } = require("node:tty");

/** @returns {string} */
function findBinary() {
  const name = `openclaw-clawd-${process.platform}-${process.arch}`;
  try {
    return require.resolve(`${name}/${process.platform === "win32" ? "clawd.exe" : "clawd"}`);
  } catch {
    console.error(`clawd: the package ${name} is missing: install clawd again, without --omit=optional.`);
    console.error("There are packages for Linux and macOS on x64 and arm64, and for Windows on x64.");
    return process.exit(1);
  }
}

/**
 * Runs the binary as a child, and ends as it does.
 * @param {string} binary
 * @param {string[]} args
 * @returns {void}
 */
function runAsChild(binary, args) {
  // A terminal sends these signals to the child, too. A second Ctrl-C would end a node without draining.
  const fromTerminal = [0, 1, 2].some((descriptor) => isatty(descriptor)) ? ["SIGINT", "SIGQUIT"] : [];
  /** @type {NodeJS.Signals[]} */
  const signals = process.platform === "win32" ? ["SIGINT", "SIGBREAK"] : ["SIGINT", "SIGQUIT", "SIGTERM", "SIGHUP"];
  for (const signal of signals) {
    process.on(signal, () => {
      if (process.platform !== "win32" && !fromTerminal.includes(signal)) {
        child.kill(signal);
      }
    });
  }
  const child = spawn(binary, args, { stdio: "inherit" });
  child.on("error", (error) => {
    console.error(`clawd: ${error.message}`);
    process.exit(1);
  });
  child.on("exit", (code, signal) => {
    if (signal) {
      process.removeAllListeners(signal);
      process.kill(process.pid, signal);
    }
    process.exit(code ?? 1);
  });
}

const binary = findBinary();
const args = process.argv.slice(2);
if (process.platform !== "win32" && process.execve) {
  // Since version 22.15, Node.js can replace itself, so that nothing stands between the user and clawd.
  process.execve(binary, [binary, ...args], process.env);
} else {
  runAsChild(binary, args);
}
