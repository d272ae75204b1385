/** A lab's first week: two people, three machines and Debian's own programs, with the packed package. The days build on each other. */
import assert from 'node:assert/strict'
import { chmodSync, cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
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
const items = isThorough ? 12 : 3
/** The longer outage outlasts the leases. */
const outageSeconds = isThorough ? 50 : 5
const patienceMs = 120_000
const tqdm = '/usr/lib/python3/dist-packages/tqdm'
const guide = readFileSync(`${root}/docs/guides/compute/mpi-and-snakemake.md`, 'utf8')
const blockOf = (start: string): string =>
  guide.split(/```(?:sh)?\n/).find((text) => text.startsWith(start)) ?? assert.fail(start)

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
    await everywhere('mkdir /srv/shared')
    await lab.login('root', 'c').run(`mount --bind /dev/null ${tqdm}/std.py`)
    ana = lab.login('ana', 'a')
    ben = lab.login('ben', 'b')
  }, installing)
  after(() => lab[Symbol.asyncDispose]())

  it('two people join three machines, and share one of them', async () => {
    const join = (person: Terminal, name: string, cores = isThorough ? 2 : 1): Promise<string> =>
      person.run(`cardumen join ${databaseUrl} --name ${name} --members 1 --cores ${cores} --mount-point /srv/shared`)
    await Promise.all([join(ana, 'a'), join(ben, 'b'), join(lab.login('ana', 'c'), 'c')])
    const guest = lab.login('ben', 'a')
    await join(guest, 'guest', 0)
    assert.equal(await ana.run(`cardumen exec --on guest --folder / sh -c 'whoami; hostname'`), 'ben\na\n')
    await guest.run('cardumen host leave')
    await ana.run(`cardumen mkdir /study; mkdir alone; cd alone; ${preparation}`)
    await shared(ana, preparation)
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
    const logs = await ana.run(eachItem('cardumen logs primes/$item'))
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
    const places = "a /home/ana it's set\nb /home/ben it's set\nc /home/ana it's set\n"
    assert.equal(await outputOf(`--mpi sh -c ${script}`), expected + places)
    if (isThorough) await assert.rejects(outputOf('mpiexec ./sum crash'), /sum has failed/)
  })

  it('MPI processes take turns on all machines, and end with their gang', async () => {
    const options = `--in /study --gang 3 --per-host 1 --cores ${isThorough ? 2 : 1} --time-slices`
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
    const cores = isThorough ? 2 : 1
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
    assert.equal(await shared(ben, `${awaited('diary')}; cat diary-*`), expected.repeat(3))
  })
})
