/**
 * Runs a script of this checkout: `node scripts/run.mjs [--with=bench,site] <script> [arguments...]`. Every command of package.json starts here.
 *
 * It first installs the missing packages of the checkout, and of the folders that `--with` names. Arguments and standard streams are passed on
 * unchanged, and this process ends as the script does: with its exit code, or by its signal. The compile cache is on for the script and everything
 * that it starts, in a default folder unless the environment names one. This file is plain JavaScript for the sake of `check-node.mjs`.
 */
import './check-node.mjs'
import { spawn } from 'node:child_process'
import { constants } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import process from 'node:process'

const root = dirname(import.meta.dirname)
const parentPollMs = 200
const given = process.argv.slice(2)
const folders = given[0]?.startsWith('--with=') ? given.shift().slice('--with='.length).split(',') : []
const [script, ...scriptArguments] = given

try {
  if (script === undefined) throw new Error('usage: node scripts/run.mjs [--with=bench,site] <script> [arguments...]')
  const { installMissing } = await import('./install.ts')
  await installMissing(folders)
  run(resolve(root, script), scriptArguments)
} catch (error) {
  fail(error.message)
}

function run(path, list) {
  const env = {
    ...process.env,
    NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'] ?? join(root, 'node_modules', '.cache', 'node-compile'),
  }
  // Tests, benches and campaigns make systems of their own, and must not join the developer's.
  if (!script.startsWith('src/cli/')) Reflect.deleteProperty(env, 'CARDUMEN_ENGINE')
  const child = spawn(process.execPath, [path, ...list], { stdio: 'inherit', env })
  const release = passSignals(child)
  endWithNpm(child)
  child.once('error', (error) => fail(`${script} did not start: ${error.message}`))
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
