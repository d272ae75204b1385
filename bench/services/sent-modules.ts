/**
 * The time until a large module has answered on a host that has never seen it, beside one that has its own copy. Much of
 * it is the start of a process, so that host runs the package, as those of users do.
 */
import { execFile } from 'node:child_process'
import { join as joinPath } from 'node:path'
import { promisify } from 'node:util'
import { stageCode } from '../../scripts/package.ts'
import { join } from '../../src/cardumen.ts'
import { needsEtcd } from '../../test/engines/fixtures/etcd.ts'
import { Machines } from '../../test/hosts/enrolment/fixtures/machines.ts'
import { figure } from '../harness/figure.ts'
import { interleave } from '../harness/rounds.ts'
import type { Context, Row, SuiteResult } from '../harness/suite.ts'

const MODULE_BYTES = 5_000_000

export async function measureSentModules({ effort, progress, diskFolder }: Context): Promise<SuiteResult> {
  if (typeof needsEtcd.skip === 'string') return { rows: [], skipped: [needsEtcd.skip], raw: undefined }
  await using machines = new Machines()
  const a = await machines.init()
  const b = await machines.join('b', 1, '--no-start')
  const staged = joinPath(diskFolder, 'package')
  await stageCode(staged)
  await promisify(execFile)(process.execPath, [joinPath(staged, 'bin/cardumen.js'), 'up'], { cwd: b.folder })
  await using system = await join({ home: a.home })
  const ways = {
    job: (path: string) => system.import<{ f0(n: number): number }>(path, { on: 'b.m1' }).f0(1),
    program: async (path: string) => {
      const { code } = await (await system.run(path, { on: 'b.m1' })).exit
      if (code !== 0) throw new Error(`the program ended with ${code}`)
    },
  }
  let count = 0
  const rows: Row[] = []
  for (const [way, run] of Object.entries(ways)) {
    const rounds = await interleave(['sent', 'own copy'], effort.rounds, progress, async (name) => {
      const file = `${++count}.js`
      const text = moduleText(count)
      const path = a.write(file, text)
      if (name === 'own copy') b.write(file, text)
      const startMs = performance.now()
      await run(path)
      return performance.now() - startMs
    })
    const what = `a module of 5 MB runs on a new host, as a ${way}`
    rows.push(
      figure(rounds, 'sent', {
        what,
        unit: 'ms',
        value: Number,
        bound: { atMost: 2_200, goal: 1_000 },
        floor: 'own copy',
      }),
    )
  }
  return { rows, skipped: [], raw: undefined }
}

/** Real functions, since a long string would cost nothing to parse. */
function moduleText(version: number): string {
  const body = `  if (n % 7 === 0) n = Math.max(n, ${version}) + [n, 2, 3].length\n`.repeat(8)
  let text = ''
  for (let index = 0; text.length < MODULE_BYTES; index++)
    text += `export function f${index}(n) {\n${body}  return n\n}\n`
  return text
}
