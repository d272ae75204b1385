/** What is obeyed and what is refused of the syntax of Slurm and GNU parallel. */
import assert from 'node:assert/strict'
import { posix } from 'node:path'
import { it } from 'node:test'
import { fc } from '../../../test/support/seeded-properties.ts'
import { arrayIndicesOf, filledPattern, type SlurmJob } from '../../platform/slurm-job.ts'
import { withItem } from '../../compute/detached/interface.ts'
import { callsCommand, refuseUnsetVariables } from './other-tools.ts'
import { scriptTextFaults } from './script-text.ts'
import { directivesOf, directiveWords } from './slurm/sbatch-lines.ts'
import { type Settings, translate } from './slurm/sbatch-settings.ts'

/** Each `;` begins another line. */
function translated(lines: string, typed: Partial<Settings> = {}, startsTasks = false): Record<string, unknown> {
  const script = `#!/bin/sh\n#SBATCH ${lines.replaceAll('; ', '\n\n#SBATCH ')}\ntrue\n#SBATCH --hold`
  const hosts = new Map([['fish1', 8]])
  const { settings, job } = translate(
    directivesOf(directiveWords(script)),
    { env: {}, ...typed },
    { startsTasks, hosts },
  )
  return { ...job, ...settings }
}

it("each form of Slurm's --time gives its time", async () => {
  const part = fc.integer({ min: 1, max: 20 })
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
        for (const line of [`--time ${time}`, `-t${time}`, `-c 2 --time="${time}" # it's so`])
          assert.equal(translated(line)['timeout'], total * 1_000, line)
    }),
  )
})

it('#SBATCH lines become the options that reserve the same', () => {
  for (const [lines, expected] of [
    ['-n 4; -c 2; --mem-per-cpu=1g; -t 0', { cores: 8, memory: 8_192, gang: undefined, timeout: undefined }],
    [
      '-N 2; --tasks-per-node=3; --mem=8gb; --gres=gpu:v100:2',
      { gang: [2], perHost: 1, cores: 3, resource: { gpu: 2 } },
    ],
    ['-N 2; --gpus=4; --mem 0', { resource: { gpu: 2 }, memory: undefined, tasks: 2 }],
    ['-a 0-15:5,2%2; --mail-typ=ALL', { count: 5, atOnce: 2, output: 'slurm-%A_%a.out' }],
    ['--exclusive; -x node[1-3]; --gres=gpu', { cores: 8, resource: { gpu: 1 } }],
    ['-d afterok:a:b,afterany:c', { after: ['a', 'b'], afterAny: ['c'] }],
    ['--export=A,B=1=2; -o "a b#"', { exportedNames: ['A'], env: { B: '1=2' }, output: 'a b#' }],
    ['--signal=B:10@90', { warning: { signal: 'SIGUSR1', beforeMs: 90_000 } }],
  ] as const) {
    const all = translated(lines)
    assert.deepEqual(Object.fromEntries(Object.keys(expected).map((name) => [name, all[name]])), expected, lines)
  }
  assert.partialDeepStrictEqual(translated('-n 4 --mem-per-cpu=5', {}, true), {
    gang: [4],
    mpi: true,
    cores: 1,
    memory: 5,
  })
  const typed = { cores: 2, memory: 7, count: 3, timeout: 1 }
  assert.partialDeepStrictEqual(translated('-c 8 --mem=$M -a 0-9 -t 5', typed), {
    ...typed,
    cpusPerTask: 2,
    array: undefined,
  })
})

it('a line that cannot be obeyed is refused', () => {
  for (const lines of [
    '--begin=now+1',
    '-H',
    '--m=1',
    '-t soon',
    '-a 3-1',
    '-d afternotok:a',
    '-x fish[1-2]',
    '-N2 -a 1-2',
    '-c',
  ])
    assert.throws(() => translated(lines), /cannot be obeyed/, lines)
})

it('the name of a file has the id of the job, and the index of the item', () => {
  assert.deepEqual(arrayIndicesOf('7,0-4:2,2'), [0, 2, 4, 7])
  const job = { id: 100, name: 'fit', array: '7,0-4:2' } as SlurmJob
  const place = { item: 4, rank: 0, host: 'b', node: 0 }
  assert.equal(filledPattern('%x-%A_%3a-%j-%N%%j', job, place), 'fit-100_007-104-b%j')
})

it('a variable that would be empty is refused only where the script depends on it', () => {
  const check = (code: string) => () => refuseUnsetVariables(code, /SLURM_X/g, {})
  for (const code of ['rm -r a/$SLURM_X', 'echo $SLURM_X > a', "os.environ['SLURM_X']"])
    assert.throws(check(code), /SLURM_X/)
  for (const code of ['echo "$SLURM_X"', 'a $\u007BSLURM_X:-1}', '[ -z "$SLURM_X" ] || a $SLURM_X']) check(code)()
  assert.deepEqual(
    ['id=$(sbatch a)', 'A=1 sbatch a', 'echo use sbatch a', 'sbatch = 1'].map((code) => callsCommand(code, 'sbatch')),
    [true, true, false, false],
  )
})

it("the parts of a line are those of its path, and a line's own braces stay", async () => {
  const name = fc.stringMatching(/^[a-z{}$&][a-z{}.$&]{0,4}$/)
  await fc.assert(
    fc.property(fc.constantFrom('', '/'), fc.array(name, { minLength: 1, maxLength: 3 }), (start, names) => {
      const line = start + names.join('/')
      const { base, ext, name: stem } = posix.parse(line)
      const { args } = withItem({ args: ['{.}', '{/}', '{//}', '{/.}', '{#}'] }, ['other', line], 2, true)
      assert.deepEqual(args, [line.slice(0, line.length - ext.length), base, posix.dirname(line), stem, '2'])
    }),
  )
})

it('a text is refused only where its reader would stumble', () => {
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
    assert.match(scriptTextFaults(path, head, reader).join(), warning, JSON.stringify([path, head, reader]))
})
