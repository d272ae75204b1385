/**
 * Runs a script of this checkout with a suitable Node: `node scripts/with-node.mjs <script.ts> [arguments...]`.
 *
 * It uses the machine's Node if that is new enough, otherwise the one in scripts/node. Arguments and standard streams are passed on unchanged, and
 * this process ends as the script does: with its exit code, or by its signal. The compile cache is on for the script and everything that it starts,
 * in a default folder unless the environment names one. Written in plain JavaScript, because it runs on Node 20.
 */
import { spawn } from 'node:child_process'
import { constants } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import process from 'node:process'
import { fileURLToPath } from 'node:url'
import { nodeForSources } from './node-version.mjs'

const root = dirname(dirname(fileURLToPath(import.meta.url)))
const parentPollMs = 200
const [script, ...scriptArguments] = process.argv.slice(2)

if (script === undefined) fail('usage: node scripts/with-node.mjs <script> [arguments...]')
else run(resolve(root, script), scriptArguments)

function run(path, list) {
  const env = {
    ...process.env,
    NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'] ?? join(root, 'node_modules', '.cache', 'node-compile'),
  }
  // Tests, benches and campaigns make systems of their own, and must not join the developer's.
  if (!script.startsWith('src/cli/')) Reflect.deleteProperty(env, 'CARDUMEN_ENGINE')
  let node
  try {
    node = nodeForSources()
  } catch (error) {
    fail(error.message)
    return
  }
  const child = spawn(node, [path, ...list], { stdio: 'inherit', env })
  const release = passSignals(child)
  endWithNpm(child)
  child.once('error', (error) => fail(`${node} did not start: ${error.message}`))
  child.once('exit', (code, signal) => {
    release()
    if (signal === null) process.exitCode = code ?? 1
    else dieBy(signal)
  })
}

/** A terminal sends Ctrl-C to the whole process group, so it is not passed on. Returns a function that stops listening. */
function passSignals(child) {
  const fromTerminal = process.stdin.isTTY === true
  const pass = (signal) => {
    if (signal === 'SIGINT' && fromTerminal) return
    child.kill(signal)
  }
  const signals = process.platform === 'win32' ? ['SIGINT'] : ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGUSR2']
  for (const signal of signals) process.on(signal, pass)
  return () => {
    for (const signal of signals) process.off(signal, pass)
  }
}

/** When npm gets a signal, it passes it only to the shell between npm and this process. So the death of that shell counts as a signal. */
function endWithNpm(child) {
  if (process.env['npm_lifecycle_event'] === undefined || process.platform === 'win32') return
  const parent = process.ppid
  const watch = setInterval(() => {
    if (process.ppid === parent) return
    clearInterval(watch)
    child.kill('SIGTERM')
  }, parentPollMs)
  watch.unref()
}

/** Ends by the same signal, so that the parent process sees it; where that is impossible, with the shell's exit code for it. */
function dieBy(signal) {
  process.exitCode = 128 + (constants.signals[signal] ?? 0)
  if (process.platform !== 'win32') process.kill(process.pid, signal)
}

function fail(message) {
  process.stderr.write(`cardumen: ${message}\n`)
  process.exitCode = 1
}
