/** A lab's first week: three people, three machines and Debian's own programs, with the packed package. The days build on each other. */
import assert from 'node:assert/strict'
import { chmodSync, cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { after, before, describe, it } from 'node:test'
import { makePackage } from '../../scripts/package.ts'
import { runNpm } from '../../scripts/run-npm.ts'
import { root } from '../../scripts/tools.ts'
import { shellWord } from '../../src/os/command-word.ts'
import { isThorough, needing, onlyIf, type SkipOptions } from '../support/effort.ts'
import { eventually } from '../support/eventually.ts'
import { installing } from '../support/installing.ts'
import { needsPostgres } from '../support/postgres.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { canBuildLab, databaseUrl, Lab, type Terminal } from './fixtures/week/lab.ts'

const machines = ['a', 'b', 'c']
/** When thorough, the machines join with only their names. */
const cores = isThorough ? availableParallelism() : 1
const items = isThorough ? 12 : 3
/** The longer outage outlasts the leases. */
const outageSeconds = isThorough ? 50 : 5
const patienceMs = 120_000
const tqdm = '/usr/lib/python3/dist-packages/tqdm'
const guide = readFileSync(`${root}/docs/guides/compute/mpi-and-snakemake.md`, 'utf8')
const blockOf = (start: string): string =>
  guide.split(/```(?:sh)?\n/).find((text) => text.startsWith(start)) ?? assert.fail(start)
const tutorial = readFileSync(`${root}/docs/tutorials/three-machines.md`, 'utf8')

/** The line with which this prompt joins in the tutorial, with another database. */
function joinLineOf(prompt: string): string {
  const line = tutorial.split('\n').find((each) => each.startsWith(`${prompt}$ cardumen join`)) ?? assert.fail(prompt)
  return line.slice(line.indexOf('cardumen')).replace(/postgres:\S+/, databaseUrl)
}

/** Makes the study in the current folder. */
const preparation = `cp /opt/week/* .
  python3 -m venv --system-site-packages ${isThorough ? '' : '--without-pip'} venv
  mv labtools.py venv/lib/python3*/site-packages/
  mpicc.mpich -o sum sum.c`

function needs(): SkipOptions {
  if (needsPostgres.skip !== false) return needsPostgres
  if (!canBuildLab()) return onlyIf(false, 'for root, with FUSE and namespaces')
  const isInstalled = [tqdm, '/usr/bin/snakemake', '/usr/bin/mpicc.mpich'].every((path) => existsSync(path))
  const command = 'apt-get install mpich libmpich-dev snakemake python3-tqdm python3-venv'
  return needing(isInstalled ? undefined : `The lab's programs are missing: ${command}`)
}

describe("a lab's first week", needs(), () => {
  const lab = new Lab()
  let ana: Terminal
  let ben: Terminal
  let cleo: Terminal
  const shared = (person: Terminal, line: string): Promise<string> =>
    person.run(`cardumen shell -c ${shellWord(`set -e; cd study; ${line}`)}`)
  const alone = (line: string): Promise<string> => ana.run(`cd alone; ${line}`)
  const everywhere = async (line: string): Promise<string> =>
    (await Promise.all(machines.map((machine) => lab.login('root', machine).run(line)))).join('')
  const awaited = (name: string): string => `cardumen wait ${name} >&2 || { cardumen logs ${name}; exit 1; }`

  before(async () => {
    const installed = temporaryFolder().path
    chmodSync(installed, 0o755)
    writeFileSync(`${installed}/package.json`, '{}')
    await runNpm(installed, ['install', '--ignore-scripts', '--prefer-offline', await makePackage()])
    cpSync(`${root}/test/package/fixtures/week`, `${installed}/week`, { recursive: true })
    writeFileSync(`${installed}/week/submit.sh`, blockOf('name='))
    await lab.start(installed, machines)
    await lab.login('root', 'c').run(`mount --bind /dev/null ${tqdm}/std.py`)
    ana = lab.login('ana', 'a')
    ben = lab.login('ben', 'b')
    cleo = lab.login('cleo', 'a')
  }, installing)
  after(() => lab[Symbol.asyncDispose]())

  it('three machines and three people join as the tutorial says, and one also lends his account', async () => {
    const size = isThorough ? '' : '--members 1 --cores 1'
    await Promise.all(machines.map((machine) => lab.login('cardumen', machine).run(`${joinLineOf(machine)} ${size}`)))
    await Promise.all([ana.run(joinLineOf('ana@a')), ben.run(joinLineOf('ben@b')), cleo.run(joinLineOf('ana@a'))])
    const guest = lab.login('ben', 'a')
    await guest.run(`cardumen join ${databaseUrl} --name guest --members 1 --cores 0`)
    assert.equal(
      await ana.run(`cardumen exec --on guest --folder / sh -c 'whoami; hostname; echo ~'`),
      'ben\na\n/mnt/cardumen-files/home/ana\n',
    )
    await guest.run('cardumen host leave')
    await ana.run(`cardumen mkdir /study; mkdir alone; cd alone; ${preparation}`)
    await shared(ana, preparation)
  })

  it("each person's home is the same on every machine, and no other person's", async () => {
    const on = (person: Terminal, machine: string, line: string): Promise<string> =>
      person.run(`umask 077; cardumen exec --on ${machine} --in /study sh -ec ${shellWord(line)}`)
    await Promise.all(
      [ana, ben].map((person) => on(person, 'b', 'mkdir ~/results; echo $CARDUMEN_PERSON >~/results/by')),
    )
    await on(ben, 'b', 'rm -r ~/results')
    assert.equal(await on(ana, 'c', 'cat ~/results/by; stat -c %a ~/results/by'), 'ana\n600\n')
    assert.equal(await on(ben, 'c', 'ls ~/..; cardumen ls /home'), 'ben\nben/\n')
    const makeTool = (text: string): string => `printf '#!/bin/sh\\necho ${text} $1\\n' >~/tool; chmod +x ~/tool`
    await Promise.all([lab.login('cardumen', 'c').run(makeTool('account')), on(ana, 'b', makeTool('own'))])
    assert.equal(await ana.run('cardumen exec --on c ./tool runs'), 'own runs\n')
    assert.equal(await ben.run('cardumen exec --on c ./tool || echo $?'), '127\n')
  })

  it('a pipeline of three stages waits for a terminal with a reservation, and shows no secret', async () => {
    const terminal = cleo.start(
      `echo $$ >pid; exec cardumen exec -t --on b --in /study --cores ${cores} sh -c 'echo "$OMP_NUM_THREADS held"; sleep 1000'`,
    )
    await terminal.printed(new RegExp(`${cores} held`))
    const stage = (options: string, line: string): string =>
      `cardumen exec --detach --keep-env --in /study --cores 1 ${options} sh -ec ${shellWord(line)}`
    await ben.run(`export ARCHIVE=swordfish
      ${stage('--name fetch --on b', 'echo $ARCHIVE >~/raw')}
      ${stage('--name clean --after fetch --on c', 'tr a-z A-Z <~/raw >~/clean')}
      ${stage('--name report --after clean --on a', "cardumen exec --detach --name mail sh -c 'cat ~/clean >~/report'")}`)
    const seen = await ana.run("cardumen ps --people; cardumen ps; cardumen shell -c 'cat system/runs/*'")
    assert.match(seen, new RegExp(`^cleo +1 +0 +${cores} `, 'm'))
    assert.match(seen, /^ben +0 +3 +0 /m)
    assert.doesNotMatch(seen, /swordfish/)
    await cleo.run('kill -9 $(cat pid)')
    assert.equal(
      await ben.run(`${awaited('report')}; ${awaited('mail')}; cardumen cat /home/ben/report`),
      'SWORDFISH\n',
    )
  })

  it('a script for sbatch runs as it is', async () => {
    await shared(cleo, `cardumen exec --detach --name count sh count.sbatch; ${awaited('count')}`)
    assert.equal(await shared(cleo, 'cat ../home/cleo/task-[12]'), 'task 1 with 1 thread\ntask 2 with 1 thread\n')
  })

  it("a sweep uses a colleague's venv, forks within its memory, and avoids the host that lacks a library", async () => {
    const options = `--keep-env --cores 1 --memory 1G --retries 1 --output out/{} -n ${items}`
    const eachItem = (line: string): string => `for item in $(seq ${items}); do ${line}; done`
    const printed = await shared(
      ben,
      `. venv/bin/activate
      cardumen exec --detach --name primes ${options} python3 primes.py {} >&2
      ${awaited('primes')}
      ${eachItem('cat out/$item')}`,
    )
    assert.ok(printed === (await alone(eachItem('venv/bin/python3 primes.py $item'))), printed.slice(-500))
    const logs = await ana.run(eachItem('cardumen logs ben:primes/$item'))
    assert.match(logs, /No module named/)
    assert.match(logs, /16\/16/)
  })

  it('MPI adds up on three machines what it does on one', async () => {
    const script = shellWord(
      `export WORD="it's set"; mpiexec ./sum; mpiexec sh -c 'echo $(hostname) $HOME $WORD' | sort`,
    )
    const gang = 'cardumen exec --detach --in /study --name sum --output sums.txt --gang 3 --per-host 1'
    const outputOf = (line: string): Promise<string> =>
      ana.run(`${gang} ${line} >&2; ${awaited('sum')}; cardumen cat /study/sums.txt`)
    const expected = await alone('mpiexec -n 3 ./sum')
    assert.equal(await outputOf('./sum'), expected)
    const places = machines.map((machine) => `${machine} /mnt/cardumen-files/home/ana it's set\n`).join('')
    assert.equal(await outputOf(`--mpi sh -c ${script}`), expected + places)
    if (isThorough) await assert.rejects(outputOf('mpiexec ./sum crash'), /sum has failed/)
  })

  it('MPI processes take turns on all machines, and end with their gang', async () => {
    const options = `--in /study --gang 3 --per-host 1 --cores ${cores} --time-slices`
    for (const name of ['red', 'blue'])
      await ana.run(`cardumen exec --detach --name ${name} ${options} mpiexec -genvall ./sum hang ${name}`)
    const states = (): Promise<string> => everywhere('ps -C sum -o state=,args= --sort=args || true')
    for (const [blue, red] of ['ST', 'TS']) {
      const expected = `${blue} ./sum hang blue\n${red} ./sum hang red\n`.repeat(machines.length)
      await eventually(async () => assert.equal(await states(), expected), patienceMs)
    }
    await ana.run('cardumen kill red; cardumen kill blue')
    await eventually(async () => assert.equal(await states(), ''), patienceMs)
  })

  it('a plain gang warns that its ranks are separate MPI jobs', async () => {
    await ana.run(`cardumen exec --detach --name apart --in /study --gang 2 sh -c './sum hang; exit'`)
    await ana.start('cardumen logs apart --follow').printed(/a job of its own/)
    await ana.run('cardumen kill apart')
  })

  it('Snakemake runs its jobs in the pool, as the guide says', async () => {
    assert.equal(
      await shared(ben, `${blockOf('snakemake').trim()} >&2; cat total`),
      await alone('snakemake -c1 >&2; cat total'),
    )
  })

  it('a drain waits for its programs, which a reboot of the database only delays', async () => {
    await ana.run(`cardumen exec --detach --name diary --in /study --cores ${cores} -n 3 python3 diary.py {}`)
    await shared(ana, 'until [ "$(cat diary-? | wc -l)" = 30 ]; do sleep 0.5; done')
    await lab.database('stop')
    await everywhere(`touch /tmp/continue-10; sleep ${outageSeconds}`)
    await lab.database('start')
    await shared(ana, 'until [ "$(cat diary-? | wc -l)" = 45 ]; do sleep 0.5; done')
    const drain = ana.start('cardumen drain c --wait-for-programs')
    await drain.printed(/diary\/\d/)
    await everywhere('touch /tmp/continue-15')
    assert.equal(await drain.ended, 0, drain.output)
    const expected = await alone('python3 diary.py 1; cat diary-1')
    assert.equal(await shared(ben, `${awaited('ana:diary')}; cat diary-*`), expected.repeat(3))
  })
})
