/**
 * The time from the SIGKILL of a kept service's only copy until a caller has the answer of the next one. Most of it is
 * the start of a process, so the service imports the package, as those of users do.
 */
import { mkdir, symlink, writeFile } from 'node:fs/promises'
import { join as joinPath } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { stageCode } from '../../scripts/package.ts'
import { defineService, down, join, up } from '../../src/cardumen.ts'
import { median } from '../harness/statistics.ts'
import type { Context, SuiteResult } from '../harness/suite.ts'

/** Lets the copy finish starting, so that its start is not measured. */
const SETTLE_MS = 1_000
const PATH = '/services/pid'
const PROGRAM = `import { defineService, join } from 'cardumen'
const system = await join()
await system.serve(defineService('pid', { pid: {} }), { pid: () => process.pid })
await system.ended
`

export async function measureRestart({ effort, progress, folder, diskFolder }: Context): Promise<SuiteResult> {
  const [home, staged] = [joinPath(diskFolder, 'home'), joinPath(diskFolder, 'package')]
  await stageCode(staged)
  await mkdir(joinPath(folder, 'node_modules'))
  await symlink(staged, joinPath(folder, 'node_modules/cardumen'))
  await writeFile(joinPath(folder, 'pid.mjs'), PROGRAM)
  await using stack = new AsyncDisposableStack()
  stack.defer(async () => void (await down({ home })))
  await up({ home, members: 2, threads: 1 })
  const system = stack.use(await join({ home }))
  const client = system.open(defineService('pid', { pid: { idempotent: true } }), PATH)
  const times: number[] = []
  while (times.length < effort.rounds) {
    progress.say(`round ${times.length + 1}/${effort.rounds} restart`)
    // A new version each time, since a second failure in a row would be followed by a pause.
    await system.keep(PATH, joinPath(folder, 'pid.mjs'), { args: [String(times.length)] })
    await system.services.whenRunning(PATH)
    const pid = Number(await client.pid())
    await delay(SETTLE_MS)
    const startMs = performance.now()
    process.kill(pid, 'SIGKILL')
    await client.pid()
    times.push(performance.now() - startMs)
  }
  const what = 'SIGKILL of a kept service to its next answer'
  return { rows: [{ what, value: median(times), unit: 'ms', bound: { atMost: 500 } }], skipped: [], raw: times }
}
