/**
 * Installs the packages that a command needs. `run.mjs` does so before every command; `node scripts/install.ts [folder...]` does nothing else.
 *
 * It runs before anything is installed, so it imports only Node's own modules. All output goes to stderr, so that `npm run --silent x > file` stays clean.
 *
 * A stamp file in node_modules contains the hash of the lockfile; if it matches, nothing is installed. npm empties node_modules first, and the stamp is
 * written last, so an interrupted installation leaves no stamp and is repeated.
 */
import { spawn } from 'node:child_process'
import { hash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import process from 'node:process'
import { type ShareLock, withLock } from './install-queue.ts'

const root = dirname(import.meta.dirname)

/** Installs the packages of the checkout, and of these folders in it, unless they are there. */
export async function installMissing(names: readonly string[]): Promise<void> {
  const folders = [root, ...names.map((name) => join(root, name))]
  if (folders.every(isInstalled)) return
  await withLock(join(root, '.install-queue'), async (share) => {
    // The process that this one waited for has usually installed everything.
    const missing = folders.filter((folder) => !isInstalled(folder))
    // Each npm unpacks on one core, so they run side by side. The lock is held until all have ended.
    const outcomes = await Promise.allSettled(missing.map((folder) => install(folder, share)))
    for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
  })
}

async function install(folder: string, share: ShareLock): Promise<void> {
  const stamp = stampOf(folder)
  process.stderr.write(`cardumen: installing packages in ${folder}\n`)
  await installCleanly(folder, share)
  mkdirSync(join(folder, 'node_modules'), { recursive: true })
  writeFileSync(stampFile(folder), stamp)
}

function isInstalled(folder: string): boolean {
  return existsSync(stampFile(folder)) && readFileSync(stampFile(folder), 'utf8') === stampOf(folder)
}

function stampFile(folder: string): string {
  return join(folder, 'node_modules', '.cardumen-installed')
}

/** Includes the platform, because a checkout shared between two systems needs native packages for each. */
function stampOf(folder: string): string {
  const lockfile = join(folder, 'package-lock.json')
  if (!existsSync(lockfile)) throw new Error(`${lockfile} is missing: this checkout is incomplete, clone it again`)
  return `${hash('sha256', readFileSync(lockfile))} ${process.platform} ${process.arch}\n`
}

/** Runs `npm ci` with the npm that started this script, or the one on the path. */
function installCleanly(folder: string, share: ShareLock): Promise<void> {
  const options = [
    'ci',
    '--ignore-scripts',
    '--include=dev',
    '--include=optional',
    '--no-audit',
    '--no-fund',
    '--loglevel=error',
  ]
  const npm = process.env['npm_execpath']
  const isScript = npm !== undefined && /npm-cli\.c?js$/.test(npm)
  const [file, first] = isScript ? [process.execPath, [npm]] : ['npm', []]
  return new Promise((resolve, reject) => {
    const child = spawn(file, [...first, ...options], {
      cwd: folder,
      env: environmentFor(folder),
      shell: !isScript && process.platform === 'win32',
      stdio: ['ignore', 2, 2],
    })
    if (child.pid !== undefined) share(child.pid)
    const stop = (signal: NodeJS.Signals): boolean => child.kill(signal)
    process.once('SIGINT', stop).once('SIGTERM', stop)
    child.once('error', reject)
    child.once('exit', (code, signal) => {
      process.off('SIGINT', stop).off('SIGTERM', stop)
      if (code === 0) resolve()
      else
        reject(
          new Error(
            `npm ci in ${folder} ended with ${signal ?? `code ${code}`}: see its message above, then run the same command again`,
          ),
        )
    })
  })
}

/** Removes variables in which an outer npm describes its own folder and script, so that the inner npm finds its own. */
function environmentFor(folder: string): NodeJS.ProcessEnv {
  const inherited = Object.entries(process.env).filter(
    ([name]) => !/^npm_(package_|lifecycle_|config_local_prefix$|config_prefix$)/i.test(name),
  )
  return { ...Object.fromEntries(inherited), INIT_CWD: folder }
}

if (import.meta.main) {
  try {
    await installMissing(process.argv.slice(2))
  } catch (error) {
    process.stderr.write(`cardumen: ${error instanceof Error ? error.message : String(error)}\n`)
    process.exitCode = 1
  }
}
