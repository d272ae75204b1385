/** Jobs under a limit of memory that the kernel enforces. Each test makes a control group below that of this process. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { attempt } from '../../../src/base/thrown.ts'
import { onlyIf, slow } from '../../support/effort.ts'
import { temporaryFolder } from '../../support/temporary-folder.ts'
import { until } from '../../support/until.ts'

const program = fileURLToPath(new URL('./fixtures/small-container.ts', import.meta.url))

/** Returns the group's folder. @throws if this process may not make one. */
function newGroup(megabytes: number): string {
  const groups = readFileSync('/proc/self/cgroup', 'utf8')
  const inVersion1 = /^\d+:memory:(.*)$/m.exec(groups)?.[1]
  const [parent, file] =
    inVersion1 === undefined
      ? [/^0::(.*)$/m.exec(groups)?.[1], 'memory.max']
      : [`/memory${inVersion1}`, 'memory.limit_in_bytes']
  const group = mkdtempSync(`/sys/fs/cgroup${parent}/cardumen-`)
  try {
    writeFileSync(`${group}/${file}`, String(megabytes * 2 ** 20), { flag: 'r+' })
  } catch (error) {
    rmdirSync(group)
    throw error
  }
  return group
}

describe('in a small container', slow, () => {
  const silent = /^$/
  for (const [title, megabytes, name, count, options, log] of [
    ['garbage costs no thread', 256, 'report', 1, '', silent],
    ['nor does it with a flag that overrides the heap limits', 256, 'report', 1, '--max-old-space-size=4096', silent],
    ['one large allocation that fits ends nothing', 256, 'table', 1, '', silent],
    ['dropped buffers cost no thread', 256, 'resize', 1, '', silent],
    ['runs with once steps wait for a place', 256, 'charge', 12, '', silent],
    ['a step gets the result of a run that needs another thread', 256, 'checkout', 1, '', silent],
    [
      'a leak loses its thread, which is logged',
      256,
      'leak',
      1,
      '',
      /^cardumen: thread .* of 256 MB was nearly full\.\n$/,
    ],
  ] as const)
    it(title, async (test) => {
      const group = attempt(() => newGroup(megabytes))
      if (group === undefined) return test.skip(String(onlyIf(false, 'where a memory cgroup can be made').skip))
      using folder = temporaryFolder()
      const command = [process.execPath, program, folder.path, name, String(count)]
      const { stdout, stderr, signal } = spawnSync(
        'sh',
        ['-c', 'echo $$ > "$0/cgroup.procs" && exec "$@"', group, ...command],
        {
          env: { ...process.env, NODE_OPTIONS: options },
          encoding: 'utf8',
          timeout: 60_000,
        },
      )
      await until(() => readFileSync(`${group}/cgroup.procs`, 'utf8') === '', 'the group is empty')
      rmdirSync(group)
      assert.match(stderr, log)
      assert.deepEqual([stdout, signal], ['done\n', null])
    })
})
