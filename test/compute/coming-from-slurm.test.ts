/** Runs the command of each row of "Coming from Slurm", in the page's order, and expects what Slurm's does. */
import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { userInfo } from 'node:os'
import { after, before, describe, it } from 'node:test'
import { root } from '../../scripts/tools.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { onlyIf, slow } from '../support/effort.ts'
import { eventually } from '../support/eventually.ts'

const page = readFileSync(`${root}/docs/coming-from/slurm.md`, 'utf8')
const calls = page.split('\n## ').find((section) => section.startsWith('Their call')) ?? ''
const job =
  '#!/bin/sh\necho "$MODEL item=$CARDUMEN_ITEM cores=$CARDUMEN_CORES rank=$CARDUMEN_RANK gpu=$CUDA_VISIBLE_DEVICES index=$\u007BSLURM_ARRAY_TASK_ID-}"'

describe('coming from Slurm', slow, () => {
  let box: Sandbox

  async function cardumen(line: string, expectedCode = 0): Promise<string> {
    const args = Array.from(line.matchAll(/'(.*?)'|\S+/g), ([word, quoted]) => quoted ?? word)
    const { code, stdout, stderr } = await box.run(args, { env: { MODEL: 'linear' } })
    assert.equal(code, expectedCode, stdout + stderr)
    return stdout.trim()
  }

  async function finished(line: string, expectedCode = 0): Promise<string> {
    const name = await cardumen(line)
    await cardumen(`wait ${name}`, expectedCode)
    return name
  }

  async function startFit(): Promise<void> {
    await cardumen(
      `exec -d --cores 1 --name fit sh -c 'trap "echo signalled" USR1; echo ready; while :; do sleep 0.2; done'`,
    )
  }

  const prints = (pattern: RegExp) => async (line: string) => assert.match(await cardumen(line), pattern)
  const logs =
    (pattern: RegExp, item = '') =>
    async (line: string) =>
      prints(pattern)(`logs ${await finished(line)}${item}`)
  const endsAfterKilledFit = (code: number) => async (line: string) => {
    await startFit()
    const name = await cardumen(line)
    await prints(/waiting/)(`ps ${name}`)
    await cardumen('kill fit')
    await cardumen(`wait ${name}`, code)
  }

  const checks: Readonly<Record<string, (line: string) => Promise<unknown>>> = {
    'sbatch job.sh': logs(/linear/),
    'sbatch -J fit job.sh': prints(/^fit$/),
    'sbatch --wait': prints(/fit is done/),
    'tail -f slurm-42.out': prints(/linear item= cores=1/),
    '--array=1-3%2': logs(/item=3/, '/3'),
    '--array=0,4,7': logs(/index=4/, '/2'),
    '--time=30': logs(/cores=1/),
    '--cpus-per-task=2': logs(/cores=2/),
    '--mem=500M': async (line) => prints(/"memory":500/)(`ps ${await finished(line)} --json`),
    '--gres=gpu:1': logs(/gpu=0/),
    '--time=0:01': (line) => finished(line, 124),
    '--ntasks=2': logs(/^(?=.*rank=0)(?=.*rank=1)/s),
    async '--nodelist=b'(line) {
      await assert.rejects(cardumen(line), /"b"/)
      await logs(/Starting on m1/)(line.replace('--on b', '--on m1'))
    },
    async '--output=fit-%a.out'(line) {
      await finished(line)
      await prints(/item=1/)('cat /fit-1.out')
    },
    '--input=samples.txt': logs(/cod.*tuna/s),
    async '--dependency=afterok:42'(line) {
      await finished(line)
      await endsAfterKilledFit(1)(line)
    },
    '--dependency=afterany:42': endsAfterKilledFit(0),
    async 'srun --pty -c 2 bash'(line) {
      const { stdout, stderr } = await box.shell(`cardumen ${line}`, {
        input: 'test -t 0 && echo cores=$CARDUMEN_CORES; exit\n',
      })
      assert.match(stdout, /cores=2/, stderr)
    },
    async squeue(line) {
      await startFit()
      await eventually(() => prints(/fit .* running/)(line))
    },
    sinfo: prints(/gpu/i),
    sacct: prints(/done .*It ran for/),
    'sreport user top': prints(new RegExp(`^${userInfo().username} +1 `, 'm')),
    'scontrol requeuehold 42': prints(/fit is frozen/),
    'scontrol release 42': prints(/fit is running/),
    async 'scancel --signal=USR1 42'(line) {
      await eventually(() => prints(/Frozen.*ready/s)('logs fit'))
      await cardumen(line)
      await eventually(() => prints(/signalled/)('logs fit'))
    },
    'scancel 42': prints(/fit is cancelled/),
    async 'scontrol requeue 42'(line) {
      await cardumen(line)
      await eventually(() => prints(/running/)('ps fit'))
      await cardumen('kill fit')
    },
  }

  before(async () => {
    box = new Sandbox()
    writeFileSync(`${box.folder}/job.sh`, job, { mode: 0o755 })
    writeFileSync(`${box.folder}/samples.txt`, 'tuna\ncod\n')
    writeFileSync(`${box.folder}/indices.txt`, '0\n4\n7\n')
    await cardumen('up --members 1 --cores 2 --memory 1G --resource gpu=1')
  })
  after(() => box[Symbol.asyncDispose]())

  /** Submits a script with these lines, and resolves to its name when it has ended. */
  async function batch(lines: readonly string[], expectedCode = 0): Promise<string> {
    writeFileSync(`${box.folder}/batch.sh`, `#!/bin/bash -l\n${lines.join('\n')}\n`, { mode: 0o755 })
    return await finished('exec -d ./batch.sh', expectedCode)
  }

  const textOf = (path: string): string => readFileSync(`${box.folder}/${path}`, 'utf8')

  it("the page's script runs its array, and writes the files that it names", async () => {
    writeFileSync(`${box.folder}/fit`, '#!/bin/sh\necho $1 $SLURM_CPUS_PER_TASK; echo oh >&2', { mode: 0o755 })
    const script = /```sh\n#!.*\n([^`]*)```/.exec(page)?.[1] ?? ''
    assert.equal(await batch([script]), 'model')
    const files = readdirSync(`${box.folder}/logs`).toSorted()
    assert.match(files.join(), /^model-(\d{9})_0.out,model-\1_2.out$/)
    assert.equal(textOf(`logs/${files[1]}`), '2 2\noh\n')
    assert.equal(await cardumen('logs model/2 --raw'), '2 2\noh')
  })

  it('an index that the command gives names the files of its item', async () => {
    writeFileSync(`${box.folder}/some.sh`, '#SBATCH --array=0-9 -o some/%a\necho $SLURM_ARRAY_TASK_ID')
    await finished('exec -d --lines indices.txt env SLURM_ARRAY_TASK_ID={} sh some.sh')
    assert.deepEqual(readdirSync(`${box.folder}/some`).toSorted(), ['0', '4', '7'])
    await finished('exec -d --lines indices.txt --output /some/%a env SLURM_ARRAY_TASK_ID={} sh some.sh')
    assert.equal(await cardumen('cat /some/7'), '7')
  })

  it('a script has its folder, input and variables, and is warned of its time limit', async () => {
    await batch([
      '#SBATCH -D logs -i ../samples.txt -o out -e err --export=NONE -t 1 --signal=B:USR1@54',
      'trap "echo warned; exit" USR1',
      'module load bash; cat; echo "model=$MODEL"; sleep 600 & wait',
    ])
    assert.equal(textOf('logs/out'), 'tuna\ncod\nmodel=\nwarned\n')
    assert.match(textOf('logs/err'), /module bash is taken to be/)
  })

  it("sbatch's variables win over a script's lines, or are refused", async () => {
    writeFileSync(`${box.folder}/named.sh`, '#SBATCH -J by-line -o by-line\necho ran')
    const submit = (env: Record<string, string>) => box.run(['exec', '-d', 'sh', 'named.sh'], { env })
    assert.match((await submit({ SBATCH_WAIT: '1' })).stderr, /--wait=1" cannot be obeyed/)
    await submit({ SBATCH_JOB_NAME: 'by-variable', SBATCH_OUTPUT: '%x.out' })
    await cardumen('wait by-variable')
    assert.equal(textOf('by-variable.out'), 'ran\n')
  })

  it('a script that only calls sbatch is refused', async () => {
    writeFileSync(`${box.folder}/launch.sh`, 'first=$(sbatch --parsable absent.sh)\necho "Submitted $first"')
    await assert.rejects(cardumen('exec -d sh launch.sh'), /launch.sh calls sbatch/)
  })

  it('a module that is missing ends the script at once', async () => {
    const name = await batch(['#SBATCH -o missing', 'module load absent/1.0', 'touch went-on'], 137)
    assert.match(await cardumen(`logs ${name} --raw`), /CARDUMEN_MODULES=installed/)
    assert.equal(existsSync(`${box.folder}/went-on`), false)
    await finished('exec -d -e CARDUMEN_MODULES=installed ./batch.sh')
  })

  for (const nodes of ['', '-N 1'])
    it(
      `srun and mpiexec start each task once with "-n 2 ${nodes}"`,
      onlyIf(existsSync('/usr/bin/mpiexec.hydra'), 'with MPICH'),
      async () => {
        await batch([
          `#SBATCH -n 2 ${nodes} -o tasks`,
          `srun sh -c 'echo task $SLURM_PROCID of $SLURM_NTASKS' | sort`,
          `mpiexec.hydra sh -c 'echo rank $PMI_RANK' | sort`,
          'srun -n1 --exclusive echo one',
        ])
        assert.equal(textOf('tasks'), 'task 0 of 2\ntask 1 of 2\nrank 0\nrank 1\none\n')
      },
    )

  for (const launcher of ['the installed mpiexec', 'no mpiexec'])
    it(`each task of srun reads the whole input, with ${launcher}`, async () => {
      writeFileSync(`${box.folder}/mpiexec`, '#!/bin/sh\n', { mode: 0o755 })
      await batch([
        '#SBATCH -n 2 -N 1 -t 0:20 -o counts',
        launcher === 'no mpiexec' ? 'PATH=$PWD:$PATH' : '',
        'srun wc -l; srun wc -l <samples.txt; seq 3 | srun wc -l',
      ])
      assert.equal(textOf('counts'), '0\n0\n2\n2\n3\n3\n')
    })

  for (const [line, code] of [
    ['--requeue', 0],
    ['--no-requeue', 1],
  ] as const)
    it(`a script with ${line} exits with ${code} after its host was down`, async () => {
      const script = `#SBATCH ${line}\n[ -z "$SLURM_RESTART_COUNT" ] || exit 0; echo ready; sleep 600`
      writeFileSync(`${box.folder}/again.sh`, script)
      const name = await cardumen('exec -d sh again.sh')
      await eventually(() => prints(/ready/)(`logs ${name}`))
      await cardumen('down')
      await cardumen('up --members 1')
      await cardumen(`wait ${name}`, code)
    })

  it("the items of a sweep get the parts of their lines, also in their files' names", async () => {
    writeFileSync(`${box.folder}/sounds`, 'a/b.wav\nc.wav\n')
    await finished('exec -d --lines sounds --output /sounds/{/.}-%a echo {.}.flac {//} {#}')
    assert.equal(await cardumen('cat /sounds/b-1'), 'a/b.flac a 1')
  })

  for (const [, theirs = '', ours = ''] of calls.matchAll(/^\| `(.+?)`.* \| `(.+?)`/gm))
    it(`${theirs} is ${ours}`, async () => {
      const check = checks[theirs] ?? assert.fail('This row has no test.')
      await check(ours)
    })
})
