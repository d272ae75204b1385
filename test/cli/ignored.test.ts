/** Commands refuse or warn of what their user has written in vain, and are quiet otherwise. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { after, before, describe, it } from 'node:test'
import { firstCaseOnly, slow } from '../support/effort.ts'
import { Sandbox } from './fixtures/sandbox.ts'

const files = {
  'slurm.sh': '#!/bin/sh\n#SBATCH --array=0-3 -c2\necho $SLURM_ARRAY_TASK_ID',
  'pbs.sh': '#PBS -l nodes=1',
  'plain.sh': '##SBATCH --array=0-3\n#$HOME',
  'windows.sh': '#!/bin/sh\r\necho\r\n',
  'bare.job': 'echo\r\n',
  'marked.sh': '\uFEFF#!/bin/sh\necho\n',
  'calls.sh': '#!/bin/sh\nsh inner.sh bare.job',
  'inner.sh': 'touch out-$SLURM_ARRAY_TASK_ID',
  list: 'pbs.sh\n',
  names: 'a\nb\n',
  solver: '\x7fELF\0libmpi.so.40\0',
  'typo.mts': 'export default { member: {} }',
  'named.mts': 'export const members = {}',
  'engine.env': 'CARDUMEN_ENGINE=postgres://ana:hunter2@127.0.0.1/shop',
  'engine.mts': "export default { services: { '/a': { module: 'absent.ts', envFile: 'engine.env' } } }",
  'faults.json': '[{ "kind": "loss", "rate": 0, "atMs": 0, "until": 5 }]',
}

const cases: readonly (readonly [line: string, warning: RegExp | undefined])[] = [
  ['exec ./slurm.sh', /#SBATCH lines, which need --detach/],
  ['exec --literal ./slurm.sh', undefined],
  ['exec -d sh -c true;./slurm.sh', /#SBATCH lines of .\/slurm.sh can be obeyed only/],
  ['exec sh pbs.sh', /#PBS lines of pbs.sh/],
  ['exec --lines list sh', /#PBS/],
  ['exec --in /study sh stored.sh', /#PBS/],
  ['exec -d ./windows.sh', /windows.sh has Windows line endings/],
  ['exec sh -e bare.job', /bare.job has Windows line endings/],
  ['exec ./marked.sh', /marked.sh begins with a byte order mark/],
  ['exec ./calls.sh', /reads SLURM_ARRAY_TASK_ID, which would not be set/],
  ['exec sh plain.sh bare.job', undefined],
  ['exec cat slurm.sh', undefined],
  ['exec sh plain.sh', undefined],
  ['exec -n 1 echo {1} {.}.png', /\{1\} is not supported/],
  [`exec -n 1 echo {} \${1} [0-9]{2}`, undefined],
  ['exec echo a{1}', undefined],
  ['exec -n 1 -e SEED={} true', /env SEED=\{\}/],
  ['exec -d -n 2 --output /%A.out true', /the same file for several/],
  ['exec -d --gang 2 env ./solver', /Open MPI/],
  ['up --members 1 --config typo.mts', /"member" in .* Did you mean "members"/],
  ['service apply typo.mts', /"member" in/],
  ['service apply engine.mts', /does not get CARDUMEN_ENGINE from .*engine.env/],
  ['up --members 1 --config named.mts', /default export/],
  ['simulate call-machine --seed 1 --faults faults.json', /"until" in .* Did you mean "untilMs"/],
]

describe('what has no effect', () => {
  let box: Sandbox

  before(async () => {
    box = new Sandbox()
    for (const [name, text] of Object.entries(files)) writeFileSync(`${box.folder}/${name}`, text, { mode: 0o755 })
    await box.json(['up', '--members', '1', '--cores', '2'])
    await box.run(['mkdir', '/study'])
    await box.run(['put', 'pbs.sh', '/study/stored.sh'])
  })
  after(async () => {
    await box.run(['down'])
    await box[Symbol.asyncDispose]()
  })

  const optionsOfCase = firstCaseOnly()
  for (const [line, warning] of cases)
    it(`"${line}" ${warning ? 'is reported' : 'is accepted'}`, optionsOfCase(), async () => {
      const { code, stderr } = await box.run(line.split(' '))
      if (line.startsWith('exec')) assert.equal(code, warning ? 2 : 0, stderr)
      assert.doesNotMatch(stderr, /hunter2/)
      if (warning === undefined) assert.doesNotMatch(stderr, /Warning/)
      else assert.match(stderr, warning)
    })

  const loop = 'while read -r name; do submit $name; done'
  for (const [line, expected] of [
    ['submit a < names', 'a\nb\n'],
    [`${loop} < names`, 'b\n'],
    [`cat names | ${loop}; cardumen ps b --json | grep -c done`, 'b\n1\n'],
    ['seq 100000 | cardumen exec -d --name a wc -l > /dev/null && cardumen logs a --raw -f', '100000\n'],
    ['seq 100000 | { cardumen exec -n 1 wc -l; wc -l; }', '100000\n100000\n'],
    ['cardumen exec -n 2 --at-once 1 cat < names', 'a\nb\na\nb\n'],
    ['cardumen exec --lines /dev/stdin --at-once 1 sh -c "cat; echo {}" < names', 'a\nb\n'],
    ['yes | cardumen exec -d cat 2>&1 | grep -c -e --input', '1\n'],
    ['printf "cardumen exec -n 1 cat\\necho next" | bash', 'next\n'],
  ] as const)
    it(`"${line}" gives programs their input, and takes none from a loop`, slow, async () => {
      const submit = 'submit() { cardumen exec -d --name $1 cat > /dev/null && cardumen logs $1 --raw --follow; }'
      const { stdout, stderr } = await box.shell(`export -f cardumen; ${submit}; ${line}`)
      assert.equal(stdout, expected, stderr)
    })
})
