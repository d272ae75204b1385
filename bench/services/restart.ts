/**
 * The time from the SIGKILL of a kept service's only copy until a caller has the answer of the next one. Most of it is
 * the start of a process, so the service and its daemons run the package, as those of users do.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, symlink, writeFile } from 'node:fs/promises'
import { join as joinPath } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { stageCode } from '../../scripts/package.ts'
import type * as Cardumen from '../../src/cardumen.ts'
import { figure } from '../harness/figure.ts'
import { interleave } from '../harness/rounds.ts'
import type { Context, SuiteResult } from '../harness/suite.ts'

/** Lets the copy finish starting, so that its start is not measured. */
const SETTLE_MS = 1_000
const PATH = '/services/pid'
const BY_HAND = 'the same program, started by hand'
const PROGRAM = `import { defineService, join } from 'cardumen'
const system = await join()
await system.serve(defineService('pid', { pid: {} }), { pid: () => process.pid })
console.log('serving')
await system.ended
`

export async function measureRestart({ effort, progress, folder, diskFolder }: Context): Promise<SuiteResult> {
  const [home, staged] = [joinPath(diskFolder, 'home'), joinPath(diskFolder, 'package')]
  await stageCode(staged)
  const entryPoint = pathToFileURL(joinPath(staged, 'dist/cardumen.js')).href
  const { defineService, down, join, up } = (await import(entryPoint)) as typeof Cardumen
  await mkdir(joinPath(folder, 'node_modules'))
  await symlink(staged, joinPath(folder, 'node_modules/cardumen'))
  await writeFile(joinPath(folder, 'pid.mjs'), PROGRAM)
  await using stack = new AsyncDisposableStack()
  stack.defer(async () => void (await down({ home })))
  await up({ home, members: 2, threads: 1 })
  const system = stack.use(await join({ home }))
  const client = system.open(defineService('pid', { pid: { idempotent: true } }), PATH)
  const program = joinPath(folder, 'pid.mjs')
  let versions = 0
  const restart = async (): Promise<number> => {
    // A new version each time, since a second failure in a row would be followed by a pause.
    await system.keep(PATH, program, { args: [String(versions++)] })
    await system.services.whenRunning(PATH)
    const pid = Number(await client.pid())
    await delay(SETTLE_MS)
    const startMs = performance.now()
    process.kill(pid, 'SIGKILL')
    await client.pid()
    return performance.now() - startMs
  }
  const byHand = async (): Promise<number> => {
    await delay(SETTLE_MS)
    const startMs = performance.now()
    const env = { ...process.env, CARDUMEN_HOME: home }
    const child = spawn(process.execPath, [program], { env, stdio: ['ignore', 'pipe', 'inherit'] })
    await once(child.stdout, 'readable')
    const ms = performance.now() - startMs
    if (child.stdout.read() === null) throw new Error('the service did not start')
    child.kill('SIGKILL')
    await once(child, 'exit')
    return ms
  }
  const rounds = await interleave(['restart', BY_HAND], effort.rounds, progress, (name) =>
    name === BY_HAND ? byHand() : restart(),
  )
  const what = 'SIGKILL of a kept service to its next answer'
  const row = figure(rounds, 'restart', {
    what,
    unit: 'ms',
    value: Number,
    bound: { atMost: 800, goal: 500 },
    floor: BY_HAND,
  })
  return { rows: [row], skipped: [], raw: Object.fromEntries(rounds) }
}
