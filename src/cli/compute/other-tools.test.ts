/** The advice for scripts that were written for a scheduler. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { fc } from '../../../test/support/seeded-properties.ts'
import { parseDuration } from '../../admin/units.ts'
import { directiveWarnings, timeoutFor, variableWarnings } from './other-tools.ts'
import { scriptTextWarnings } from './script-text.ts'

it("the advice for each form of Slurm's --time gives the same time", async () => {
  const part = fc.integer({ min: 1, max: 99 })
  await fc.assert(
    fc.property(part, part, part, part, (days, hours, minutes, seconds) => {
      const [d, h, m] = [days * 86_400, hours * 3_600, minutes * 60]
      for (const [time, total] of [
        [`${minutes}`, m],
        [`${minutes}:${seconds}`, m + seconds],
        [`${hours}:${minutes}:${seconds}`, h + m + seconds],
        [`${days}-${hours}`, d + h],
        [`${days}-${hours}:${minutes}`, d + h + m],
        [`${days}-${hours}:${minutes}:${seconds}`, d + h + m + seconds],
      ] as const)
        for (const line of [
          `--time=${time}`,
          `--time ${time}`,
          `-t ${time}`,
          `-t${time}`,
          `-c 2 --time="${time}" # so`,
        ]) {
          const [warning = ''] = directiveWarnings('job.sh', `#!/bin/sh\n#SBATCH ${line}\n`)
          assert.equal(parseDuration(/--timeout (\S+) for/.exec(warning)?.[1] ?? ''), total * 1_000, line)
        }
    }),
  )
  assert.deepEqual(['0', 'UNLIMITED'].map(timeoutFor), ['no option', 'no option'])
})

it('every variable of Slurm that a script reads gets one warning, unless something sets it', async () => {
  const name = fc.stringMatching(/^SLURM_[A-Z]{1,8}(_[A-Z]{1,8}){0,2}$/)
  await fc.assert(
    fc.property(name, (each) => {
      for (const use of [`rm -r /tmp/$${each}`, `echo "${each}=\${${each}}"`, `os.environ['${each}']`]) {
        assert.equal(variableWarnings(use, {}).filter((text) => text.startsWith(`${each} is not set`)).length, 1, use)
        assert.deepEqual(variableWarnings(use, { [each]: '1' }), [])
        assert.deepEqual(variableWarnings(`export ${each}=$CARDUMEN_ITEM\n${use}`, {}), [])
        assert.match(variableWarnings(use, {}, { [each]: '1' }).join(), /your value in every item/)
      }
    }),
  )
  assert.deepEqual(variableWarnings('cd $SLURM_SUBMIT_DIR', {}), [
    'SLURM_SUBMIT_DIR is not set. Use CARDUMEN_SUBMIT_FOLDER.',
  ])
})

it('a variable that differs between ranks or items is never replaced by one value for all', () => {
  for (const name of ['SLURM_PROCID', 'SLURM_NODEID', 'SLURM_LOCALID', 'SLURM_ARRAY_TASK_ID', 'SLURM_JOB_ID'])
    assert.match(variableWarnings(`$${name}`, {}).join(), /Use .*CARDUMEN_/)
})

it('a text gets a warning only where its reader would stumble', () => {
  for (const [path, head, reader, warning] of [
    ['job', 'echo\r\n', 'kernel', /Windows/],
    ['job', 'echo\r\n', 'shell', /Windows/],
    ['job.sh', 'echo\r\n', undefined, /Windows/],
    ['job.sh', '#!/bin/sh\necho\r\n', 'kernel', /Windows/],
    ['job.sh', '#!/bin/sh\recho\r', 'kernel', /CR line endings.*mac2unix/],
    ['job.py', '#!/usr/bin/env python3\r\n', 'kernel', /Windows/],
    ['job.py', '\xEF\xBB\xBF#!/usr/bin/env python3\n', 'kernel', /byte order mark/],
    ['job.sh', '\xFF\xFE#\0!\0', 'shell', /UTF-16/],
    ['job.py', '#!/usr/bin/env python3\r\n', undefined, /^$/],
    ['job.py', '#!/usr/bin/env python3\nprint()\r\n', 'kernel', /^$/],
    ['job.sh', '#!/bin/sh\nprintf "\r"\n', 'kernel', /^$/],
    ['table.csv', '\xEF\xBB\xBFa,b\r\n', undefined, /^$/],
    ['solver', '\x7FELF\0\r\n', 'kernel', /^$/],
  ] as const)
    assert.match(scriptTextWarnings(path, head, reader).join(), warning, JSON.stringify([path, head, reader]))
})
